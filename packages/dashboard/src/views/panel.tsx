/** Beside the picture: what is wrong, then who talks most; or one service, host, network or stack. */
import { ago, plural } from '../model/format.ts';
import {
  checkedAt,
  cluster,
  connection,
  flows,
  gaps,
  hosts,
  matches,
  now,
  shownProblems,
  subject,
  tally,
  verdict,
} from '../state.ts';
import { Denials } from './denials.tsx';
import { EndedTasks } from './ended.tsx';
import { Flows, Problems } from './lists.tsx';
import { SubjectPanel } from './subject.tsx';

/** Older failures of tasks are shown only with their service or host. */
const recentMs = 600_000;

export function Panel() {
  // Another subject begins at the top.
  return (
    <aside key={subject.value?.name} class="panel" aria-label="Details">
      {subject.value === undefined ? <Overview /> : <SubjectPanel subject={subject.value} />}
    </aside>
  );
}

function Overview() {
  const broken = new Set(shownProblems.value.flatMap((problem) => problem.flows));
  const others = flows.value.filter((flow) => !broken.has(flow) && matches(`${flow.client} ${flow.server}`));
  return (
    <>
      <Headline />
      <Problems />
      <Denials concerns={({ client, server }) => matches(`${client} ${server}`)} />
      <EndedTasks concerns={({ name, node, at }) => now.value - at < recentMs && matches(`${name} ${node}`)} />
      <Flows title="Busiest connections" flows={others} />
    </>
  );
}

/** One sentence that says how the cluster is. */
export function Headline() {
  const [text, kind] =
    connection.value.state === 'lost' ? ['This is the last known state.', 'unknown'] : [sentence(), verdict.value];
  return (
    <header class={`headline ${kind}`}>
      <h1>{text}</h1>
      <p>{sizes()}</p>
      <p>{checked()}</p>
      <Gaps />
    </header>
  );
}

/** Closed, so that the findings stay in sight on a small screen. */
function Gaps() {
  const [first, ...others] = gaps.value;
  if (first === undefined) return null;
  return (
    <details class="gap">
      <summary>
        <b>Incomplete</b> {first.subject}
        {others.length > 0 && `, and ${others.length} more`}
      </summary>
      {gaps.value.map(({ subject: text, cause }) => (
        <p key={text}>{cause === undefined ? text : `${text}: ${cause}`}.</p>
      ))}
    </details>
  );
}

function sentence(): string {
  const { fail, warn } = tally.value;
  const more = warn === 0 ? '' : `, and ${plural(warn, 'more needs', 'more need')} attention`;
  return {
    fail: `${plural(fail, 'thing is', 'things are')} broken${more}.`,
    warn: `${plural(warn, 'thing needs', 'things need')} attention.`,
    unknown: checkedAt.value === '' ? 'Not checked yet.' : 'Not all checks could run.',
    pass: 'All checks passed.',
  }[verdict.value];
}

function sizes(): string {
  const { services = [], tasks = [] } = cluster.value ?? {};
  const running = tasks.filter(({ state }) => state === 'running').length;
  return [plural(hosts.value.length, 'host'), plural(services.length, 'service'), plural(running, 'task')].join(' · ');
}

function checked(): string {
  if (checkedAt.value !== '') return `Checked ${ago(Date.parse(checkedAt.value), now.value)}`;
  return 'The first check is under way';
}
