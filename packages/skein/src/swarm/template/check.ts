import { create } from '@bufbuild/protobuf';
import { objectIdLength, requirePrintable } from '../../base/index.ts';
import { TaskSchema } from '../../base/swarmkit/gen/objects_pb.js';
import type { ContainerSpec, ServiceSpec } from '../../base/swarmkit/gen/specs_pb.js';
import { NodeDescriptionSchema } from '../../base/swarmkit/gen/types_pb.js';
import { Template } from '../../base/template/index.ts';
import { TemplateBudget } from './budget.ts';
import { expandTemplate, payloadFunctions, type TemplateContext } from './expand.ts';

/** Longest host name (RFC 1035 label). */
const longestHostname = 63;

/**
 * Expands the templates of a service for an imaginary task.
 * @throws SkeinError InvalidArgument for a template that no task could expand.
 */
export function checkContainerTemplates(container: ContainerSpec, service: ServiceSpec): void {
  requirePrintable('hostname', [expandAll(container, imaginaryTask(service))]);
}

/** @throws SkeinError InvalidArgument if the templates of a task fail, or cost too much together. */
export function checkTaskTemplates(container: ContainerSpec, context: TemplateContext): void {
  expandAll(container, context);
}

/** @returns the hostname. */
function expandAll(container: ContainerSpec, context: TemplateContext): string {
  const budget = TemplateBudget.forSpec();
  for (const variable of container.env) expandTemplate('env', variable, context, budget);
  for (const { source, target } of container.mounts)
    for (const path of [source, target]) expandTemplate('mounts', path, context, budget);
  return expandTemplate('hostname', container.hostname, context, budget);
}

/** Values have their full length, so that templates can take parts of them. */
function imaginaryTask({ annotations, mode }: ServiceSpec): TemplateContext {
  const id = 'x'.repeat(objectIdLength);
  const isGlobal = mode.case === 'global' || mode.case === 'globalJob';
  return {
    task: create(TaskSchema, {
      id,
      serviceId: id,
      slot: isGlobal ? 0n : 1n,
      serviceAnnotations: { name: annotations?.name ?? '', labels: annotations?.labels ?? {} },
    }),
    node: {
      id,
      description: create(NodeDescriptionSchema, {
        hostname: 'x'.repeat(longestHostname),
        platform: { os: 'linux', architecture: 'x86_64' },
      }),
    },
  };
}

/** Checks the syntax of a templated secret or config. @throws TemplateError in Go's words. */
export function checkPayloadTemplate(data: Uint8Array): void {
  const nothing = () => undefined;
  const functions = payloadFunctions({ secret: nothing, config: nothing, env: nothing });
  new Template(Buffer.from(data).toString('utf8'), functions, 'expansion');
}
