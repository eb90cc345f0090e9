/** Problems and connections as rows that open in place. */

import type { ComponentChildren } from 'preact';
import { copied, copyFix } from '../actions.ts';
import type { Flow } from '../api/types.ts';
import { bytesOf, failuresOf, keyOf, serverText } from '../model/flows.ts';
import { bytesPerSecond, count, share } from '../model/format.ts';
import type { Problem } from '../model/problems.ts';
import { commandIn } from '../model/remedy.ts';
import { targetText, traceOf } from '../model/trace.ts';
import { cluster, cursor, flowSeconds, showTrace } from '../state.ts';

export const severityWord = { fail: 'FAIL', warn: 'WARN' } as const;

export function Severity({ severity }: { readonly severity: 'fail' | 'warn' }) {
  return <span class={`severity ${severity}`}>{severityWord[severity]}</span>;
}

interface RowProps {
  readonly id: string;
  readonly class?: string;
  /** Whether the row is open while none is selected. */
  readonly isFirst?: boolean;
  readonly head: ComponentChildren;
  readonly children: ComponentChildren;
}

/** A button that shows its children while it is selected. */
export function Row({ id, class: kind = '', isFirst = false, head, children }: RowProps) {
  const isOpen = cursor.value === id || (isFirst && cursor.value === '');
  const open = (): void => {
    cursor.value = id;
  };
  return (
    <li class={`row ${kind} ${isOpen ? 'open' : ''}`}>
      <button type="button" data-row={id} aria-expanded={isOpen} onFocus={open} onClick={open}>
        {head}
      </button>
      {isOpen && <div class="details">{children}</div>}
    </li>
  );
}

export function ProblemRow({ problem, isFirst }: { readonly problem: Problem; readonly isFirst: boolean }) {
  const { key, severity, title, affects } = problem;
  return (
    <Row
      id={key}
      class={severity}
      isFirst={isFirst}
      head={
        <>
          <Severity severity={severity} />
          <span class="title">{title}</span>
          {affects !== undefined && <span class="note">{affects}</span>}
        </>
      }
    >
      <ProblemDetails problem={problem} />
    </Row>
  );
}

export function ProblemDetails({ problem }: { readonly problem: Problem }) {
  const { because, fix, evidence = [], flows, isFlow } = problem;
  const [first] = flows;
  const isTraceable = first !== undefined && traceOf(first, cluster.value?.services ?? []) !== undefined;
  return (
    <>
      {because !== undefined && (
        <p>
          <b>Because</b> {because}.
        </p>
      )}
      {fix !== undefined && (!isFlow || !isTraceable) && <Fix text={fix} />}
      {first !== undefined && <TraceButton flow={first} />}
      {!isFlow && flows.length > 0 && (
        <>
          <p>
            <b>Connections that fail</b>
          </p>
          <ul class="affected">
            {flows.slice(0, 6).map((flow) => (
              <li key={keyOf(flow)}>
                {flow.client} → {serverText(flow)} <FlowState flow={flow} />
              </li>
            ))}
            {flows.length > 6 && <li>and {flows.length - 6} more</li>}
          </ul>
        </>
      )}
      {evidence.length > 0 && (
        <details>
          <summary>Evidence</summary>
          <pre>{evidence.join('\n')}</pre>
        </details>
      )}
    </>
  );
}

/** Lines break only at spaces. Browsers would also break `--force` after its hyphens. */
export function Command({ text }: { readonly text: string }) {
  return (
    <code class="command">
      {text.split(/( )/).map((word, index) => (word === ' ' ? word : <span key={index}>{word}</span>))}
    </code>
  );
}

/** A command or an instruction, and a button that copies the command in it. */
export function Fix({ text }: { readonly text: string }) {
  const command = commandIn(text);
  return (
    <div class="fix">
      <b>Fix</b>
      <Command text={text} />
      {command !== undefined && (
        <button type="button" class="copy" title={`Copy (c): ${command}`} onClick={() => void copyFix(command)}>
          {copied.value === command ? 'Copied' : 'Copy'}
        </button>
      )}
    </div>
  );
}

function TraceButton({ flow }: { readonly flow: Flow }) {
  const trace = traceOf(flow, cluster.value?.services ?? []);
  if (trace === undefined) return null;
  return (
    <button type="button" class="action" onClick={() => showTrace(trace)}>
      Trace {trace.source} → {targetText(trace)} <kbd>t</kbd>
    </button>
  );
}

/** The word that goes with the colour of a connection. */
export function FlowState({ flow }: { readonly flow: Flow }) {
  if (flow.state === 'failing') return <span class="state failing">{share(flow.failedShare ?? 0)} fail</span>;
  if (flow.state === 'degraded') return <span class="state degraded">{share(flow.retransmitShare)} lost</span>;
  if (flow.connections.waits) return <span class="state">waits for a task</span>;
  return null;
}

/** @param name what the row shows, such as only the other end. */
export function FlowRow({
  flow,
  name = `${flow.client} → ${serverText(flow)}`,
}: {
  readonly flow: Flow;
  readonly name?: string | undefined;
}) {
  const seconds = flowSeconds.value ?? 1;
  const { connections, clientNodes, serverNodes, networks } = flow;
  return (
    <Row
      id={`flow ${keyOf(flow)}`}
      class="flow"
      head={
        <>
          <span class="title">{name}</span>
          <FlowState flow={flow} />
          <span class="number">{bytesPerSecond(bytesOf(flow), seconds)}</span>
        </>
      }
    >
      <dl class="facts">
        <dt>Connections</dt>
        <dd>
          {count(connections.attempts / Math.max(seconds, 1))} per second
          {failuresOf(flow) > 0 &&
            `; ${count(connections.unanswered)} not answered, ${count(connections.refusals)} refused`}
          {connections.waits !== undefined && `; ${count(connections.waits)} waited for a task`}
        </dd>
        <dt>To server</dt>
        <dd>{bytesPerSecond(flow.toServer.bytes, seconds)}</dd>
        <dt>To client</dt>
        <dd>{bytesPerSecond(flow.toClient.bytes, seconds)}</dd>
        <dt>Sent again</dt>
        <dd>{share(flow.retransmitShare)} of packets</dd>
        {clientNodes.length + serverNodes.length > 0 && (
          <>
            <dt>Hosts</dt>
            <dd>
              {clientNodes.join(', ') || 'outside'} → {serverNodes.join(', ') || 'outside'}
            </dd>
          </>
        )}
        {flow.addresses && (
          <>
            <dt>Trouble with</dt>
            <dd>{flow.addresses.join(', ')}</dd>
          </>
        )}
        <dt>Network</dt>
        <dd>{networks.join(', ')}</dd>
      </dl>
      <TraceButton flow={flow} />
    </Row>
  );
}
