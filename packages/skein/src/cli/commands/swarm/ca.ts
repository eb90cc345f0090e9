import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { CommandError } from '../../../base/command-error.ts';
import type { CaConfig, SwarmNode, TlsInfo } from '../../../base/engine-api/index.ts';
import { readSettingsFile } from '../../../base/input/files.ts';
import { type Context, command } from '../../command/command.ts';
import type { Flags } from '../../command/flags.ts';
import { program } from '../../program.ts';
import { ProgressBoard } from '../service/progress-board.ts';
import { certificateSettings, updateSwarm } from './settings.ts';

const pollMs = 200;
/** Flags that change the CA. */
const changes = ['ca-cert', 'ca-key', 'cert-expiry', 'external-ca'];

export const certificateAuthority = command(
  'ca [OPTIONS]',
  'Display and rotate the root CA',
  `
  --ca-cert pem-file                Path to the PEM-formatted root CA certificate to use for the new cluster
  --ca-key pem-file                 Path to the PEM-formatted root CA key to use for the new cluster
  --cert-expiry duration=2160h0m0s  Validity period for node certificates (ns|us|ms|s|m|h)
  -d, --detach                      Exit immediately instead of waiting for the root rotation to converge
  --external-ca external-ca         Specifications of one or more certificate signing endpoints
  -q, --quiet                       Suppress progress output
  --rotate                          Rotate the swarm CA
  `,
  async (context, flags) => {
    const needsRotate = changes.find((name) => flags.changed(name));
    if (needsRotate && !flags.on('rotate'))
      throw new CommandError(`\`--${needsRotate}\` flag requires the \`--rotate\` flag to update the CA`);
    if (flags.on('rotate')) {
      await rotate(context, flags);
      if (flags.on('detach')) return;
      await waitForRotation(context, flags.on('quiet'));
    }
    const root = (await context.client.get('/swarm', { query: { tokens: 'false' } })).TLSInfo?.TrustRoot;
    if (!root) throw new CommandError('No CA information available');
    context.out.write(`${root.trim()}\n`);
  },
);

async function rotate(context: Context, flags: Flags): Promise<void> {
  const [certificate, key] = ['ca-cert', 'ca-key'].map((name) => readPem(flags.text(name)));
  await updateSwarm(context, (spec) => {
    const authority = spec.CAConfig;
    const root: CaConfig =
      certificate || key
        ? { SigningCACert: certificate ?? '', SigningCAKey: key ?? '' }
        : { ForceRotate: BigInt(authority?.ForceRotate ?? 0) + 1n };
    return { ...spec, CAConfig: { ...authority, ...certificateSettings(flags, false), ...root } };
  });
}

const readPem = (path: string): string | undefined => (path === '' ? undefined : readSettingsFile(path));

/** Shows how many nodes have new certificates. Ctrl-C ends the command, but not the rotation. */
async function waitForRotation(context: Context, quiet: boolean): Promise<void> {
  const board = new ProgressBoard(quiet ? undefined : context.out);
  try {
    while (!(await showRotation(context, board))) await sleep(pollMs, undefined, { signal: context.signal });
  } catch (error) {
    if (!context.signal.aborted) throw error;
    context.err.write(
      `Operation continuing in background.\nUse \`${program} swarm ca\` to check progress: it shows the new certificate at the end.\n`,
    );
    throw context.signal.reason;
  }
}

/** @returns whether the rotation is complete. */
async function showRotation({ client }: Context, board: ProgressBoard): Promise<boolean> {
  const swarm = await client.get('/swarm', { query: { tokens: 'false' } });
  const nodes = await client.list('/nodes');
  const wanted = swarm.TLSInfo ?? {};
  const same = (node: SwarmNode, field: keyof TlsInfo) => node.Description?.TLSInfo?.[field] === wanted[field];
  const certificates = nodes.filter((node) => same(node, 'CertIssuerPublicKey') && same(node, 'CertIssuerSubject'));
  const isRotating = swarm.RootRotationInProgress;
  const roots = isRotating ? [] : nodes.filter((node) => same(node, 'TrustRoot'));
  if (!isRotating) {
    const digest = createHash('sha256')
      .update(wanted.TrustRoot ?? '')
      .digest('hex');
    board.show('desired root digest', `sha256:${digest}`);
  }
  board.show('rotated TLS certificates', `${certificates.length}/${nodes.length} nodes`);
  board.show('rotated CA certificates', `${roots.length}/${nodes.length} nodes`);
  return !isRotating && certificates.length === nodes.length && roots.length === nodes.length;
}
