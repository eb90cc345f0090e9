import assert from 'node:assert/strict';
import { test } from 'node:test';
import { commandIn } from './remedy.ts';

test('only commands are offered for copying', () => {
  for (const [remedy, command] of [
    ['docker service logs db; docker service ps db', 'docker service logs db; docker service ps db'],
    ['on node2: systemctl start skein', 'systemctl start skein'],
    ['on node2, accept the port before this rule: nft -a list ruleset', 'nft -a list ruleset'],
    ['docker service logs db; then start it again with: docker service update db', 'docker service update db'],
    ['stop the other program on node2, or publish another port', undefined],
    ['open TCP 7946 from 10.0.0.1 to 10.0.0.2', undefined],
  ] as const)
    assert.equal(commandIn(remedy), command);
});
