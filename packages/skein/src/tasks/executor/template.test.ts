import assert from 'node:assert/strict';
import { test } from 'node:test';
import { create } from '@bufbuild/protobuf';
import { ConfigSchema, SecretSchema, TaskSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { ContainerSpecSchema, ServiceSpecSchema } from '../../base/swarmkit/gen/specs_pb.js';
import {
  Mount_Type,
  NodeDescriptionSchema,
  PortConfig_Protocol,
  PortConfig_PublishMode,
  PortConfigSchema,
} from '../../base/swarmkit/gen/types_pb.js';
import {
  checkContainerTemplates,
  expandPayload,
  expandTemplate,
  type TemplateContext,
} from '../../swarm/template/index.ts';
import { containerConfig, hostConfig, taskFiles } from './container-spec.ts';
import { checkBindSources } from './task-mounts.ts';

const context: TemplateContext = {
  task: create(TaskSchema, {
    id: 'task1',
    slot: 3n,
    serviceId: 'service1',
    serviceAnnotations: { name: 'web', labels: { tier: 'front' } },
  }),
  node: {
    id: 'node1',
    description: create(NodeDescriptionSchema, {
      hostname: 'host1',
      platform: { os: 'linux', architecture: 'x86_64' },
    }),
  },
};

test('templates are expanded with the values of service, node and task, and errors say what is wrong', () => {
  const text = '{{.Service.Name}}/{{ .Task.Slot }}/{{.Node.Hostname}}/{{.Service.Labels.tier}}/{{.Task.Name}}';
  const expanded = (template: string) => expandTemplate('env', template, context);
  assert.equal(expanded(text), 'web/3/host1/front/web.3.task1');
  assert.equal(expanded('{{if eq .Task.Slot "3"}}third{{else}}other{{end}}'), 'third');
  assert.equal(expanded('{{range $i, $x := .Service.Labels}}{{$i}}={{$x}}{{end}}'), 'tier=front');
  assert.equal(expanded('{{join "-" .Service.Name .Task.Slot}}{{index .Service.Labels "none"}}'), 'web-3');
  assert.throws(() => expanded('{{.Task.Secret}}'), {
    message:
      'expanding env failed: template: expansion:1:7: executing "expansion" at <.Task.Secret>: can\'t evaluate field Secret in type template.Context',
  });
  assert.throws(() => expanded('{{.Service.Labels.none}}'), /map has no entry for key "none"/);
  assert.throws(() => expanded('{{range 9999}}{{range 9999}}x{{end}}{{end}}'), /too many steps/);
  assert.throws(() => expanded('{{$x := "xx"}}{{range 99}}{{$x = print $x $x}}{{end}}'), /longer than 1048576/);
});

test('the templates of a service have limits together, on the manager and on the node', () => {
  const cases = [
    ['{{$x := "xx"}}{{range 18}}{{$x = print $x $x}}{{end}}{{$x}}', /together produce more than 2097152 characters/],
    ['{{$x := "xx"}}{{range 18}}{{$x = print $x $x}}{{end}}', /together compute more than 67108864 characters/],
    ['{{range 9000}}x{{end}}', /together take more than 200000 steps/],
  ] as const;
  for (const [template, message] of cases) {
    const spec = (count: number) =>
      create(ContainerSpecSchema, { env: Array.from({ length: count }, (_, index) => `V${index}=${template}`) });
    assert.equal(containerConfig(spec(2), 'id', context).Env?.length, 2);
    assert.throws(() => containerConfig(spec(300), 'id', context), { code: 'InvalidArgument', message });
    assert.throws(() => checkContainerTemplates(spec(300), create(ServiceSpecSchema)), { message });
  }
  const config = create(ConfigSchema, {
    spec: { data: Buffer.from(`{{""}}${'x'.repeat(1_000_000)}`), templating: { name: 'golang' } },
  });
  const configs = Array.from({ length: 300 }, (_, index) => ({
    target: { case: 'file', value: { name: `c${index}`, uid: '0', gid: '0' } } as const,
  }));
  const dependencies = { config: () => config, secret: () => undefined };
  assert.throws(
    () => taskFiles(create(ContainerSpecSchema, { configs }), dependencies, context),
    /together produce more than 33554432 characters/,
  );
});

test('templates can insert secrets, configs and environment variables, which are not expanded again', () => {
  const getters = {
    secret: (target: string) => (target === 'key' ? '{{.Task.ID}}' : undefined),
    config: () => undefined,
    env: (name: string) => (name === 'MODE' ? 'fast' : undefined),
  };
  const text = 'k={{secret "key"}} m={{ env "MODE" }} n={{env "NONE"}} s={{.Service.Name}}';
  assert.equal(expandPayload(text, context, getters), 'k={{.Task.ID}} m=fast n= s=web');
  assert.throws(() => expandPayload('{{config "x"}}', context, getters), /config target x not found/);
});

test('only secrets and configs with template driver golang are expanded', () => {
  const config = (name: string, templated: boolean) =>
    create(ConfigSchema, {
      id: name,
      spec: {
        data: Buffer.from('{{secret "pw"}}@{{.Service.Name}}'),
        ...(templated && { templating: { name: 'golang' } }),
      },
    });
  const configs = new Map([config('plain', false), config('made', true)].map((each) => [each.id, each]));
  const spec = create(ContainerSpecSchema, {
    secrets: [{ secretId: 's', secretName: 'pw', file: { name: 'pw', mode: 0o400 } }],
    configs: ['plain', 'made'].map((name) => ({
      configId: name,
      configName: name,
      target: { case: 'file' as const, value: { name: `/etc/${name}`, mode: 0o444 } },
    })),
  });
  const secret = create(SecretSchema, { id: 's', spec: { data: Buffer.from('hunter2') } });
  const dependencies = { secret: () => secret, config: (id: string) => configs.get(id) };
  const files = taskFiles(spec, dependencies, context);
  assert.deepEqual(
    files.map((file) => [file.path, 'contents' in file && Buffer.from(file.contents).toString()]),
    [
      ['/run/secrets/pw', 'hunter2'],
      ['/etc/plain', '{{secret "pw"}}@{{.Service.Name}}'],
      ['/etc/made', 'hunter2@web'],
    ],
  );
});

test('a bind mount without its source is rejected, and the options of a volume are kept', async () => {
  const bind = create(ContainerSpecSchema, {
    mounts: [{ type: Mount_Type.BIND, source: '/no/{{.Task.Slot}}', target: '/x' }],
  });
  await assert.rejects(checkBindSources(bind, context), {
    message: 'invalid bind mount source, source path not found: /no/3',
  });
  const volume = create(ContainerSpecSchema, {
    mounts: [
      {
        type: Mount_Type.VOLUME,
        source: 'v',
        target: '/x',
        volumeOptions: { noCopy: true, labels: { a: 'b' }, driverConfig: { options: { type: 'nfs' } } },
      },
    ],
  });
  assert.deepEqual(hostConfig(volume, context).Mounts[0]?.VolumeOptions, {
    NoCopy: true,
    Labels: { a: 'b' },
    DriverConfig: { Name: '', Options: { type: 'nfs' } },
  });
});

test('a tmpfs that dockerd 27 or later has stored without options has none', () => {
  const spec = create(ContainerSpecSchema, {
    mounts: [{ type: Mount_Type.TMPFS, target: '/x', tmpfsOptions: { mode: 0o700, options: 'null' } }],
  });
  assert.deepEqual(hostConfig(spec, context).Mounts[0]?.TmpfsOptions, { SizeBytes: 0, Mode: 0o700 });
});

test('a tmpfs without a mode has mode 1777, as in Docker', () => {
  const spec = create(ContainerSpecSchema, {
    mounts: [{ type: Mount_Type.TMPFS, target: '/x', tmpfsOptions: { sizeBytes: 1024n } }],
  });
  assert.deepEqual(hostConfig(spec, context).Mounts[0]?.TmpfsOptions, { SizeBytes: 1024, Mode: 0o1777 });
});

test('Config and HostConfig contain ports of mode host, as in dockerd', () => {
  const ports = [
    { targetPort: 80, publishedPort: 9090, publishMode: PortConfig_PublishMode.HOST },
    { targetPort: 53, protocol: PortConfig_Protocol.UDP, publishMode: PortConfig_PublishMode.HOST },
    { targetPort: 81, publishedPort: 8081, publishMode: PortConfig_PublishMode.INGRESS },
  ];
  const task = create(TaskSchema, {
    endpoint: { ports: ports.map((port) => create(PortConfigSchema, port)) },
  });
  const spec = create(ContainerSpecSchema);
  assert.deepEqual(containerConfig(spec, 'c'.repeat(64), { ...context, task }).ExposedPorts, {
    '80/tcp': {},
    '53/udp': {},
  });
  assert.deepEqual(hostConfig(spec, { ...context, task }).PortBindings, {
    '80/tcp': [{ HostIp: '', HostPort: '9090' }],
    '53/udp': [{ HostIp: '', HostPort: '' }],
  });
  assert.equal(hostConfig(spec, context).PortBindings, undefined);
});

test("a task's DNS settings and hosts are in HostConfig, as dockerd puts them there", () => {
  const hosts = ['10.0.0.1 one two', 'host-gateway host.docker.internal'];
  const dnsConfig = { nameservers: ['9.9.9.9'], search: ['example.org'] };
  const { Dns, DnsSearch, DnsOptions, ExtraHosts } = hostConfig(
    create(ContainerSpecSchema, { hosts, dnsConfig }),
    context,
  );
  assert.deepEqual([Dns, DnsSearch, DnsOptions], [['9.9.9.9'], ['example.org'], undefined]);
  assert.deepEqual(ExtraHosts, ['one:10.0.0.1', 'two:10.0.0.1', 'host.docker.internal:host-gateway']);
});

test("a stored template cannot break a task's hostname into lines", () => {
  const spec = create(ContainerSpecSchema, { hostname: '{{println .Service.Name}}bank' });
  assert.equal(containerConfig(spec, 'id', context).Hostname, 'web\\nbank');
});

test('a task has the default swap if none is given, no swap for 0, and unlimited swap for -1', () => {
  const limitsFor = (value: bigint | undefined) => {
    const resources = { limits: { memoryBytes: 100n }, swapBytes: value, memorySwappiness: value };
    const task = create(TaskSchema, { spec: { resources } });
    const { MemorySwap, MemorySwappiness } = hostConfig(create(ContainerSpecSchema), { ...context, task });
    return [MemorySwap, MemorySwappiness];
  };
  assert.deepEqual(limitsFor(undefined), [undefined, undefined]);
  assert.deepEqual(limitsFor(0n), [100, 0]);
  assert.deepEqual(limitsFor(-1n), [-1, -1]);
});
