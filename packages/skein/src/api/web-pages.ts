/**
 * Keeps web pages away from an API that listens on TCP.
 *
 * A browser lets any page send requests to 127.0.0.1. A page of another site cannot read the answer, but a POST such as
 * `/containers/x/stop` still takes effect. A page that points its own host name at 127.0.0.1 (DNS rebinding) can read
 * the answers as well. dockerd checks for neither. Docker's clients send no `Origin` header and address the host by IP
 * or a local name.
 *
 * The unix socket has no such check: browsers cannot reach it, and tools with a web interface forward these headers.
 */
import type { IncomingHttpHeaders } from 'node:http';
import { isIP } from 'node:net';
import { SkeinError } from '../base/index.ts';

/** @throws SkeinError PermissionDenied for a request that a web page may have sent. */
export function refuseWebPages(headers: IncomingHttpHeaders): void {
  const site = headers['sec-fetch-site'];
  // Browsers send `Origin` with every POST, PUT and DELETE. For a GET, `Sec-Fetch-Site` says whether another site sent
  // it.
  if (headers.origin !== undefined) throw refusal(`Origin: ${headers.origin}`);
  if (site === 'cross-site' || site === 'same-site') throw refusal(`Sec-Fetch-Site: ${site}`);
  if (headers.host !== undefined && !isLocalName(headers.host)) throw refusal(`Host: ${headers.host}`);
}

function refusal(header: string): SkeinError {
  return new SkeinError(
    'PermissionDenied',
    `request refused, as it may come from a web page (${header}): address the daemon as tcp://127.0.0.1 or use its unix socket`,
  );
}

/** IP addresses, `localhost` and other names without a dot, which public DNS cannot resolve. */
function isLocalName(host: string): boolean {
  const name = host.replace(/:\d*$/, '').replace(/^\[(.*)\]$/, '$1');
  return isIP(name) !== 0 || !name.includes('.');
}
