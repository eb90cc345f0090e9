import { create } from '@bufbuild/protobuf';
import {
  Backoff,
  type Clock,
  errorText,
  invalid,
  type Logger,
  RpcError,
  retryMs,
  SerialQueue,
  SkeinError,
  type Timer,
} from '../../base/index.ts';
import type { NodeSpec_Availability } from '../../base/swarmkit/gen/specs_pb.js';
import { type NodeTLSInfo, NodeTLSInfoSchema } from '../../base/swarmkit/gen/types_pb.js';
import type { Sealer } from '../keys/index.ts';
import {
  type CertificateAuthority,
  type CertificateRole,
  createCertificateRequest,
  issuerInfo,
  type NodeCertificateSubject,
  replacementSeconds,
  signNodeCertificate,
} from './certificates.ts';
import { downloadRootCa, type Proof, type RemoteOptions, requestCertificate } from './enrolment.ts';
import { readIdentity, removeIdentity, type StoredIdentity, writeIdentity } from './files.ts';
import { parseJoinToken } from './tokens.ts';
import {
  certificateRole,
  certificateSubject,
  isSignedBy,
  parseBundle,
  verifyNodeCertificate,
  verifyRootCa,
} from './verification.ts';

/**
 * A renewal starts at a random point in this part of the validity (swarmkit ca/certificates.go: calculateRandomExpiry).
 */
const renewalWindow = { from: 0.5, to: 0.8 } as const;
/** The manager's CA needs a moment until it knows the new role (swarmkit ca/renewer.go). */
const forcedRenewalPauseMs = 500;
const renewalPace = { firstMs: 1_000, longestMs: 5 * 60_000 };
/** Timers do not follow the date, so it is read again after this time. */
export const dateCheckMs = 30_000;
/** Pause if a new certificate is already due, because this host's clock is ahead of the leader's. */
const stillDuePauseMs = 5 * 60_000;
/** Time limit of one renewal, including polling. */
const renewalTimeoutMs = 60_000;
/** Prefix of the IDs of FIPS clusters (swarmkit ca/config.go). */
const fipsPrefix = 'FIPS.';

/** A node's certificate and key, the root that it trusts, and the certificate's content. */
export interface Credentials extends StoredIdentity {
  readonly nodeId: string;
  readonly organization: string;
  readonly role: CertificateRole;
  /** Milliseconds since the epoch. */
  readonly notBefore: number;
  readonly notAfter: number;
}

export interface IdentityContext {
  /** Directory of the certificate files. */
  readonly directory: string;
  /** Opens the TLS key if it is sealed. */
  readonly sealer?: () => Sealer;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface JoinOptions {
  readonly addresses: readonly string[];
  readonly token: string;
  readonly availability: NodeSpec_Availability;
  /** @returns what is sent with the request, for the checks of Skein's managers. */
  readonly metadata?: (cluster: { wireguardPort: number | undefined }) => Promise<Readonly<Record<string, string>>>;
  readonly signal: AbortSignal;
}

/** Owns a node's identity and its files: joins a cluster, renews the certificate in time, and reports changes. */
export class NodeIdentity implements Disposable {
  readonly #context: IdentityContext;
  readonly #listeners = new Set<(credentials: Credentials) => void>();
  readonly #closing = new AbortController();
  #credentials: Credentials;
  #tlsInfo: { readonly of: Credentials; readonly info: NodeTLSInfo } | undefined;
  #addresses: (() => readonly string[]) | undefined;
  #sealer: Sealer | undefined;
  /** The files are written by one writer at a time. */
  readonly #writes = new SerialQueue("this node's identity");
  #timer: Timer | undefined;
  #renewing: Promise<void> | undefined;
  /** A renewal was requested after the last one had begun. That one's certificate may come from the former root. */
  #isRequested = false;
  readonly #backoff = new Backoff(renewalPace);
  /** Chooses the point in `renewalWindow`. */
  #random = Math.random();
  #expectedRole: CertificateRole | undefined;

