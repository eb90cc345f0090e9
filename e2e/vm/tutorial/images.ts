/** Stand-ins for the tutorial's images, from conda-forge's Traefik and Debian's PostgreSQL and Miniflux. */
import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { postgresPrograms, serverFiles } from '../../faults/real-stack/images.ts';
import { type Image, layerOf, programFiles, writeLayer } from '../../support/images.ts';
import { writeUbuntuRootfs } from '../../support/ubuntu.ts';
import type { Internet } from './internet.ts';

const miniflux = resolve(import.meta.dirname, '../../../node_modules/.cache/miniflux/usr/bin/miniflux');

const startPostgres = `data=/var/lib/postgresql/data
chown nobody $data
if [ ! -e $data/PG_VERSION ]; then
  echo "$POSTGRES_PASSWORD" >/tmp/password
  su -s /bin/sh nobody -c "PATH=$PATH; initdb -D $data -U postgres -E UTF8 --no-sync --no-locale --auth-local trust --auth-host password --pwfile /tmp/password"
  echo 'host all all all password' >>$data/pg_hba.conf
fi
exec su -s /bin/sh nobody -c "PATH=$PATH; exec postgres -D $data -h '*' -k /tmp"`;

/** @param traefik the program. Its image uses the ACME server of `internet` in place of Let's Encrypt. */
export async function writeTutorialImages(directory: string, traefik: string, internet: Internet): Promise<Image[]> {
  const at = (name: string): string => join(directory, name);
  await writeUbuntuRootfs(at('rootfs.tar'));
  const base = await layerOf(at('rootfs.tar'));
  writeFileSync(at('authority.crt'), await internet.authority());
  const proxy = await writeLayer(at('proxy.tar'), {
    '/usr/bin/traefik': traefik,
    // Traefik needs the loader of the C library, although ldd lists nothing.
    ...programFiles('/bin/true'),
    '/etc/ssl/certs/ca-certificates.crt': at('authority.crt'),
  });
  const programs = postgresPrograms();
  const database = await writeLayer(at('database.tar'), {
    ...serverFiles(programs),
    ...programFiles(join(programs, '../lib/hstore.so')),
    ...programFiles(join(programs, 'pg_dump')),
    ...programFiles(join(programs, 'pg_restore')),
  });
  const application = await writeLayer(at('application.tar'), programFiles(miniflux, '/usr/bin/miniflux'));
  const path = `PATH=${programs}:/usr/bin:/bin`;
  const acme = `--certificatesresolvers.letsencrypt.acme.caserver=${internet.acmeDirectory}`;
  return [
    { name: 'traefik:v3', layers: [base, proxy], config: { Env: [path], Entrypoint: ['traefik', acme] } },
    {
      name: 'postgres:17',
      layers: [base, database],
      config: { Env: [path, 'PGHOST=/tmp'], Cmd: ['sh', '-ec', startPostgres], StopSignal: 'SIGINT' },
    },
    ...['2.2.5', '2.2.6'].map((version) => ({
      name: `miniflux/miniflux:${version}`,
      layers: [base, application],
      config: { Env: [path, 'LISTEN_ADDR=0.0.0.0:8080'], Cmd: ['miniflux'], User: '65534', Labels: { version } },
    })),
  ];
}
