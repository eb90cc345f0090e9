export { productVersion } from '../common/version.ts';
