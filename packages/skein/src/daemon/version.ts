export { productVersion } from '../base/version.ts';
