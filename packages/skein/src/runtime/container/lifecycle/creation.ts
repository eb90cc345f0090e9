/** Creates and removes containers: checks the request, and handles record, files, snapshot and volumes. */
import { join } from 'node:path';
import { invalid } from '../../../base/index.ts';
import { nowText } from '../../../base/time/timestamps.ts';
import type { Context } from '../context.ts';
import { type ContainerDefaults, stockRuntime } from '../defaults.ts';
import { type ContainerMount, givenMounts } from '../mounts/requested.ts';
import { prepareVolumes, removeAnonymousVolumes } from '../mounts/volumes.ts';
import { containerCapabilities } from '../oci/capabilities.ts';
import { cdiNamesOf } from '../oci/cdi.ts';
import { deviceRule } from '../oci/devices.ts';
import { validateLimits } from '../oci/limits.ts';
import { mountPoint } from '../oci/mounts.ts';
import type { ResolvedConfig } from '../oci/process.ts';
import { securityOptions } from '../oci/security.ts';
import { deleteTask } from '../process/exit.ts';
import { checkLogConfig } from '../process/log-config.ts';
import { type ContainerRecord, initialState } from '../state.ts';
import type { ContainerCreate } from '../types.ts';
import { writeContainerFiles } from './given-files.ts';
import { findInit } from './init.ts';
import { discardContainer, effectiveMounts, prepareContainer, removeRunDirectory, writeEtcFiles } from './prepare.ts';
import { signalNumber } from './signals.ts';

/** Rejects what would fail at the start. @throws SkeinError InvalidArgument. */
export function validateCreate(
  spec: Pick<ContainerCreate, 'config' | 'hostConfig'>,
  { runtimes }: Pick<ContainerDefaults, 'runtimes'>,
): void {
  const { hostConfig } = spec;
  const { Runtime = stockRuntime } = hostConfig;
  if (Runtime !== stockRuntime && !(Runtime in runtimes)) throw invalid(`unknown or invalid runtime name: ${Runtime}`);
  if (hostConfig.Init && findInit() === undefined) {
    throw invalid(
      'no init binary on this host (docker-init or tini-static): install the package tini, or create the container without --init',
    );
  }
  givenMounts(hostConfig);
  validateLimits(hostConfig);
  if (spec.config.StopSignal) signalNumber(spec.config.StopSignal);
  checkLogConfig(hostConfig.LogConfig);
  securityOptions(hostConfig.SecurityOpt);
  containerCapabilities(hostConfig.CapAdd, hostConfig.CapDrop);
  for (const rule of hostConfig.DeviceCgroupRules ?? []) deviceRule(rule);
  cdiNamesOf(hostConfig);
}

/** Creates everything that a container needs. Cleans up after a failure. @returns its record, which is also on disk. */
export async function createContainer(
  context: Context,
  spec: ContainerCreate,
  config: ResolvedConfig,
  image: { readonly id: string; readonly topLayer: string },
  mounts: ContainerMount[],
): Promise<ContainerRecord> {
  const record = recordOf(context, spec, config, image.id, mounts);
  await context.store.save(record);
  try {
    record.mountPoints = mountPointsOf(context, await effectiveMounts(context, record));
    await writeEtcFiles(context.store.directoryOf(spec.id), {
      hostname: config.Hostname,
      hosts: spec.hosts,
      resolvConf: spec.resolvConf,
    });
    record.files = await writeContainerFiles(join(context.runDirectory, spec.id), spec.files ?? []);
    await prepareContainer(context, record, image.topLayer);
    await prepareVolumes(context, record);
    record.phase = 'ready';
    await context.store.save(record);
  } catch (error) {
    await releaseContainer(context, record);
    throw error;
  }
  return record;
}

function recordOf(
  context: Context,
  spec: ContainerCreate,
  config: ResolvedConfig,
  imageId: string,
  mounts: ContainerMount[],
): ContainerRecord {
  return {
    version: 1,
    phase: 'creating',
    id: spec.id,
    name: spec.name,
    created: nowText(),
    imageId,
    config,
    hostConfig: spec.hostConfig,
    mounts,
    mountPoints: mountPointsOf(context, mounts),
    anonymousVolumes: mounts.flatMap(({ anonymous, Source = '' }) => (anonymous ? [Source] : [])),
    networkNamespace: spec.networkNamespace,
    restartCount: 0,
    files: [],
    state: initialState(),
  };
}

function mountPointsOf(
  { volumeDirectory }: Context,
  mounts: readonly ContainerMount[],
): ContainerRecord['mountPoints'] {
  return mounts.filter(({ unlisted }) => !unlisted).map((mount) => mountPoint(mount, volumeDirectory));
}

/** Removes everything that belongs to a container, its record last. Safe to repeat. */
export async function releaseContainer(context: Context, record: ContainerRecord): Promise<void> {
  await deleteTask(context, record.id);
  await discardContainer(context, record.id);
  await removeRunDirectory(join(context.runDirectory, record.id));
  await removeAnonymousVolumes(context, record);
  await context.store.remove(record.id);
}
