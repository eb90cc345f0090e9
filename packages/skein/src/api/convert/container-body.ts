/** The body of POST /containers/create. */
import * as z from 'zod';
import { goBool, goInt, goMap, goString, goStrings, goStruct } from '../schema.ts';
import { mount } from './container-mounts.ts';

const integer = goInt.default(0);
/** null means the image's value. So does [], except that it removes an entrypoint. */
const command = z
  .union([z.string().transform((word) => [word]), z.array(z.string())])
  .nullish()
  .transform((words) => words ?? null);
const strings = goStrings.nullish().transform((list) => list ?? []);
const map = goMap.nullish().transform((value) => value ?? {});
const set = z
  .record(z.string(), z.unknown())
  .nullish()
  .transform((keys) => Object.fromEntries(Object.keys(keys ?? {}).map((key) => [key, {}])));

export const healthcheck = goStruct({
  Test: strings,
  Interval: integer,
  Timeout: integer,
  StartPeriod: integer,
  StartInterval: integer,
  Retries: integer,
});

const deviceRate = goStruct({ Path: goString, Rate: integer });
const deviceList = <Item>(item: z.ZodType<Item>) =>
  z
    .array(item)
    .nullish()
    .transform((list) => list ?? []);
/** null means Docker's default, and [] means none. */
const optionalStrings = z.array(z.string()).optional();

const restartPolicy = goStruct({ Name: goString, MaximumRetryCount: integer });

const hostConfig = goStruct({
  Binds: strings,
  LogConfig: goStruct({ Type: goString, Config: map }),
  NetworkMode: goString,
  PortBindings: z
    .record(z.string(), z.array(goStruct({ HostIp: goString, HostPort: goString })).nullable())
    .nullish()
    .transform((ports) => ports ?? {}),
  RestartPolicy: restartPolicy,
  AutoRemove: goBool,
  VolumesFrom: strings,
  VolumeDriver: goString,
  CapAdd: strings,
  CapDrop: strings,
  CgroupnsMode: goString,
  Dns: strings,
  DnsOptions: strings,
  DnsSearch: strings,
  ExtraHosts: strings,
  GroupAdd: strings,
  IpcMode: goString,
  Links: strings,
  OomScoreAdj: integer,
  PidMode: goString,
  Privileged: goBool,
  PublishAllPorts: goBool,
  ReadonlyRootfs: goBool,
  SecurityOpt: strings,
  StorageOpt: map,
  Tmpfs: map,
  UTSMode: goString,
  UsernsMode: goString,
  ShmSize: integer,
  Sysctls: map,
  Runtime: goString,
  CpuShares: integer,
  Memory: integer,
  NanoCpus: integer,
  CpuPeriod: integer,
  CpuQuota: integer,
  CpusetCpus: goString,
  CpusetMems: goString,
  MemorySwappiness: goInt.nullish().transform((value) => (value === -1 ? undefined : (value ?? undefined))),
  OomKillDisable: z
    .boolean()
    .nullish()
    .transform((value) => value ?? false),
  CgroupParent: goString,
  BlkioWeight: integer,
  BlkioWeightDevice: deviceList(goStruct({ Path: goString, Weight: integer })),
  CpuRealtimePeriod: integer,
  CpuRealtimeRuntime: integer,
  BlkioDeviceReadBps: deviceList(deviceRate),
  BlkioDeviceWriteBps: deviceList(deviceRate),
  BlkioDeviceReadIOps: deviceList(deviceRate),
  BlkioDeviceWriteIOps: deviceList(deviceRate),
  MaskedPaths: optionalStrings,
  ReadonlyPaths: optionalStrings,
  ConsoleSize: z
    .array(goInt)
    .nullish()
    .transform((size) => size ?? [0, 0]),
  Annotations: map,
  DeviceCgroupRules: strings,
  Devices: z
    .array(goStruct({ PathOnHost: goString, PathInContainer: goString, CgroupPermissions: goString }))
    .nullish()
    .transform((devices) => devices ?? []),
  DeviceRequests: z
    .array(
      goStruct({
        Driver: goString,
        Count: integer,
        DeviceIDs: strings,
        Capabilities: z
          .array(strings)
          .nullish()
          .transform((sets) => sets ?? []),
      }),
    )
    .nullish(),
  MemoryReservation: integer,
  MemorySwap: integer,
  PidsLimit: z
    .number()
    .int()
    .nullish()
    .transform((limit) => Math.max(limit ?? 0, 0)),
  Ulimits: z
    .array(goStruct({ Name: goString, Soft: integer, Hard: integer }))
    .nullish()
    .transform((limits) => limits ?? []),
  Mounts: z
    .array(mount)
    .nullish()
    .transform((mounts) => mounts ?? []),
  Init: z.boolean().nullish(),
});

/** The members of Docker's EndpointSettings that a user may set. */
export const endpointSettings = goStruct({
  IPAMConfig: goStruct({ IPv4Address: goString, IPv6Address: goString }),
  Links: strings,
  Aliases: strings,
  MacAddress: goString,
  DriverOpts: map,
  GwPriority: integer,
});

export const containerCreateBody = goStruct({
  Hostname: goString,
  Domainname: goString,
  User: goString,
  AttachStdin: goBool,
  AttachStdout: goBool,
  AttachStderr: goBool,
  ExposedPorts: set,
  Tty: goBool,
  OpenStdin: goBool,
  StdinOnce: goBool,
  Env: strings,
  Cmd: command,
  Healthcheck: healthcheck.optional(),
  Image: goString,
  Volumes: set,
  WorkingDir: goString,
  Entrypoint: command,
  MacAddress: goString,
  NetworkDisabled: goBool,
  Shell: command,
  Labels: map,
  StopSignal: goString,
  StopTimeout: goInt.nullish(),
  HostConfig: hostConfig,
  NetworkingConfig: goStruct({
    EndpointsConfig: z
      .record(z.string(), endpointSettings.nullable())
      .nullish()
      .transform((networks) => networks ?? {}),
  }),
});

export type ContainerCreateBody = z.infer<typeof containerCreateBody>;
