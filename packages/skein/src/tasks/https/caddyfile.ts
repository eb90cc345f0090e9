/** Writes the proxy's configuration. Pure. docs/adr/0034-https.md has the reasons for its settings. */
import { longestWaitMs, proxyHeader } from '../../base/labels/index.ts';
import { deepestPath, fileNameOf, fitsTree, type Route, upstreamOf } from './routes.ts';

/** Where the proxy's container has the node's files. */
export const mountPoint = '/run/skein-https';
/** While this file exists, each answer with HTTP/1.1 ends its connection. */
export const closingFile = 'closing';
/** Only the proxy itself connects to it. */
const certificatePort = 2020;
/** The kernel's pauses between SYNs grow, and it gives up after two minutes. So a long wait takes several connections. */
const dialMs = 30_000;
/** Caddy can change the case of a text only in a header. No application sees it. */
const keyHeader = 'Skein-Key';
const pathPart = String.raw`(?:/[\w.~-]+)`;
const letters = [...'abcdefghijklmnopqrstuvwxyz'];

export const certificateFile = (name: string): string => `certificates/${fileNameOf(name)}`;

/** Service ID → the file of its snippet, or undefined if Caddy refuses that. */
export type SnippetFiles = ReadonlyMap<string, string | undefined>;

const block = (head: string, lines: readonly string[]): string[] => [
  `${head} {`.trim(),
  ...lines.map((line) => `\t${line}`),
  '}',
];

/** @param pointer the directory whose only file has the name of the present tree of routes. A trial needs none. */
export function caddyfile(
  { routes, thumbprint }: { readonly routes: readonly Route[]; readonly thumbprint: string },
  snippets: SnippetFiles,
  pointer = 'none',
): string {
  // The answer depends only on the token and the account, so no order has to tell the nodes anything.
  const challenge = [
    String.raw`@challenge path_regexp token ^/\.well-known/acme-challenge/([\w-]+)$`,
    `header @challenge ${proxyHeader} "${thumbprint}"`,
    `respond @challenge "{re.token.1}.${thumbprint}"`,
  ];
  const closing = [
    ...block('@closing', ['protocol http/1.1', 'header !Upgrade', ...findFile(mountPoint, [`/${closingFile}`])]),
    'header @closing Connection close',
  ];
  // Caddy's own limit of 16 KiB is too low for the cookies of single sign-on.
  const servers = block('servers', ['protocols h1 h2', 'max_header_size 64KiB']);
  // Without a refusal, Caddy itself would order a certificate for any name that has none.
  const noOrders = block('on_demand_tls', [`ask http://127.0.0.1:${certificatePort}/order`]);
  const lines = [
    ...block('', ['auto_https off', 'persist_config off', ...servers, ...noOrders]),
    ...block(`http://:${certificatePort}`, [
      'bind 127.0.0.1',
      ...block('route', [
        'respond /order 403',
        ...lookUp('{query.server_name}', '', `${mountPoint}/certificates`, ['']),
        ...block('route @found', [
          `root * ${mountPoint}/certificates`,
          'rewrite * {file_match.relative}',
          'file_server',
        ]),
        'respond 204',
      ]),
    ]),
    ...block('http://', block('route', [...challenge, 'redir https://{host}{uri} 308'])),
    ...block('https://', [
      // Caddy asks at each handshake, so a renewal needs no reload.
      ...block('tls', [`get_certificate http http://127.0.0.1:${certificatePort}/`]),
      ...block('route', [
        // Snippets may use the names of the matchers in this block.
        ...block('route', [...closing, ...challenge, ...chooseRoute(routes, pointer)]),
        ...handlers(snippets),
      ]),
    ]),
  ];
  return `${lines.join('\n')}\n`;
}

const findFile = (root: string, patterns: readonly string[], policy = 'first_exist'): string[] =>
  block('file', [`root ${root}`, `try_files ${patterns.join(' ')}`, `try_policy ${policy}`]);

/**
 * Defines the matcher `found`, which tries each ending below the name, and then below its wildcard.
 * In the endings, `{re.key.1}` is the whole path, and each further group has at most one part less.
 */
