/** Node loads this into a daemon. At SIGUSR2, it collects the garbage, and writes how many objects of some classes are left. */
import { EventEmitter } from 'node:events';
import { writeFileSync } from 'node:fs';
import { queryObjects } from 'node:v8';

/** Whatever waits for something, or listens to it, holds one of these. Signals are left out: timeouts keep dozens of them. */
const classes = [Promise, EventEmitter, Map, Set];

// The daemon's children do not need it.
delete process.env.NODE_OPTIONS;
process.on('SIGUSR2', () => {
  const counts = classes.map((each) => [each.name, queryObjects(each, { format: 'count' })]);
  writeFileSync('/run/live-objects.json', JSON.stringify(Object.fromEntries(counts)));
});
