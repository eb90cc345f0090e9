/** Says where the packets of a trial are lost, and which causes its results leave. Pure. */
import type { Cause, Hop } from '../../model/trace.ts';
import { type Finding, here, ok } from '../wording.ts';
import { beyondHost, largePacketsLost } from './beyond-host.ts';
import { inHost } from './in-host.ts';
import { inSubnet } from './in-subnet.ts';
import type { Answer, Trial } from './types.ts';

/** '' if everything works. */
export function problemOf({ container: { answers, pings } }: Trial): string {
  if (answers.every((answer) => answer === 'accepted')) {
    const [small, large] = pings?.answered ?? [];
    return small && !large ? 'small pings are answered, full-size ones are not' : '';
  }
  if (answers.includes('accepted')) return 'some connections fail';
  return answers.includes('reset') ? 'refused the connection' : 'no reply';
}

export function explainTrial(trial: Trial): Cause {
  const [hops, tested] = [hopsOf(trial), testedIn(trial)];
  const lost = problemOf(trial) === '' ? undefined : lossOf(trial);
  if (lost === undefined) return { hops, tested };
  const { hop, ...explanation } = lost;
  return { hops: [...hops, hop], tested, ...explanation };
}

function lossOf(trial: Trial): Finding {
  const { host } = trial;
  if (host === undefined) return largePacketsLost(trial);
  return inContainer(trial) ?? inSubnet(trial, host) ?? inHost(trial, host) ?? beyondHost(trial, host);
}

function inContainer({ node, drops, client }: Trial): Finding | undefined {
  const drop = drops.find(({ where, rule }) => where === 'container' && rule !== '' && !rule.includes(' skein'));
  if (drop === undefined) return undefined;
  return {
    hop: here(node, 'firewall', "dropped in the container's own namespace by", [drop.rule, drop.text]),
    because: `a firewall rule in ${client} stops them: ${drop.rule} (${drop.text}); Skein did not create it`,
    fix: `change this rule in ${client}`,
  };
}

function hopsOf({ node, client, address, container: { way, answers }, seen }: Trial): Hop[] {
  const router = way.gateway === '' ? '' : ` via ${way.gateway}`;
  const { link } = seen;
  return [
    ...(seen.hasLeftContainer ? [ok(node, way.link, `packet to ${address} left ${client}${router}`)] : []),
    ...(seen.leftHostAs ? [ok(node, link, `left the host from the address ${seen.leftHostAs}`)] : []),
    ...(seen.hasReplyAtHost ? [ok(node, link, 'reply arrived at the host')] : []),
    ...(answers.includes('accepted') ? [ok(node, way.link, `reply arrived in ${client}`)] : []),
  ];
}

const results = { accepted: 'accepted', reset: 'refused', none: 'no answer' } as const satisfies Record<Answer, string>;

function testedIn({ node, client, port, container: { answers, pings, size }, host }: Trial): string[] {
  const counts = [...Map.groupBy(answers, (answer) => results[answer])];
  const result = counts.map(([text, { length }]) => (counts.length > 1 ? `${length} ${text}` : text)).join(', ');
  const [small, large] = pings?.answered ?? [];
  const said = (isAnswered: boolean | undefined): string => (isAnswered ? 'answered' : 'no answer');
  return [
    `TCP to port ${port} from ${client}: ${result}`,
    ...(host?.answer ? [`the same from ${node} itself: ${results[host.answer]}`] : []),
    ...(pings ? [`ping from ${client}: ${said(small)}${small ? `; with ${size} bytes: ${said(large)}` : ''}`] : []),
  ];
}
