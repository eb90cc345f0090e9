import { errorText, RpcError } from '../../../base/index.ts';
import type { ConfigSpec, SecretSpec } from '../../../base/swarmkit/gen/specs_pb.js';
import { checkPayloadTemplate } from '../../template/index.ts';

/** Differs from dockerd, which accepts any template. Its agents then reject the tasks. @throws RpcError InvalidArgument */
export function checkTemplate(kind: 'secret' | 'config', name: string, spec: SecretSpec | ConfigSpec): void {
  if (spec.templating?.name !== 'golang') return;
  try {
    checkPayloadTemplate(spec.data);
  } catch (error) {
    throw new RpcError('InvalidArgument', `the template of ${kind} ${name} is invalid: ${errorText(error)}`, {
      cause: error,
    });
  }
}
