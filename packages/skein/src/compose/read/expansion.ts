/** Counts what a project expands to. A part counts each time that `extends`, `include` or `env_file` reads it. */
import { CommandError } from '../../base/command-error.ts';
import { asList, asObject, asText, type Json, type JsonObject } from '../../base/text/json.ts';
import { limits as fileLimits } from './yaml-values.ts';

/** docs/reference/limits.md lists these. */
const limits = { values: fileLimits.values, characters: fileLimits.characters, ports: 200_000 } as const;
const remedies = {
  values: 'split it into several stacks',
  characters: 'put long texts into configs, or split it into several stacks',
  ports: 'publish smaller ranges, or use the network of the host',
} as const;

export class Expansion {
  readonly #totals = { values: 0, characters: 0, ports: 0 };

  /** @param cause what adds `count`, for the message. @throws CommandError */
  add(kind: keyof typeof limits, count: number, cause: string): void {
    this.#totals[kind] += count;
    if (this.#totals[kind] > limits[kind])
      throw new CommandError(`${cause}: the project expands to more than ${limits[kind]} ${kind}: ${remedies[kind]}`);
  }

  addJson(value: Json, cause: string): void {
    this.add('values', 1, cause);
    if (typeof value === 'string') this.add('characters', value.length, cause);
    else if (Array.isArray(value)) for (const item of value) this.addJson(item, cause);
    else
      for (const [key, item] of Object.entries(asObject(value))) {
        this.add('characters', key.length, cause);
        this.addJson(item, cause);
      }
  }

  /** Counts the lists that short forms stand for, before the schema builds them. */
  addShortForms(file: JsonObject): void {
    for (const [name, written] of Object.entries(asObject(file.services))) {
      const { ports, command, entrypoint, gpus, deploy } = asObject(written);
      for (const text of asList(ports).map(portText))
        this.add('ports', portCount(text), `services.${name}.ports: ${text}`);
      for (const line of [command, entrypoint])
        if (typeof line === 'string') this.add('values', line.split(/\s+/, limits.values).length, `services.${name}`);
      const { devices } = asObject(asObject(asObject(deploy).resources).reservations);
      for (const request of [...asList(gpus), ...asList(devices)])
        this.add('values', Math.max(Number(asObject(request).count) || 0, 0), `services.${name}`);
    }
  }
}

/** @returns the short syntax of a port, without its address and protocol if it is written in the long one. */
export function portText(port: Json): string {
  const { published, target } = asObject(port);
  return typeof port === 'object' ? `${asText(published)}:${asText(target)}` : asText(port);
}

/** The schema refuses a range that ends above 65535. */
function portCount(text: string): number {
  const ranges = text.matchAll(/(?<!\d)(\d+)-(\d+)/g);
  return ranges.reduce(
    (most, [, from, to]) => Math.max(most, Number(to) > 65535 ? 1 : Number(to) - Number(from) + 1),
    1,
  );
}
