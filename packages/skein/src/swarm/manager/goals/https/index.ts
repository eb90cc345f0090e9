/** https: the leader's part of the label skein.https: the proxy's service, its configuration, and the certificates. */
export { ProxyFeed } from './feed.ts';
export { Issuer, orderedNames } from './issuer.ts';
export { portKeeper } from './ports.ts';
export { findProxy, imageUpgradeOf, proxyKeeper, reconcileProxy } from './proxy.ts';
export { changeRecord, recordOf, thumbprintOf } from './records.ts';
export { allowedAt } from './schedule.ts';
export { checkSettings, settingsOf } from './settings.ts';
export { readSite, routesOf } from './sites.ts';
export { httpsStatus } from './status.ts';
export type { HttpProxies } from './types.ts';
