/** Run in a container's network as `node look-up.ts NAME...`. Prints each name, its number of addresses and the time, in turns. */
import { Resolver } from 'node:dns/promises';
import { setTimeout as sleep } from 'node:timers/promises';

for (; ; await sleep(100)) {
  for (const name of process.argv.slice(2)) {
    // A new one has no cache.
    const resolver = new Resolver({ timeout: 2_000, tries: 4 });
    resolver.setServers(['127.0.0.11']);
    console.log(
      name,
      await resolver.resolve4(name).then(({ length }) => length, String),
      'at',
      new Date().toISOString(),
    );
  }
}
