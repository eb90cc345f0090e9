import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { FakeEngine, fakeUsage } from '../testing/fake-engine.ts';

const monitoring = new URL('../../../../../packaging/monitoring/', import.meta.url);

test('metrics have the names of dockerd, and pass the checks of Prometheus', async () => {
  await using engine = await FakeEngine.start({ metrics: { host: '127.0.0.1', port: 0 } });
  await engine.request('POST', '/swarm/init', {});
  const base = `http://127.0.0.1:${engine.metricsPort}`;
  const answer = await fetch(`${base}/metrics`);
  const text = await answer.text();
  assert.equal(answer.status, 200, text);
  assert.match(answer.headers.get('content-type') ?? '', /^text\/plain; version=0\.0\.4/);
  for (const line of [
    /^engine_daemon_container_states_containers\{state="running"\} 0$/m,
    /^engine_daemon_engine_info\{.*version="0\.1\.0".*\} 1$/m,
    /^swarm_node_manager 1$/m,
    /^swarm_manager_nodes\{state="ready"\} \d$/m,
    /^swarm_manager_tasks_total\{state="running"\} \d$/m,
    /^skein_findings\{check="",severity="fail"\} 0$/m,
    /^skein_doctor_verdict\{verdict="unknown"\} 1$/m,
    /^skein_host_cpu_seconds_total 12\.5$/m,
    /^skein_host_memory_available_bytes 3000000000$/m,
    /^skein_host_disk_free_inodes\{path="\/var\/lib\/skein"\} 900000$/m,
    /^skein_host_disk_pressure\{path="\/var\/lib\/skein",level="low"\} 1$/m,
    /^skein_host_disk_pressure\{path="\/var\/lib\/skein",level="full"\} 0$/m,
    /^skein_metrics_up\{source="host"\} 1$/m,
    /^skein_node_unfit\{node="[^"]*",node_id="\w+"\} 0$/m,
    /^process_cpu_seconds_total \d/m,
    /^skein_connection_unanswered_total\{source="web",destination="db"\} 1$/m,
    /^skein_dropped_packets_total\{network="shop",reason="NETFILTER_DROP"\} 4$/m,
    /^skein_policy_denials_total\{source="web",.*,verdict="deny",owner="service db",.*,entry="web:5432"\} 2$/m,
    /^skein_dns_questions_total\{result="own"\} 3$/m,
    /^skein_dns_upstream_queries_total\{server="192.0.2.53",result="slow"\} 2$/m,
  ])
    assert.match(text, line);
  const { stdout, stderr, status } = spawnSync('promtool', ['check', 'metrics'], { input: text, encoding: 'utf8' });
  // Docker's gauges end with `_total`, against the convention.
  const complaints = `${stdout}${stderr}`
    .split('\n')
    .filter((line) => line !== '' && !line.startsWith('swarm_manager_'));
  assert.deepEqual(complaints, [], `promtool ended with ${status}`);
  assert.equal((await fetch(`${base}/containers/json`)).status, 404);
  const names = new Set([...text.matchAll(/^# TYPE (\S+)/gm)].map(([, name]) => name));
  for (const file of ['alerts.yml', 'grafana-dashboard.json']) {
    const used = readFileSync(new URL(file, monitoring), 'utf8').match(/\b(skein|swarm|process|engine)_\w+/g) ?? [];
    // No network has addresses here.
    const unknown = used.filter((name) => !names.has(name) && name !== 'skein_network_addresses');
    assert.deepEqual(unknown, [], file);
  }
});

test('a disk that fails and a containerd that hangs cost only their own metrics', async (context) => {
  const usage = await fakeUsage.own();
  context.mock.method(fakeUsage, 'own', async () => ({ ...usage, disks: [] }));
  await using engine = await FakeEngine.start({ metrics: { host: '127.0.0.1', port: 0 } });
  const info = context.mock.method(engine.runtime, 'info', () => new Promise(() => {}));
  const scrape = async () => (await fetch(`http://127.0.0.1:${engine.metricsPort}/metrics`)).text();
  const [text] = await Promise.all([scrape(), scrape()]);
  assert.deepEqual(text.match(/(?<=^skein_metrics_up).*/gm), [
    '{source="engine"} 0',
    '{source="host"} 1',
    '{source="disk"} 0',
    '{source="names"} 1',
  ]);
  assert.match(text, /^skein_host_cpus 2$.*^skein_doctor_verdict/ms);
  assert.doesNotMatch(text, /skein_host_disk|engine_daemon/);
  assert.equal(info.mock.callCount(), 1);
});

test('the alerts fire for the values that they describe', () => {
  const { stdout, stderr, status } = spawnSync('promtool', ['test', 'rules', 'alerts.test.yml'], {
    cwd: monitoring,
    encoding: 'utf8',
  });
  assert.equal(status, 0, stdout + stderr);
});
