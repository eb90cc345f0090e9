/** Stand-ins for the tutorial's images, from conda-forge's Caddy and Debian's nginx, PostgreSQL and Miniflux. */
import { join, resolve } from 'node:path';
import { postgresPrograms, serverFiles } from '../../faults/real-stack/images.ts';
import { writeProxyImage } from '../../support/https/internet.ts';
import { type Image, layerOf, programFiles, writeLayer } from '../../support/images.ts';
import { writeUbuntuRootfs } from '../../support/ubuntu.ts';

const miniflux = resolve(import.meta.dirname, '../../../node_modules/.cache/miniflux/usr/bin/miniflux');

const startPostgres = `data=/var/lib/postgresql/data
chown nobody $data
if [ ! -e $data/PG_VERSION ]; then
  echo "$POSTGRES_PASSWORD" >/tmp/password
  su -s /bin/sh nobody -c "PATH=$PATH; initdb -D $data -U postgres -E UTF8 --no-sync --no-locale --auth-local trust --auth-host password --pwfile /tmp/password"
  echo 'host all all all password' >>$data/pg_hba.conf
fi
exec su -s /bin/sh nobody -c "PATH=$PATH; exec postgres -D $data -h '*' -k /tmp"`;

const startNginx = `echo 'user root; events {} http { access_log off; server { listen 80; return 200 www; } }' >/tmp/nginx.conf
mkdir -p /var/lib/nginx
exec nginx -c /tmp/nginx.conf -e stderr -g 'daemon off; pid /tmp/pid; error_log stderr;'`;

export async function writeTutorialImages(directory: string): Promise<Image[]> {
  const at = (name: string): string => join(directory, name);
  await writeUbuntuRootfs(at('rootfs.tar'));
  const base = await layerOf(at('rootfs.tar'));
  const nginx = await writeLayer(at('nginx.tar'), programFiles('/usr/sbin/nginx', '/usr/bin/nginx'));
  const programs = postgresPrograms();
  const database = await writeLayer(at('database.tar'), {
    ...serverFiles(programs),
    ...programFiles(join(programs, '../lib/hstore.so')),
    ...programFiles(join(programs, 'pg_dump')),
    ...programFiles(join(programs, 'pg_restore')),
  });
  const application = await writeLayer(at('application.tar'), programFiles(miniflux, '/usr/bin/miniflux'));
  const path = `PATH=${programs}:/usr/bin:/bin`;
  return [
    await writeProxyImage(directory),
    ...['nginx:1', 'nginx:latest', 'redis:latest'].map((name) => ({
      name,
      layers: [base, nginx],
      config: { Env: [path], Cmd: ['sh', '-ec', startNginx] },
    })),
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
