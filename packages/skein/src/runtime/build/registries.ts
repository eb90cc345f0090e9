/** Where buildah finds the images that a Dockerfile names: on this host first, then in their registries. */
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { RegistrySettings } from '../container/index.ts';
import type { ImageMirror, RegistryAuth } from '../container/types.ts';

const dockerHub = 'docker.io';
/** Registries on this machine, which have no certificate. */
const localRegistry = /(?<![\w.-])(?:localhost|127\.\d+\.\d+\.\d+)(?::\d+)?(?=\/)/g;

/** buildah would put the path of a mirror behind `/v2`, not in front of it. */
const hasNoPath = (url: string): boolean => /^(\/v2)?\/*$/.test(new URL(url).pathname);

interface Registries {
  /** Undefined to ask the registries only. */
  readonly mirror: ImageMirror | undefined;
  readonly credentials: Readonly<Record<string, RegistryAuth>>;
  readonly settings: RegistrySettings;
  /** The Dockerfile. */
  readonly dockerfile: string;
  /** Values of build arguments, which may name images as well. */
  readonly values: readonly string[];
}

/** Words that may be names of images on Docker Hub, such as `ubuntu` or `bitnami/redis`. */
const shortName = /(?<![\w./-])[a-z0-9][a-z0-9_-]*(?:\/[a-z0-9][a-z0-9._-]*)*(?![\w/-])/g;

/** Without this, distributions' lists of aliases would send names such as `fedora` to other registries than Docker does. */
function aliases(texts: readonly string[]): string {
  const names = new Set(texts.flatMap((text) => text.match(shortName) ?? []));
  const lines = [...names].map((name) => {
    const target = `${dockerHub}/${name.includes('/') ? name : `library/${name}`}`;
    return `${JSON.stringify(name)} = ${JSON.stringify(target)}`;
  });
  return ['[aliases]', ...lines, ''].join('\n');
}

/** Writes containers-registries.conf(5) and containers-auth.json(5) into a directory. @returns flags and variables for buildah. */
export async function writeRegistries(
  directory: string,
  { mirror, settings, credentials, dockerfile, values }: Registries,
): Promise<{ global: string[]; build: string[]; environment: Record<string, string> }> {
  const [configuration, authentication] = [join(directory, 'registries.conf'), join(directory, 'auth.json')];
  const domains = mirror?.domains ?? [];
  const insecure = new Set([...settings.insecure, ...(dockerfile.match(localRegistry) ?? [])]);
  const hosts = [...insecure].filter((host) => !host.includes('/'));
  const tables = [...new Set([dockerHub, ...domains, ...hosts])].map((domain) => {
    const isPlain = insecure.has(domain) || domain.match(/^(localhost|127\.)/) !== null;
    const table = (name: string, location: string, isInsecure: boolean): string =>
      `[[${name}]]\nlocation = ${JSON.stringify(location)}\ninsecure = ${isInsecure}`;
    const own = domains.indexOf(domain);
    return [
      table('registry', domain, isPlain),
      ...(mirror && own >= 0 ? [table('registry.mirror', `${mirror.address}/${own}`, true)] : []),
      ...(domain === dockerHub ? settings.mirrors.filter(hasNoPath) : []).map((url) =>
        table('registry.mirror', new URL(url).host, url.startsWith('http:')),
      ),
    ].join('\n');
  });
  const names = `unqualified-search-registries = ["${dockerHub}"]\nshort-name-mode = "disabled"`;
  await writeFile(configuration, `${[names, ...tables].join('\n\n')}\n`);
  const own: Record<string, RegistryAuth> = mirror
    ? { [mirror.address]: { username: mirror.username, password: mirror.password } }
    : {};
  const auths = Object.entries({ ...credentials, ...own }).map(([server, auth]) => [
    server.includes('index.docker.io') ? dockerHub : server.replace(/^https?:\/\//, '').replace(/\/.*$/, ''),
    {
      auth: Buffer.from(`${auth.username ?? ''}:${auth.password ?? ''}`).toString('base64'),
      ...(auth.identitytoken && { identitytoken: auth.identitytoken }),
    },
  ]);
  await writeFile(authentication, JSON.stringify({ auths: Object.fromEntries(auths) }), { mode: 0o600 });
  // buildah reads aliases of the user after those of the system.
  const home = join(directory, '.config/containers');
  await mkdir(join(home, 'registries.conf.d'), { recursive: true });
  await writeFile(join(home, 'registries.conf.d/skein.conf'), aliases([dockerfile, ...values]));
  // buildah knows Docker's directory, and looks here first.
  const [certificates] = settings.certificateDirectories;
  if (certificates !== undefined) await symlink(certificates, join(home, 'certs.d'));
  const { httpProxy, httpsProxy, noProxy } = settings;
  const environment = {
    HOME: directory,
    ...(httpProxy && { HTTP_PROXY: httpProxy }),
    ...(httpsProxy && { HTTPS_PROXY: httpsProxy }),
    ...(noProxy && { NO_PROXY: noProxy }),
  };
  return { global: ['--registries-conf', configuration], build: ['--authfile', authentication], environment };
}
