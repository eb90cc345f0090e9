/** The HTTP section, followed by the others. */
import { http } from './http.ts';
import { sections as others } from './index.ts';

export const sections = [http, ...others];
