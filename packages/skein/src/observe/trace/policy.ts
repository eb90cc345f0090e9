/** The verdict of policy rules on a traced connection. It comes first, because the probes are not real connections. Pure. */
import {
  accessOf,
  commandFor,
  type Decision,
  decide,
  decideEgress,
  egressLabel,
  type Member,
  type RuleSet,
} from '../../base/policy/index.ts';
import type { Cause, TracedTask, TraceRequest } from '../model/trace.ts';
import { anyPort } from './prober.ts';
import { here } from './wording.ts';

type Traced = Pick<TraceRequest, 'port' | 'protocol'>;
export type Denied = Pick<TracedTask, 'state' | 'problem' | 'cause' | 'replyUs' | 'fullSizeUs'>;

export interface Ruling {
  /** The result, if the rules deny the connection. */
  readonly denied?: Denied;
  /** For a connection that works: what an audit says, or what could not be checked. Otherwise ''. */
  readonly note: string;
  /** The TCP port for probes that ask no program. Undefined if the rules allow none. */
  readonly probedPort: number | undefined;
}

/** Without a port, a trace asks whether anything is allowed, as ping does. */
const attemptOf = ({ port, protocol }: Traced) => ({ port, protocol: port === 0 ? ('icmp' as const) : protocol });

function rulingOf(node: string, { verdict, reason, label }: Decision): Omit<Ruling, 'probedPort'> {
  if (verdict !== 'deny') return { note: verdict === 'audit' ? `would be denied: ${reason}` : '' };
  const cause = { hops: [here(node, 'policy', reason)], fix: label && commandFor(label) };
  return { note: '', denied: { state: 'failed', problem: 'denied by policy', cause, replyUs: null, fullSizeUs: null } };
}

export function ruleOnNetwork(
  rules: RuleSet | undefined,
  node: string,
  { networkId, client, server }: { networkId: string; client: Member | undefined; server: Member | undefined },
  request: Traced,
): Ruling {
  const usual = request.port || anyPort;
  if (rules === undefined || client === undefined || server === undefined) return { note: '', probedPort: usual };
  const ruling = rulingOf(node, decide(rules, { networkId, client, server, ...attemptOf(request) }));
  const open = accessOf(rules, networkId, client, server).ports.filter(({ protocol }) => protocol === 'tcp');
  const isOpen = open.some(({ first, last }) => first <= usual && usual <= last);
  const probedPort = isOpen ? usual : open[0] && Math.max(1, open[0].first);
  if (probedPort !== undefined) return { ...ruling, probedPort };
  return { ...ruling, probedPort, note: 'policy allows it, but no TCP port that a probe could use' };
}

export function ruleOnOutside(
  rules: RuleSet | undefined,
  node: string,
  { client, address, isHost }: { client: Member | undefined; address: string; isHost: boolean },
  request: Traced,
): Omit<Ruling, 'probedPort'> {
  if (rules === undefined || client === undefined || client.standalone) return { note: '' };
  return rulingOf(node, decideEgress(rules, { service: client.name, address, isHost, ...attemptOf(request) }));
}

/** @returns a cause if the client's queries for names outside of the cluster are not forwarded. */
export function ruleOnLookup(
  rules: RuleSet | undefined,
  node: string,
  client: Member | undefined,
  request: Traced & Pick<TraceRequest, 'target'>,
): Cause | undefined {
  const rule = client?.standalone === false ? rules?.services.get(client.name)?.egress : undefined;
  if (client === undefined || rule?.mode !== 'enforce' || rule.entries.length > 0) return undefined;
  const { target, port, protocol } = request;
  const entry = port === 0 ? 'internet' : `internet:${port}${protocol === 'udp' ? '/udp' : ''}`;
  return {
    hops: [here(node, 'policy', `${egressLabel} of service ${client.name} is none, so "${target}" is not looked up`)],
    fix: commandFor({ kind: 'service', name: client.name, key: egressLabel, entry, value: entry }),
  };
}
