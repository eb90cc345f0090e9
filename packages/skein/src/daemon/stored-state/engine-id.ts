/** The engine's ID is generated once. The ID of the default network is derived from it. */
import { randomUUID } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { predefinedId } from '../../api/index.ts';
import { writeDurablySync } from '../../base/state/index.ts';
import { defaultNetworkName } from '../../net/local/index.ts';
import type { AuditContext } from './context.ts';
import type { NetworkFindings } from './networks.ts';

const uuid = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/** @returns the stored ID, if it is usable. Its loss is damage only if the default network exists. */
export function auditEngineId(
  { audit, layout }: AuditContext,
  { ids, loss }: NetworkFindings['defaultNetwork'],
): string | undefined {
  const id = existsSync(layout.engineId) ? readFileSync(layout.engineId, 'utf8').trim() : undefined;
  // A crash of an earlier release could leave an empty file, which then served as the ID.
  if (id !== undefined && (uuid.test(id) || ids.includes(predefinedId({ host: { id } }, defaultNetworkName))))
    return id;
  if (ids.length > 0)
    audit.report(layout.engineId, id === undefined ? 'is missing' : 'is damaged (it is not a UUID)', loss);
  return undefined;
}

export function createEngineId({ layout, setAside, logger }: AuditContext): string {
  const id = randomUUID();
  setAside(layout.engineId);
  writeDurablySync(layout.engineId, `${id}\n`, 0o644);
  logger.info({ path: layout.engineId, id }, 'this engine has a new ID');
  return id;
}
