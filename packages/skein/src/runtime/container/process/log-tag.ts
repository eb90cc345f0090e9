/** The log option `tag`: a Go template on the container's facts (moby daemon/logger/loginfo.go). */
import { hostname } from 'node:os';
import { SkeinError, shortId } from '../../../base/index.ts';
import {
  allFunctions,
  type FieldPolicy,
  type FunctionTable,
  GoTime,
  goFunctions,
  type Limits,
  structPolicy,
  Template,
  TemplateError,
} from '../../../base/template/index.ts';
import type { ContainerRecord } from '../state.ts';

type Tagged = Pick<ContainerRecord, 'id' | 'name' | 'imageId' | 'created'> & {
  readonly config: Pick<ContainerRecord['config'], 'Image' | 'Labels' | 'Env' | 'Entrypoint' | 'Cmd'>;
  readonly hostConfig: Pick<ContainerRecord['hostConfig'], 'LogConfig'>;
};

/** The daemon runs these templates, and adds the result to each line. */
const limits: Limits = { steps: 10_000, length: 16 * 1024 };
const functions: FunctionTable = {
  ...allFunctions,
  // Go gives an empty string for a missing label.
  index: (value, ...path) => goFunctions.index?.(value, ...path) ?? '',
};

/** @throws TemplateError. */
function expand(tag: string, { id, name, imageId, created, config, hostConfig }: Tagged): string {
  const [entrypoint = '', ...words] = [...(config.Entrypoint ?? []), ...(config.Cmd ?? [])];
  const facts = {
    ID: shortId(id),
    FullID: id,
    Name: name,
    ImageID: shortId(imageId),
    ImageFullID: imageId,
    ImageName: config.Image,
    DaemonName: 'docker',
    Hostname: hostname(),
    Command: [entrypoint, ...words].join(' '),
    Config: hostConfig.LogConfig.Config,
    ContainerID: id,
    ContainerName: `/${name}`,
    ContainerEntrypoint: entrypoint,
    ContainerArgs: words,
    ContainerImageID: imageId,
    ContainerImageName: config.Image,
    ContainerCreated: new GoTime(created),
    ContainerEnv: config.Env,
    ContainerLabels: config.Labels,
  };
  const policy: FieldPolicy = { ...structPolicy('*logger.Info'), isMap: (value) => value !== facts };
  return new Template(tag, functions, 'log-tag').run(facts, policy, limits);
}

const invalid = (cause: TemplateError): SkeinError =>
  new SkeinError('InvalidArgument', `invalid log opt tag: ${cause.message}`, { cause });

/** Checks a tag before there is a container. @throws SkeinError InvalidArgument for bad syntax and unknown fields. */
export function checkTag(tag: string): void {
  const config = { Image: '', Labels: {}, Env: [], Entrypoint: [], Cmd: [] };
  const hostConfig = { LogConfig: { Type: '', Config: {} } };
  try {
    expand(tag, { id: '', name: '', imageId: '', created: '', config, hostConfig });
  } catch (error) {
    if (!(error instanceof TemplateError)) throw error;
    // A call may only fail because these values are empty.
    if (!error.message.includes('error calling')) throw invalid(error);
  }
}

/** @throws SkeinError InvalidArgument if the container's tag cannot be expanded. */
export function requireTag(record: Tagged): void {
  try {
    expand(record.hostConfig.LogConfig.Config.tag ?? '', record);
  } catch (error) {
    throw error instanceof TemplateError ? invalid(error) : error;
  }
}

/** A rename may break the tag of a running container. Its log goes on, with the error as the tag. */
export function expandTag(tag: string, record: Tagged): string {
  try {
    return expand(tag, record);
  } catch (error) {
    if (!(error instanceof TemplateError)) throw error;
    return `${shortId(record.id)} (${error.message})`;
  }
}
