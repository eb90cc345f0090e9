/**
 * template: Go templates in services, secrets and configs, such as `{{.Task.Slot}}`. The manager refuses those that cannot
 * work, and the nodes expand them for each task.
 */
export { TemplateBudget } from './budget.ts';
export { checkContainerTemplates, checkPayloadTemplate, checkTaskTemplates } from './check.ts';
export { expandPayload, expandTemplate, type PayloadGetters, type TemplateContext } from './expand.ts';
export { taskNameOf } from './task-name.ts';
