import { X509Certificate } from 'node:crypto';
import type { Node } from '../../../../base/swarmkit/gen/objects_pb.js';

/** @returns the dates of the last certificate that a leader signed for the node; undefined without a readable one. */
export function issuedDates({ certificate }: Node): { notBefore: number; notAfter: number } | undefined {
  try {
    const { validFromDate, validToDate } = new X509Certificate(certificate?.certificate ?? '');
    return { notBefore: validFromDate.getTime(), notAfter: validToDate.getTime() };
  } catch {
    return undefined;
  }
}
