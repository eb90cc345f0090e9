/** Events in the JSON of GET /events. */
import type * as api from '../../base/engine-api/index.ts';
import type { EngineEvent } from '../../base/index.ts';
import type { Filters } from '../../runtime/container/types.ts';
import { matches, matchesLabels } from '../filters.ts';

const nanosecondsPerSecond = 1_000_000_000n;

/** Filters that select objects by the beginning of their ID or name. As in dockerd, the object's type does not matter. */
const objectFilters = ['config', 'container', 'daemon', 'network', 'node', 'plugin', 'secret', 'service', 'volume'];

/** The filters of GET /events. */
export const eventFilters = [...objectFilters, 'event', 'image', 'label', 'scope', 'type'];

/** @param isLegacy events of containers and images also have the members status, id and from, as before API 1.52. */
export function eventJson(event: EngineEvent, isLegacy = true): api.EngineEvent {
  const { id, attributes } = event.actor;
  const old: api.EngineEvent = {};
  if (isLegacy && (event.type === 'container' || event.type === 'image')) {
    old.status = event.action;
    old.id = id;
    if (event.type === 'container' && attributes.image !== undefined) old.from = attributes.image;
  }
  return {
    ...old,
    Type: event.type,
    Action: event.action,
    Actor: { ID: id, Attributes: attributes },
    scope: event.scope,
    time: Number(event.timeNano / nanosecondsPerSecond),
    timeNano: event.timeNano,
  };
}

export function eventMatches(event: EngineEvent, filters: Filters): boolean {
  const { id, attributes } = event.actor;
  const isObject = (value: string): boolean => id.startsWith(value) || (attributes.name?.startsWith(value) ?? false);
  const images = [id, attributes[event.type === 'image' ? 'name' : 'image'] ?? ''];
  return (
    matches(filters, 'type', (value) => event.type === value) &&
    matches(filters, 'scope', (value) => event.scope === value) &&
    // The filter `exec_start` also matches the action `exec_start: sh` (moby daemon/events/filter.go: matchEvent).
    matches(filters, 'event', (value) => event.action === value || event.action.startsWith(`${value}:`)) &&
    matchesLabels(filters, event.actor.attributes) &&
    matches(filters, 'image', (value) => images.some((image) => image === value || withoutTag(image) === value)) &&
    objectFilters.every((type) => matches(filters, type, isObject))
  );
}

function withoutTag(image: string): string {
  return image.replace(/^docker\.io\/(library\/)?/, '').replace(/(:[^:/@]+)?(@.*)?$/, '');
}
