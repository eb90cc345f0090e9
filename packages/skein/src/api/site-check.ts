/** Checks a service's new certificate and snippet before the manager gets them. */
import { errorText, invalid, printable } from '../base/index.ts';
import { invalidLabel, skeinLabels } from '../base/labels/index.ts';
import type { ServiceSpec } from '../base/swarmkit/gen/specs_pb.js';
import { findProxy, isServing, readSite } from '../swarm/manager/index.ts';
import { askAboutSnippet } from '../swarm/rpc/index.ts';
import type { Engine } from './types.ts';

/** @returns warnings. @throws SkeinError InvalidArgument with Caddy's error, so the service keeps its present snippet. */
export async function checkSite(
  engine: Engine,
  spec: ServiceSpec,
  before: ServiceSpec | undefined,
  signal: AbortSignal,
): Promise<string[]> {
  if (spec.annotations?.labels[skeinLabels.https.key] === undefined) return [];
  const [{ certificate, snippet }, present] = engine.swarm
    .control()
    .store.view((tx) => [readSite(tx, spec, [before]), readSite(tx, before)] as const);
  const warnings = snippet && snippet !== present.snippet ? await checkSnippet(engine, snippet, signal) : [];
  if (certificate?.lacksIssuer && certificate.pem !== present.certificate?.pem)
    warnings.push(
      `the certificate comes without its chain, so clients refuse it unless "${printable(certificate.issuer)}" is one of their roots: use the full chain`,
    );
  return warnings.map((warning) => `WARNING: service ${spec.annotations?.name}: ${warning}`);
}

/** @returns a warning if no proxy could check it. */
async function checkSnippet({ swarm, nodes }: Engine, snippet: string, signal: AbortSignal): Promise<string[]> {
  const running = swarm.control().store.view((tx) => {
    const proxy = findProxy(tx);
    return proxy ? tx.tasksByService(proxy.id).filter(isServing) : [];
  });
  const own = swarm.status().nodeId;
  const nodeId = (running.find((task) => task.nodeId === own) ?? running[0])?.nodeId;
  const unchecked = (why: string) => [
    `the snippet is not checked yet, because ${why}: "skein https ls" shows the result`,
  ];
  if (nodeId === undefined) return unchecked('no proxy runs');
  const answer = await askAboutSnippet(nodes.channels, nodeId, snippet, signal).catch((error: unknown) => ({ error }));
  if (typeof answer !== 'string') return unchecked(`the proxy did not answer (${errorText(answer.error)})`);
  if (answer !== '') throw invalid(invalidLabel(skeinLabels.httpsSnippet.key, `Caddy refuses the snippet: ${answer}`));
  return [];
}
