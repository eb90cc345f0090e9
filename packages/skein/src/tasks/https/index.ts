/** https: a node's part of the label skein.https. It configures the Caddy in the proxy's tasks. */
export { caddyIn } from './caddy.ts';
export { ProxyFiles } from './files.ts';
export { NodeProxy } from './node-proxy.ts';
export { ReloadGate } from './reload-gate.ts';
export { serveProxy } from './server.ts';
