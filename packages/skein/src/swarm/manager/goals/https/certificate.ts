/** Reads a certificate with its key from PEM text. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { errorText } from '../../../../base/index.ts';

const block = /-----BEGIN ([A-Z ]+)-----[^-]+-----END \1-----/g;

export interface Certificate {
  /** The leaf, the rest of the chain and the key, in the order that the proxy expects. */
  readonly pem: string;
  readonly issuer: string;
  /** Milliseconds since the epoch. */
  readonly from: number;
  readonly until: number;
  /** Another certificate has signed it, and the text does not have that one. */
  readonly lacksIssuer: boolean;
  covers(name: string): boolean;
  /** The names in the certificate, for messages. */
  readonly names: string;
}

/** @param text has the blocks in any order. @returns the certificate, or what is wrong with the text. */
export function readCertificate(text: string): Certificate | string {
  if (text.includes('ENCRYPTED')) return 'the key has a password: remove it with "openssl pkey"';
  const blocks = text.replaceAll('\r', '').match(block) ?? [];
  const keys = blocks.filter((each) => each.endsWith('PRIVATE KEY-----'));
  const certificates = blocks.filter((each) => each.endsWith('END CERTIFICATE-----'));
  const [key] = keys;
  if (certificates.length === 0)
    return 'the secret holds no certificate in PEM format: add one, or name a second secret';
  if (key === undefined) return 'the secret holds no private key in PEM format: add one, or name a second secret';
  try {
    const privateKey = createPrivateKey(key);
    const chain = certificates.map((each) => new X509Certificate(each));
    const leaf = chain.find((each) => each.checkPrivateKey(privateKey));
    if (leaf === undefined) return 'the key does not belong to the certificate';
    const pem = [leaf, ...chain.filter((each) => each !== leaf)].join('');
    const lacksIssuer = !chain.some(({ subject }) => subject === leaf.issuer);
    return { ...describe(leaf), lacksIssuer, pem: pem + privateKey.export({ type: 'pkcs8', format: 'pem' }) };
  } catch (error) {
    return `a certificate or the key is damaged: ${errorText(error)}`;
  }
}

function describe(leaf: X509Certificate): Omit<Certificate, 'pem' | 'lacksIssuer'> {
  const names = (leaf.subjectAltName ?? '')
    .split(', ')
    .flatMap((each) => /^DNS:(.*)/.exec(each)?.[1]?.toLowerCase() ?? []);
  const issuer = leaf.issuer ?? '';
  return {
    issuer: /^O=(.*)$/m.exec(issuer)?.[1] ?? /^CN=(.*)$/m.exec(issuer)?.[1] ?? '',
    from: leaf.validFromDate.getTime(),
    until: leaf.validToDate.getTime(),
    // Browsers ignore the subject, and `*` stands for one part of a name.
    covers: (name) => names.includes(name) || names.includes(name.replace(/^[^.]+/, '*')),
    names: names.join(', ') || 'no name',
  };
}
