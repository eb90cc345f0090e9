import { errorText, invalid } from '../../base/index.ts';
import type { Task } from '../../base/swarmkit/gen/objects_pb.js';
import type { NodeDescription } from '../../base/swarmkit/gen/types_pb.js';
import {
  type FieldPolicy,
  type FunctionTable,
  formatValue,
  goFunctions,
  mapPolicy,
  structPolicy,
  Template,
  type Value,
} from '../../base/template/index.ts';
import { TemplateBudget } from './budget.ts';
import { taskNameOf } from './task-name.ts';

/** The values that templates can refer to (swarmkit template/context.go). */
export interface TemplateContext {
  readonly task: Task;
  readonly node: { readonly id: string; readonly description: NodeDescription | undefined };
}

/** The parts of a service that may contain templates, as swarmkit's errors name them. */
type Part = 'env' | 'hostname' | 'mounts';

const functions: FunctionTable = {
  ...goFunctions,
  // The only map is that of labels, where a missing key is an empty string.
  index: (value, ...path) => goFunctions.index?.(value, ...path) ?? '',
  join: (separator, ...texts) => texts.map(formatValue).join(formatValue(separator)),
};

/**
 * Expands a template in the spec of a service: `{{.Service.Name}}`, `{{if eq .Task.Slot "1"}}…{{end}}`.
 * @throws SkeinError InvalidArgument with Go's error.
 */
export function expandTemplate(
  part: Part,
  text: string,
  context: TemplateContext,
  budget = TemplateBudget.forSpec(),
): string {
  try {
    return expand(text, functions, context, budget);
  } catch (error) {
    throw invalid(`expanding ${part} failed: ${errorText(error)}`, error);
  }
}

/** Functions of templated secrets and configs. They return undefined for unknown names. */
export interface PayloadGetters {
  readonly secret: (target: string) => string | undefined;
  readonly config: (target: string) => string | undefined;
  readonly env: (name: string) => string | undefined;
}

/**
 * Expands a secret or config of template driver `golang`, which can also insert `{{secret "target"}}`,
 * `{{config "target"}}` and `{{env "NAME"}}` (swarmkit template/context.go: PayloadContext). Inserted text is not expanded
 * again.
 * @throws Error if the task has no such secret or config.
 */
export function expandPayload(
  text: string,
  context: TemplateContext,
  getters: PayloadGetters,
  budget = TemplateBudget.forFiles(),
): string {
  return expand(text, payloadFunctions(getters), context, budget);
}

export function payloadFunctions(getters: PayloadGetters): FunctionTable {
  const target = (kind: 'secret' | 'config') => (name: Value) => {
    const value = getters[kind](formatValue(name));
    if (value === undefined) throw new Error(`${kind} target ${formatValue(name)} not found`);
    return value;
  };
  return {
    ...functions,
    secret: target('secret'),
    config: target('config'),
    env: (name) => getters.env(formatValue(name)) ?? '',
  };
}

function expand(text: string, known: FunctionTable, context: TemplateContext, budget: TemplateBudget): string {
  if (!text.includes('{{')) return text;
  const labels = context.task.serviceAnnotations?.labels ?? {};
  const policy: FieldPolicy = {
    missing: (field, of) => (of === labels ? mapPolicy : structPolicy('template.Context')).missing(field, of),
  };
  return budget.output(new Template(text, known, 'expansion').run(valuesOf(context, labels), policy, budget.limits));
}

function valuesOf({ task, node }: TemplateContext, labels: Readonly<Record<string, string>>): Value {
  const { hostname = '', platform } = node.description ?? {};
  return {
    Service: { ID: task.serviceId, Name: task.serviceAnnotations?.name ?? '', Labels: labels },
    Node: {
      ID: node.id,
      Hostname: hostname,
      Platform: { Architecture: platform?.architecture ?? '', OS: platform?.os ?? '' },
    },
    Task: { ID: task.id, Name: taskNameOf(task), Slot: task.slot > 0n ? String(task.slot) : node.id },
  };
}
