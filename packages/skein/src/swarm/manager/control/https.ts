/** Changes the settings of HTTPS, and asks for certificates. */
import { clone, create } from '@bufbuild/protobuf';
import { didYouMean, SkeinError } from '../../../base/index.ts';
import { quoted, skeinLabels } from '../../../base/labels/index.ts';
import { HttpsSettingsSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { ServiceSpecSchema } from '../../../base/swarmkit/gen/specs_pb.js';
import type { WriteTransaction } from '../../store/index.ts';
import {
  allowedAt,
  changeRecord,
  checkSettings,
  findProxy,
  orderedNames,
  recordOf,
  settingsOf,
} from '../https/index.ts';
import type { Control } from '../types.ts';
import { theCluster } from './cluster.ts';
import type { ControlOptions } from './options.ts';
import { replaceSpec } from './services.ts';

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
        if (change.Image !== undefined) updateProxyImage(tx);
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

function updateProxyImage(tx: WriteTransaction): void {
  const stored = findProxy(tx);
  const spec = stored?.spec && clone(ServiceSpecSchema, stored.spec);
  if (stored === undefined || spec?.task?.runtime.case !== 'container') return;
  const { image, imagePin } = settingsOf(tx).image;
  Object.assign(spec.task.runtime.value, { image, imagePin, pullOptions: undefined });
  const service = { ...stored };
  replaceSpec(tx, service, spec, stored.meta?.version?.index ?? 0n);
  tx.update('service', service);
}
