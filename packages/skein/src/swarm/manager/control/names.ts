import { rpcInvalid } from '../../../base/index.ts';
import type { Annotations } from '../../../base/swarmkit/gen/types_pb.js';

/** Names of services and networks are DNS labels (swarmkit manager/controlapi/common.go). */
const dnsName = /^[a-zA-Z0-9](?:[\w-]*[a-zA-Z0-9])?$/;
export const maxDnsName = 63;
/** Names of secrets and configs. */
const fileName = /^[a-zA-Z0-9](?:[\w.-]*[a-zA-Z0-9])?$/;
const maxFileName = 64;

export const isDnsName = (name: string): boolean => name.length <= maxDnsName && dnsName.test(name);

/** @returns the name of a service or network. @throws RpcError InvalidArgument */
export function checkName(annotations: Annotations | undefined): string {
  const name = annotations?.name ?? '';
  if (name === '') throw rpcInvalid('meta: name must be provided');
  if (!dnsName.test(name)) throw rpcInvalid('name must be valid as a DNS name component');
  if (name.length > maxDnsName) throw rpcInvalid('name must be 63 characters or fewer');
  return name;
}

/** @returns the name of a secret or config. @throws RpcError InvalidArgument */
export function checkFileName(annotations: Annotations | undefined): string {
  const name = annotations?.name ?? '';
  if (name === '') throw rpcInvalid('name must be provided');
  if (name.length > maxFileName || !fileName.test(name))
    throw rpcInvalid(
      'invalid name, only 64 [a-zA-Z0-9-_.] characters allowed, and the start and end character must be [a-zA-Z0-9]',
    );
  return name;
}