function lookUp(name: string, path: string, root: string, endings: readonly string[]): string[] {
  const prefixes = '('.repeat(deepestPath) + `${pathPart}?)`.repeat(deepestPath);
  const toLowerCase = letters.map((letter) => `request_header ${keyHeader} ${letter.toUpperCase()} ${letter}`);
  const patterns = ['{re.key.first}', fileNameOf('*')].flatMap((first) =>
    endings.map((ending) => `/${first}{re.key.rest}${ending}`),
  );
  return [
    `request_header ${keyHeader} "${path}=${name}"`,
    `@upper header_regexp ${keyHeader} [A-Z]`,
    ...block('route @upper', toLowerCase),
    // The client chooses the name, so only these characters may become a part of a file's path.
    String.raw`@key header_regexp key ${keyHeader} ^${prefixes}=(?P<first>[\w-]+)(?P<rest>(?:\.[\w-]+)+)$`,
    'vars @key skein_key valid',
    `request_header -${keyHeader}`,
    ...block('@found', ['vars skein_key valid', ...findFile(root, patterns)]),
  ];
}

/** Sets the variables `skein_service` and `skein_upstream`. */
function chooseRoute(routes: readonly Route[], pointer: string): string[] {
  const choice = (service: string, upstream: string) => [`skein_service "${service}"`, `skein_upstream "${upstream}"`];
  const endings = [...Array.from({ length: deepestPath }, (_, index) => `{re.key.${index + 1}}/=*`), '/=*'];
  const shortestFirst = routes.filter((route) => !fitsTree(route)).toSorted((a, b) => a.path.length - b.path.length);
  return [
    // This policy does not look at the file again, when the pointer may have changed.
    ...block('@tree', findFile(`${mountPoint}/${pointer}`, ['/*'], 'first_exist_fallback')),
    'vars @tree skein_tree {file_match.relative}',
    // This matcher sees the path without escapes, repeated slashes and `..`.
    `@path path_regexp path ^(?:(${pathPart}{0,${deepestPath}})(?:/|$))?`,
    ...block('vars @path', choice('', '')),
    ...lookUp('{host}', '{re.path.1}', `${mountPoint}/routes{vars.skein_tree}`, endings),
    ...block('route @found', [
      '@route vars_regexp route {file_match.relative} ^/([^/]+).*/=(.*),(.*)$',
      ...block('vars @route', choice('{re.route.2}', '{re.route.3}')),
      ...shortestFirst.flatMap((route, index) => [
        ...block(`@long${index}`, [
          `vars {re.route.1} ${fileNameOf(route.name)}`,
          `path ${route.path} ${route.path}/*`,
        ]),
        ...block(`vars @long${index}`, choice(route.serviceId, upstreamOf(route))),
      ]),
    ]),
  ];
}

function handlers(snippets: SnippetFiles): string[] {
  const handle = (matcher: string, variable: string, value: string, lines: readonly string[]): string[] => [
    `@skein_${matcher} vars ${variable} "${value}"`,
    ...block(`handle @skein_${matcher}`, lines),
  ];
  return [
    // A client may ask for another name than that of its handshake.
    ...handle('unknown', 'skein_service', '', ['respond 404']),
    ...handle('closed', 'skein_upstream', '', ['respond 503']),
    // A snippet may ask for a password, so its route is never served without it.
    ...[...snippets].flatMap(([serviceId, file], index) =>
      handle(
        `snippet${index}`,
        'skein_service',
        serviceId,
        file ? [`import ${mountPoint}/${file}`, ...proxy] : ['respond 503'],
      ),
    ),
    ...block('handle', proxy),
  ];
}

const proxy = block('reverse_proxy {vars.skein_upstream}', [
  // Applications that read this header would believe a client's own.
  'header_up X-Real-IP {client_ip}',
  // A reload leaves WebSockets open.
  'stream_close_delay 365d',
  // A connection to a task on a dead host is aborted, and the next one gets another task.
  // With `lb_try_interval`, a reload would end the tries of all requests that wait.
  `lb_retries ${longestWaitMs / dialMs}`,
  // Caddy would also repeat a GET that has reached a task, and may have crashed it. This matches no request.
  ...block('lb_retry_match', ['not path *']),
  // A kept connection would lead to its task even while that stops.
  ...block('transport http', ['keepalive off', `dial_timeout ${dialMs / 1000}s`]),
]);
