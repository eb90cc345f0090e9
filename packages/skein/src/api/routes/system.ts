/** /_ping, /version, /info, /events, /system/df, /auth. */

import { type EngineEvent, jsonText, longestTimeoutMs } from '../../base/index.ts';
import { visibleEvent } from '../access/visible.ts';
import { invalid } from '../errors.ts';
import { parseFilters } from '../filters.ts';
import { flagParameter, timeParameter } from '../parameters.ts';
import { get, head, json, post, stream, text } from '../reply.ts';
import { apiVersion } from '../router.ts';
import { decodeBody, goString, goStruct } from '../schema.ts';
import { write } from '../streams.ts';
import type { Call, Engine, Reply, Route } from '../types.ts';
import { api52 } from '../views/api-1.52.ts';
import { diskUsage } from '../views/disk-usage.ts';
import { eventFilters, eventJson, eventMatches } from '../views/events.ts';
import { reportedVersion, swarmHeader, systemInfo, systemVersion } from '../views/info.ts';

/** Events queued for a slow reader; one that falls further behind is disconnected, as it would miss events. */
const maxWaitingEvents = 1_024;

const jsonLines = 'application/jsonl';
/** RFC 7464: a record separator begins each value. */
const jsonSequence = 'application/json-seq';
const eventTypes = [jsonLines, 'application/x-ndjson', jsonSequence];

export function systemRoutes(engine: Engine): Route[] {
  const listeners = { count: 0 };
  const ping = (): Reply =>
    text('OK', {
      'Cache-Control': 'no-cache, no-store, must-revalidate',
      Pragma: 'no-cache',
      Swarm: swarmHeader(engine),
      'Api-Version': apiVersion,
    });
  return [
    get('/_ping', ping),
    head('/_ping', ping),
    get('/version', async (call) => json(await systemVersion(engine, reportedVersion(engine, call)))),
    get('/info', async (call) => json(await systemInfo(engine, listeners.count, reportedVersion(engine, call)))),
    get('/events', (call) => followEvents(engine, call, listeners)),
    get('/system/df', async (call) => {
      const options = { types: call.query.getAll('type'), verbose: flagParameter(call, 'verbose') };
      return json(await diskUsage(engine, call.apiVersion, options));
    }),
    post('/auth', async (call) => {
      await engine.runtime.images.login(decodeBody(credentials, await call.json(), 'AuthConfig'), call.signal);
      return json({ Status: 'Login Succeeded', IdentityToken: '' });
    }),
  ];
}

/** The body of `docker login`. */
const credentials = goStruct({
  username: goString,
  password: goString,
  identitytoken: goString,
  registrytoken: goString,
  serveraddress: goString,
});

function followEvents(engine: Engine, call: Call, listeners: { count: number }): Reply {
  const filters = parseFilters(call.query.get('filters'), eventFilters);
  // Only an absent time leaves out past events.
  const since = call.query.get('since') === '0' ? 0n : timeParameter(call, 'since');
  const until = timeParameter(call, 'until');
  if (since !== undefined && until !== undefined && since > until)
    throw invalid(
      `\`since\` time (${call.query.get('since')}) cannot be after \`until\` time (${call.query.get('until')})`,
    );
  const isLegacy = call.apiVersion < api52;
  const accepted = (call.headers.accept ?? '').split(',').map((each) => each.split(';', 1)[0]?.trim() ?? '');
  const type = accepted.find((each) => eventTypes.includes(each)) ?? (isLegacy ? 'application/json' : jsonLines);
  const [before, after] = type === jsonSequence ? ['\x1e', '\n'] : ['', type === 'application/json' ? '\r\n' : '\n'];
  const shown = (event: EngineEvent): EngineEvent => (call.role ? visibleEvent(event) : event);
  const line = (event: EngineEvent): string => `${before}${jsonText(eventJson(shown(event), isLegacy))}${after}`;
  const wanted = (event: EngineEvent): boolean =>
    (until === undefined || event.timeNano <= until) && eventMatches(shown(event), filters);
  return stream(type, async (response, signal) => {
    const waiting: EngineEvent[] =
      since === undefined && until === undefined
        ? []
        : engine.events.past().filter((event) => event.timeNano >= (since ?? 0n) && wanted(event));
    let ended = false;
    let wake: () => void = () => {};
    const end = (): void => {
      ended = true;
      wake();
    };
    signal.addEventListener('abort', end, { once: true });
    let timer: NodeJS.Timeout | undefined;
    const endAt = (timeMs: number): void => {
      const leftMs = Math.max(timeMs - Date.now(), 0);
      timer = setTimeout(() => (leftMs > longestTimeoutMs ? endAt(timeMs) : end()), Math.min(leftMs, longestTimeoutMs));
    };
    if (until !== undefined) endAt(Number(until / 1_000_000n));
    const unsubscribe = engine.events.subscribe((event) => {
      if (!wanted(event)) return;
      waiting.push(event);
      if (waiting.length > maxWaitingEvents) response.destroy();
      wake();
    });
    listeners.count++;
    try {
      for (;;) {
        const event = waiting.shift();
        if (event !== undefined) {
          if (!(await write(response, line(event), signal))) return;
          continue;
        }
        if (ended) return;
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      }
    } finally {
      listeners.count--;
      unsubscribe();
      clearTimeout(timer);
    }
  });
}
