import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Finding } from '../api/types.ts';
import { mentionedIn, problemsOf } from './problems.ts';
import { clusterOf, failingFlow, flow, service } from './testing.ts';

const tunnel: Finding = {
  check: 'tunnel',
  severity: 'fail',
  subject: 'node1 -> node2: UDP 4789 does not arrive',
  affects: 'connections between containers on node1 and node2',
  remedy: 'open UDP 4789 from 10.1.0.1 to 10.1.0.2',
};
const nodes = ['node1', 'node2', 'node3'].map((hostname) => ({
  id: hostname,
  hostname,
  manager: false,
  state: 'ready',
  availability: 'active',
}));

test('the page has no problems of its own: failing flows and missing tasks count when the doctor reports them', () => {
  const cluster = clusterOf([service('web'), service('db', { running: 0 })], { nodes });
  const note: Finding = { check: 'traffic', severity: 'note', subject: 'db is starting', remedy: '' };
  assert.deepEqual(problemsOf({ cluster, flows: [failingFlow('web', 'db')], findings: [note] }), []);
});

test('each finding keeps its severity, and only a failure claims connections', () => {
  const cluster = clusterOf([service('web'), service('db'), service('api')], { nodes });
  const between = failingFlow('web', 'db');
  const elsewhere = failingFlow('api', 'db', { clientNodes: ['node3'], serverNodes: ['node2'] });
  const findings: Finding[] = [
    { check: 'services', severity: 'warn', subject: 'db lacks replicas', remedy: '' },
    tunnel,
    {
      check: 'traffic',
      severity: 'fail',
      subject: 'connections from api to db fail',
      remedy: '',
      flow: { client: 'api', server: 'db' },
    },
  ];
  const problems = problemsOf({ cluster, flows: [between, elsewhere, flow('web', 'api')], findings });
  assert.deepEqual(
    problems.map(({ severity, title, flows }) => [severity, title, flows]),
    [
      ['fail', 'node1 → node2: UDP 4789 does not arrive', [between]],
      ['fail', 'connections from api to db fail', [elsewhere]],
      ['warn', 'db lacks replicas', []],
    ],
  );
});

test('names are found as whole words, and in names of tasks', () => {
  const names = ['web', 'web-api', 'db', 'node1'];
  assert.deepEqual(mentionedIn('web-api.3 listens only on 127.0.0.1:80', names), ['web-api']);
  assert.deepEqual(mentionedIn('node1: db looks up "web".', names), ['web', 'db', 'node1']);
  assert.deepEqual(mentionedIn('the website is down', names), []);
});

const rule: Finding = {
  kind: 'rule',
  check: 'host',
  severity: 'warn',
  subject: 'a rule drops packets',
  remedy: '',
  about: { services: ['db'] },
};
const symptom: Finding = {
  check: 'traffic',
  severity: 'fail',
  subject: 'web does not reach db',
  remedy: '',
  flow: { client: 'web', server: 'db' },
  symptomOf: rule.subject,
};

test('a cause takes over its symptoms, with their severity, services and connections', () => {
  const flows = [failingFlow('web', 'db')];
  const problems = problemsOf({ cluster: clusterOf([]), flows, findings: [symptom, rule] });
  assert.deepEqual(
    problems.map((each) => [each.title, each.severity, each.concerns, each.flows, each.symptoms[0]?.title]),
    [[rule.subject, 'fail', ['db', 'web'], flows, symptom.subject]],
  );
});

test('a symptom whose cause is missing stays in sight', () => {
  assert.equal(problemsOf({ cluster: clusterOf([]), flows: [], findings: [symptom] })[0]?.title, symptom.subject);
});

test('only a proved cause follows "because"', () => {
  const findings = [
    { ...rule, seen: 'it counts', cause: 'it counts; possible causes: a typo' },
    { ...rule, because: 'it is proved', cause: 'it is proved' },
  ];
  assert.deepEqual(
    problemsOf({ cluster: clusterOf([]), flows: [], findings }).map(({ seen, because }) => [seen, because]),
    [
      ['it counts', undefined],
      [undefined, 'it is proved'],
    ],
  );
});
