/** `node:tls` without encryption. Both sides show their real certificates, and the server checks the client's as OpenSSL does. */
import { X509Certificate } from 'node:crypto';
import { dial, Server, Socket } from './sockets.ts';
import type { Connection, Segment } from './tcp.ts';

interface Context {
  readonly cert?: string;
  readonly ca?: string;
}

interface PeerCertificate {
  readonly raw: Buffer;
  readonly issuerCertificate: PeerCertificate | undefined;
}

type Hello = Extract<Segment, { kind: 'hello' }>;

/** Parsing would be most of the cost of a connection. Emptied after each run. */
export const parsedChains = new Map<string, X509Certificate[]>();

const parse = (pem: string): X509Certificate[] =>
  parsedChains.get(pem) ??
  parsedChains
    .set(
      pem,
      (pem.match(/-----BEGIN[^-]+-----[^-]+-----END[^-]+-----/g) ?? []).map((block) => new X509Certificate(block)),
    )
    .get(pem) ??
  [];

/** @returns OpenSSL's code. */
function faultOf(chain: readonly X509Certificate[], roots: readonly X509Certificate[]): string | undefined {
  for (const [index, certificate] of chain.entries()) {
    const signs = (issuer: X509Certificate): boolean =>
      certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);
    if (Date.now() < certificate.validFromDate.getTime()) return 'CERT_NOT_YET_VALID';
    if (Date.now() > certificate.validToDate.getTime()) return 'CERT_HAS_EXPIRED';
    if (roots.some(signs)) return undefined;
    if (!chain.slice(index + 1, index + 2).some(signs)) break;
  }
  return 'UNABLE_TO_VERIFY_LEAF_SIGNATURE';
}

class TlsSocket extends Socket {
  alpnProtocol: string | false = false;
  authorized = false;
  authorizationError: string | undefined;
  onHello: (hello: Hello) => void = () => {};
  chain: X509Certificate[] = [];

  sayHello(chain: string | undefined, protocols: readonly string[]): void {
    this.connection.send({ kind: 'hello', chain: chain ?? '', protocols });
  }

  protected override receive(segment: Segment): void {
    if (segment.kind !== 'hello') {
      super.receive(segment);
      return;
    }
    this.chain = parse(segment.chain);
    this.onHello(segment);
  }

  getPeerX509Certificate(): X509Certificate | undefined {
    return this.chain[0];
  }

  getPeerCertificate(): PeerCertificate | undefined {
    return this.chain.reduceRight<PeerCertificate | undefined>(
      (issuerCertificate, { raw }) => ({ raw, issuerCertificate }),
      undefined,
    );
  }
}

export function connect(options: {
  host: string;
  port: number;
  ALPNProtocols: string[];
  secureContext: Context;
}): TlsSocket {
  const socket = new TlsSocket(dial(options));
  socket.sayHello(undefined, options.ALPNProtocols);
  socket.onHello = ({ protocols: [protocol] }) => {
    socket.alpnProtocol = protocol ?? false;
    socket.sayHello(options.secureContext.cert, []);
    socket.emit('secureConnect');
  };
  return socket;
}

export class TlsServer extends Server {
  readonly #options: Context & { ALPNProtocols: string[]; keepAliveInitialDelay: number };
  #context: Context;

  constructor(options: Context & { ALPNProtocols: string[]; keepAliveInitialDelay: number }) {
    super();
    this.#options = options;
    this.#context = options;
  }

  setSecureContext(context: Context): void {
    this.#context = context;
  }

  protected override accept(connection: Connection): void {
    const [socket, { cert, ca = '' }] = [new TlsSocket(connection, { connecting: false }), this.#context];
    // Node's server listens to the errors of a handshake, and leaves a listener behind.
    socket.on('error', () => {}).setKeepAlive(true, this.#options.keepAliveInitialDelay);
    this.emit('connection', socket);
    socket.onHello = ({ protocols }) => {
      const common = this.#options.ALPNProtocols.filter((protocol) => protocols.includes(protocol));
      socket.alpnProtocol = common[0] ?? false;
      socket.sayHello(cert, common);
      socket.onHello = () => {
        socket.authorizationError = faultOf(socket.chain, parse(ca));
        socket.authorized = socket.authorizationError === undefined;
        this.emit('secureConnection', socket);
      };
    };
  }
}
