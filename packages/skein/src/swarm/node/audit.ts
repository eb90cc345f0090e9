import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Audit, Loss } from '../../base/state/index.ts';
import { auditIdentity, hasCertificate } from '../identity/index.ts';
import { isLocked, keysPath } from '../keys/index.ts';
import { auditReplication, killStrayEtcd } from '../replication/index.ts';
import {
  certificateDirectory,
  hasOrphanedFiles,
  leavingDirectory,
  managerDirectory,
  membershipPath,
  readMembership,
} from './state.ts';
import { readWireguardKey, wireguardKeyFile } from './wireguard-key.ts';

export interface SwarmAuditOptions {
  readonly directory: string;
  /**
   * Whether the host has tasks or overlay endpoints. If not, a missing membership or certificate may be the trace of a crash:
   * earlier releases did not record that they were joining or leaving. The node then reports it in its status.
   */
  readonly isInUse: boolean;
  /** Gets rid of the directory's files and of the tasks. */
  readonly giveUp: () => void;
}

/** Checks the files that a node needs to resume its membership. */
export function auditSwarm(audit: Audit, { directory, isInUse, giveUp }: SwarmAuditOptions): void {
  const loss: Loss = {
    remedy: "give up this node's membership and tasks (a swarm is lost with its only manager)",
    accept: async () => {
      await killStrayEtcd(managerDirectory(directory));
      giveUp();
    },
  };
  if (isInUse && hasOrphanedFiles(directory)) audit.require(membershipPath(directory), loss);
  if (!existsSync(membershipPath(directory))) return;
  const state = audit.attempt(() => readMembership(directory), loss);
  const certificates = certificateDirectory(directory);
  if (state?.role !== 'worker') audit.attempt(() => isLocked(directory), loss);
  if (existsSync(leavingDirectory(directory)) || !(isInUse || hasCertificate(certificates))) return;

  const { isSealed } = auditIdentity(audit, certificates, loss);
  if (isSealed) audit.require(keysPath(directory), loss);
  if (state?.usesWireguard) audit.require(join(directory, wireguardKeyFile), loss);
  audit.attempt(() => readWireguardKey(directory), loss);
  if (state?.role === 'manager') auditReplication(audit, managerDirectory(directory), loss);
}
