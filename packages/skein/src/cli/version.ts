import { productVersion } from '../base/version.ts';

export const clientVersion = productVersion.version;
/** The newest version of the Docker Engine API that the CLI supports. */
export const clientApiVersion = '1.51';
