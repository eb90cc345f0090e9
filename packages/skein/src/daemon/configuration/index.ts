/**
 * configuration: the settings of the daemon, from /etc/skein/daemon.json and from flags. The file has dockerd's keys.
 *
 * `keys.ts` lists what Skein supports, `docker-keys.ts` what else dockerd has. The help of `skein daemon`, the tables of
 * docs/reference/configuration.md and all checks come from these lists.
 */
export { commandLineValues } from './command-line.ts';
export { daemonFlags } from './flags.ts';
export { configurationText, convertDockerSettings, importDockerConfiguration } from './import.ts';
export { type AddressPool, cdiDirectories, type Settings } from './keys.ts';
export {
  type ConfigurationSource,
  defaultConfigFile,
  readConfigFile,
  readSettings,
  reloadSettings,
} from './settings.ts';
