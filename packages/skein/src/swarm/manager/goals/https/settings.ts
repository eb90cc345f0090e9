/** The swarm's settings for HTTPS. */
import { X509Certificate } from 'node:crypto';
import { create } from '@bufbuild/protobuf';
import { defaultProxyImage } from '../../../../base/containers/proxy-image.ts';
import type * as api from '../../../../base/engine-api/index.ts';
import { errorText, invalid } from '../../../../base/index.ts';
import { quoted } from '../../../../base/labels/index.ts';
import { type HttpsSettings, HttpsSettingsSchema } from '../../../../base/swarmkit/gen/objects_pb.js';
import { type ContainerSpec, ContainerSpecSchema } from '../../../../base/swarmkit/gen/specs_pb.js';
import type { ReadTransaction } from '../../../store/index.ts';

const letsEncrypt = 'https://acme-v02.api.letsencrypt.org/directory';

export type Settings = HttpsSettings & { readonly image: ContainerSpec };

/** @returns the settings, with the defaults for those that are not set. */
export function settingsOf(tx: ReadTransaction): Settings {
  const stored = tx.list('cluster')[0]?.https ?? create(HttpsSettingsSchema);
  const image = stored.image ?? create(ContainerSpecSchema, { image: defaultProxyImage.pinned });
  return { ...stored, authority: stored.authority || letsEncrypt, image };
}

/** @throws SkeinError InvalidArgument */
export function checkSettings({ Authority, AuthorityRoot, Contact }: Partial<api.HttpsSettings>): void {
  if (Authority && URL.parse(Authority)?.protocol !== 'https:')
    throw invalid(
      `invalid authority ${quoted(Authority)}: use the address of its ACME directory, such as ${letsEncrypt}`,
    );
  if (Contact && !/^[^\s@,:?]+@[^\s@,:?]+\.[^\s@,:?]+$/.test(Contact))
    throw invalid(`invalid contact ${quoted(Contact)}: use one email address`);
  if (!AuthorityRoot) return;
  if (AuthorityRoot.includes('PRIVATE KEY'))
    throw invalid("the authority's root has a private key: give only the certificate");
  try {
    new X509Certificate(AuthorityRoot);
  } catch (cause) {
    throw invalid(`the authority's root is not a certificate (${errorText(cause)}): give a PEM file`);
  }
}
