/** The small mistakes that people make in YAML and JSON: empty, missing, misspelt and wrongly typed values. */
const values = [null, '', 'x', 0, -1, 1.5, true, [], ['x'], {}, { x: 'y' }];

/** @returns the value with one change, in each possible way. */
function changed(value: unknown): unknown[] {
  const others = values.filter((other) => JSON.stringify(other) !== JSON.stringify(value));
  if (typeof value === 'string') return [...others, `${value}x`];
  if (typeof value !== 'object' || value === null) return [...others, String(value)];
  if (!Array.isArray(value)) return [...others, ...changedMembers(value)];
  const items = value.flatMap((item, index) => changed(item).map((other) => value.with(index, other)));
  return [...others, [...value, value[0]], value[0], ...items];
}

export const changedMembers = (mapping: object): object[] =>
  Object.entries(mapping).flatMap(([key, value]) => {
    const rest = Object.fromEntries(Object.entries(mapping).filter(([other]) => other !== key));
    return [rest, { ...rest, [`${key}x`]: value }, ...changed(value).map((other) => ({ ...mapping, [key]: other }))];
  });