  private constructor(context: IdentityContext, credentials: Credentials) {
    this.#context = context;
    this.#credentials = credentials;
  }

  /** @returns the identity on disk; undefined if the node is in no swarm. Expired certificates are loaded, too. */
  static async load(context: IdentityContext): Promise<NodeIdentity | undefined> {
    const stored = await readIdentity(context.directory, context.sealer);
    return stored && new NodeIdentity(context, describe(stored));
  }

  /** Creates the first manager's identity, signed by the new cluster's own root. */
  static async issue(
    context: IdentityContext,
    authority: CertificateAuthority,
    subject: NodeCertificateSubject,
    expirySeconds: number,
  ): Promise<NodeIdentity> {
    return store(context, await issue(context, authority, subject, expirySeconds));
  }

  /**
   * Joins a cluster: downloads the root, checks it against the token's digest, and requests a certificate.
   * @throws SkeinError `invalid join token`, `remote CA does not match fingerprint. …`; the manager's RpcError.
   */
  static async join(context: IdentityContext, options: JoinOptions): Promise<NodeIdentity> {
    const token = parseJoinToken(options.token);
    const remote = { addresses: options.addresses, clock: context.clock, signal: options.signal };
    const { rootCa, wireguardPort } = await downloadRootCa(remote, token.digest);
    const { token: text, availability } = options;
    const proof = { token: text, availability, metadata: await options.metadata?.({ wireguardPort }) };
    const identity = await enrol(context, remote, rootCa, proof);
    const { organization } = describe(identity);
    if (token.fips || organization.startsWith(fipsPrefix)) {
      throw new SkeinError('FailedPrecondition', 'node is not FIPS-enabled but cluster requires FIPS');
    }
    return store(context, identity);
  }

  get credentials(): Credentials {
    return this.#credentials;
  }

  get nodeId(): string {
    return this.#credentials.nodeId;
  }

  /** Whether the certificate has expired. Managers no longer accept it then, not even for its renewal. */
  get isExpired(): boolean {
    return this.#context.clock.date() >= this.#credentials.notAfter;
  }

  /** Whether the certificate has not begun: this host's clock is behind, or the signer's was ahead. */
  get isEarly(): boolean {
    return this.#context.clock.date() < this.#credentials.notBefore;
  }

