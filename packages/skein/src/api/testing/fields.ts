/** Builds request bodies for the tests of the field list. */
export type Json = Record<string, unknown>;

/**
 * @param path in the notation of `api-1.51.json`, such as `HostConfig.Devices[].PathOnHost`. `[]` stands for the first
 * element, `*` for `key`.
 * @returns a copy of `body` with a value at the path.
 */
export function withField(body: Json, path: string, value: unknown, key = 'key'): Json {
  const copy = structuredClone(body);
  const steps = path
    .replaceAll('[]', '.0')
    .split('.')
    .map((step) => (step === '*' ? key : step));
  let parent: Json = copy;
  for (const [index, step] of steps.slice(0, -1).entries()) {
    parent[step] ??= steps[index + 1] === '0' ? [] : {};
    parent = parent[step] as Json;
  }
  const last = steps.at(-1) ?? '';
  const earlier = parent[last];
  parent[last] = Array.isArray(earlier) && Array.isArray(value) ? [...earlier, ...value] : value;
  return copy;
}
