/** Changes the settings of HTTPS, and asks for certificates. */

import { clone, create } from '@bufbuild/protobuf';
import { defaultProxyImage } from '../../../base/containers/proxy-image.ts';
import { didYouMean, SkeinError } from '../../../base/index.ts';
import { quoted, skeinLabels } from '../../../base/labels/index.ts';
import { hasFeature } from '../../../base/swarmkit/features.ts';
import { HttpsSettingsSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { type ContainerSpec, ServiceSpecSchema } from '../../../base/swarmkit/gen/specs_pb.js';
import type { WriteTransaction } from '../../store/index.ts';
import {
  allowedAt,
  changeRecord,
  checkSettings,
  findProxy,
  imageUpgradeOf,
  orderedNames,
  recordOf,
  settingsOf,
} from '../goals/https/index.ts';
import { replaceSpec } from '../goals/working-spec.ts';
import { isDown } from '../model/tasks.ts';
import { theCluster } from './cluster.ts';
import type { ControlOptions } from './options.ts';
import type { Control } from './types.ts';

export function httpsControl({
  store,
  now = Date.now,
}: ControlOptions): Pick<Control, 'configureHttps' | 'requestCertificate'> {
  return {
    configureHttps: (change, image) =>
      store.update((tx) => {
        checkSettings(change);
        const cluster = theCluster(tx);
        const stored = cluster.https ?? create(HttpsSettingsSchema);
        const https = {
          ...stored,
          authority: change.Authority ?? stored.authority,
          authorityRoot: change.AuthorityRoot ?? stored.authorityRoot,
          contact: change.Contact ?? stored.contact,
          ...(change.Image !== undefined && { image }),
        };
        tx.update('cluster', { ...cluster, https });
        if (change.Image === undefined) return;
        const named = settingsOf(tx).image;
        updateProxy(tx, { image: named.image, imagePin: named.imagePin, pullOptions: undefined });
      }),
    requestCertificate: (name) =>
      store.update((tx) => {
        const names = orderedNames(tx);
        if (!names.has(name))
          throw new SkeinError(
            'NotFound',
            `Skein orders no certificate for ${quoted(name)}${didYouMean(name, [...names])}: use a name in ${skeinLabels.https.key} that has no certificate of its own`,
          );
        const allowed = allowedAt(recordOf(tx, name), settingsOf(tx));
        if (allowed > now())
          throw new SkeinError(
            'FailedPrecondition',
            `another order for ${name} would exceed the authority's limits: try again after ${new Date(allowed).toISOString()}`,
          );
        changeRecord(tx, name, { isRequested: true });
      }),
  };
}

/** Gives the proxy this release's default image. That waits for the last node's upgrade, so that no daemon restarts meanwhile. */
export function upgradeProxyImage(tx: WriteTransaction): void {
  if (imageUpgradeOf(tx) !== 'due') return;
  const nodes = tx.list('node').filter((node) => !isDown(node) && hasFeature(node, 'https'));
  if (!nodes.every((node) => hasFeature(node, defaultProxyImage.tag))) return;
  const image = defaultProxyImage.pinned;
  const { https = create(HttpsSettingsSchema), ...cluster } = theCluster(tx);
  tx.update('cluster', { ...cluster, https: { ...https, triedImage: image } });
  updateProxy(tx, { image });
}

function updateProxy(tx: WriteTransaction, change: Partial<ContainerSpec>): void {
  const stored = findProxy(tx);
  const spec = stored?.spec && clone(ServiceSpecSchema, stored.spec);
  if (stored === undefined || spec?.task?.runtime.case !== 'container') return;
  Object.assign(spec.task.runtime.value, change);
  const service = { ...stored };
  replaceSpec(tx, service, spec, stored.meta?.version?.index ?? 0n, Date.now());
  tx.update('service', service);
}