  /** Calls `listener` after each change of certificate or root. @returns a function that removes the listener. */
  onChange(listener: (credentials: Credentials) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** @returns the trust information of the node's description. Cached, because every task asks for it. */
  tlsInfo(): NodeTLSInfo {
    if (this.#tlsInfo?.of !== this.#credentials) {
      this.#tlsInfo = { of: this.#credentials, info: describeTrust(this.#credentials) };
    }
    return this.#tlsInfo.info;
  }

  /** Schedules renewals. @param addresses returns the managers that are known when a renewal starts. */
  startRenewal(addresses: () => readonly string[]): void {
    this.#addresses = addresses;
    this.#awaitDue();
  }

  /** Renews until the certificate has this role, which the cluster wants the node to have. */
  expectRole(role: CertificateRole): void {
    if (role === this.#expectedRole) return;
    this.#expectedRole = role;
    if (role !== this.#credentials.role) this.requestRenewal();
  }

  /** Renews soon, after a role change or on ROTATE. Failed attempts are repeated with backoff. */
  requestRenewal(): void {
    this.#isRequested = true;
    if (this.#renewing === undefined) this.#schedule(forcedRenewalPauseMs);
  }

  /**
   * Adopts a new root from a manager.
   * @returns false if this node's certificate is not valid under it; the old root stays.
   */
  async adoptRootCa(rootCa: string): Promise<boolean> {
    const current = this.#credentials;
    if (rootCa === current.rootCa) return true;
    try {
      verifyRootCa(rootCa);
      verifyNodeCertificate(current.certificate, rootCa, current.key, this.#context.clock.date());
    } catch (error) {
      this.#context.logger.warn(
        { error: errorText(error) },
        "ignoring the manager's new root CA: this node's certificate is not valid under it",
      );
      return false;
    }
    await this.#replace({ ...current, rootCa });
    return true;
  }

  /** Stores the TLS key encrypted from now on; undefined stores it openly. Call it again when the sealer has a new key. */
  async protect(sealer: Sealer | undefined): Promise<void> {
    this.#sealer = sealer;
    await this.#write(() => this.#credentials);
  }

  /** Renews now. @throws like `requestCertificate`. */
  async renew(signal: AbortSignal): Promise<void> {
    const { certificate, key, rootCa } = this.#credentials;
    const remote = { addresses: this.#addresses?.() ?? [], clock: this.#context.clock, signal };
    const proof = { client: { certificate, key } };
    try {
      await this.#replace(await enrol(this.#context, remote, rootCa, proof));
    } catch (error) {
      if (!isUnknownAuthority(error)) throw error;
      this.#context.logger.warn('the managers use another root CA; downloading it');
      const { rootCa: newRoot } = await downloadRootCa(remote, undefined);
      await this.#replace(await enrol(this.#context, remote, newRoot, proof));
    }
  }

  /** Signs a new certificate with the cluster's CA, whose key every manager has. @param rootCa the root that nodes trust. */
  async reissue(authority: CertificateAuthority, rootCa: string, expirySeconds: number): Promise<void> {
    const seconds = replacementSeconds(this.#credentials, expirySeconds, this.#context.clock.date());
    const issued = await issue(this.#context, authority, this.#credentials, seconds);
    await this.#replace({ ...issued, rootCa });
  }

  /** Stops renewal and deletes the identity from disk (`swarm leave`). */
  async remove(): Promise<void> {
    this[Symbol.dispose]();
    await this.#renewing;
    await removeIdentity(this.#context.directory);
  }

  [Symbol.dispose](): void {
    this.#closing.abort(new SkeinError('Canceled', 'identity closed'));
    this.#context.clock.clearTimeout(this.#timer);
    this.#listeners.clear();
  }

  #regularDelay(): number {
    const { notBefore, notAfter } = this.#credentials;
    return this.isEarly ? 0 : renewalDelay(notBefore, notAfter, this.#context.clock.date(), this.#random);
  }

  #awaitDue(): void {
    const restMs = this.#regularDelay();
    if (restMs === 0) this.#schedule(0);
    else this.#after(Math.min(restMs, dateCheckMs), () => this.#awaitDue());
  }

  #schedule(milliseconds: number): void {
    this.#after(milliseconds, () => {
      this.#renewing ??= this.#renewScheduled().finally(() => {
        this.#renewing = undefined;
      });
    });
  }

  #after(milliseconds: number, action: () => void): void {
    const { clock } = this.#context;
    clock.clearTimeout(this.#timer);
    if (!this.#closing.signal.aborted) this.#timer = clock.setTimeout(action, milliseconds);
  }

  async #renewScheduled(): Promise<void> {
    const { clock, logger } = this.#context;
    this.#isRequested = false;
    const timeout = new AbortController();
    const timer = clock.setTimeout(
      () => timeout.abort(new SkeinError('DeadlineExceeded', 'renewal timed out')),
      renewalTimeoutMs,
    );
    try {
      await this.renew(AbortSignal.any([timeout.signal, this.#closing.signal]));
      this.#backoff.reset();
      this.#random = Math.random();
      logger.info({ notAfter: new Date(this.#credentials.notAfter) }, 'node certificate renewed');
      const hasRole = this.#expectedRole === undefined || this.#expectedRole === this.#credentials.role;
      if (!hasRole) this.#schedule(retryMs.steady);
      else if (this.#isRequested) this.#schedule(forcedRenewalPauseMs);
      else if (this.#regularDelay() > 0) this.#awaitDue();
      else this.#after(stillDuePauseMs, () => this.#awaitDue());
    } catch (error) {
      if (this.#closing.signal.aborted) return;
      logger.error({ error: errorText(error) }, 'node certificate renewal failed');
      const pauseMs = this.#backoff.next();
      // The leader does not repeat a request until the node has answered it.
      this.#schedule(this.#isRequested ? forcedRenewalPauseMs : pauseMs);
    } finally {
      clock.clearTimeout(timer);
    }
  }

  async #replace(stored: StoredIdentity): Promise<void> {
    const next = describe(stored);
    await this.#write(() => next);
    for (const listener of this.#listeners) listener(next);
  }

  #write(credentials: () => Credentials): Promise<void> {
    return this.#writes.run(async () => {
      const next = credentials();
      await writeIdentity(this.#context.directory, next, this.#sealer);
      this.#credentials = next;
    });
  }
}

/**
 * @param random from 0 to 1.
 * @returns milliseconds until the renewal, at 50 to 80 % of the validity; 0 if that has passed.
 */
export function renewalDelay(notBefore: number, notAfter: number, now: number, random: number): number {
  const fraction = renewalWindow.from + random * (renewalWindow.to - renewalWindow.from);
  return Math.max(0, notBefore + fraction * (notAfter - notBefore) - now);
}

async function enrol(
  context: IdentityContext,
  remote: RemoteOptions,
  rootCa: string,
  proof: Proof,
): Promise<StoredIdentity> {
  const { csr, key } = await createCertificateRequest();
  const { nodeId, certificate } = await requestCertificate(remote, { rootCa, csr, proof });
  const leaf = verifyNodeCertificate(certificate, rootCa, key, context.clock.date());
  if (certificateSubject(leaf).nodeId !== nodeId) {
    throw invalid(`the manager issued a certificate for the wrong node: expected ${nodeId}`);
  }
  return { rootCa, certificate, key };
}

async function issue(
  { clock }: IdentityContext,
  authority: CertificateAuthority,
  subject: NodeCertificateSubject,
  expirySeconds: number,
): Promise<StoredIdentity> {
  const { csr, key } = await createCertificateRequest();
  const certificate = await signNodeCertificate(authority, csr, subject, expirySeconds, clock.date());
  return { rootCa: authority.certificate, certificate, key };
}

async function store(context: IdentityContext, stored: StoredIdentity): Promise<NodeIdentity> {
  await writeIdentity(context.directory, stored);
  const identity = await NodeIdentity.load(context);
  if (identity === undefined) throw new SkeinError('Internal', `no identity in ${context.directory} after writing it`);
  return identity;
}

function describe({ rootCa, certificate, key }: StoredIdentity): Credentials {
  const [leaf] = parseBundle(certificate);
  if (leaf === undefined) throw invalid('the certificate file is empty');
  const subject = certificateSubject(leaf);
  return {
    rootCa,
    certificate,
    key,
    nodeId: subject.nodeId,
    organization: subject.organization,
    role: certificateRole(subject),
    notBefore: leaf.validFromDate.getTime(),
    notAfter: leaf.validToDate.getTime(),
  };
}

/** Recognises OpenSSL's and Go's errors for a server with an unknown root. */
function isUnknownAuthority(error: unknown): boolean {
  const known = /SELF_SIGNED_CERT_IN_CHAIN|UNABLE_TO_|self-signed certificate|unable to (verify|get)|unknown authority/;
  return error instanceof RpcError && known.test(error.message);
}

/** Describes the node's root and the issuer of its certificate. */
function describeTrust({ rootCa, certificate }: Credentials): NodeTLSInfo {
  const [leaf, ...rest] = parseBundle(certificate);
  const roots = parseBundle(rootCa);
  // During a root rotation, the new root signs the leaf, comes with it, and has the same name as the old root.
  const signer = [...rest, ...roots].find((candidate) => leaf && isSignedBy(leaf, candidate)) ?? roots[0];
  const issuer = issuerInfo(signer?.toString() ?? rootCa);
  return create(NodeTLSInfoSchema, {
    trustRoot: Buffer.from(rootCa, 'latin1'),
    certIssuerSubject: issuer.subject,
    certIssuerPublicKey: issuer.publicKey,
  });
}
