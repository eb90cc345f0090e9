/** A server that keeps rows in /data, and asks for the secret `password`. */
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { writeStackImages } from '../../faults/real-stack/images.ts';
import type { MigratingSwarm } from '../../support/migration.ts';

/** Gives each host the server's image, and `base:1` for clients. */
export async function loadImages(swarm: MigratingSwarm): Promise<void> {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-migration-'));
  for (const archive of Object.values(await writeStackImages(directory.path)))
    for (const host of swarm.hosts) swarm.docker(host, `load -i ${archive}`);
}

const startPostgres = `chown nobody /data
if [ ! -e /data/PG_VERSION ]; then
  su -s /bin/sh nobody -c "PATH=$PATH; initdb -D /data -U shop --no-sync --no-locale -A password --pwfile /run/secrets/password"
  echo 'host all all all password' >>/data/pg_hba.conf
fi
exec su -s /bin/sh nobody -c "PATH=$PATH; exec postgres -D /data -h '*' -k /tmp"`;

/** The last words of `service create`. */
export const server = [...'--stop-signal SIGINT postgres:1 sh -ec'.split(' '), startPostgres];

/**
 * A script that adds the row `$0` unless it is there, and prints the number of rows. Without IPVS, dockerd has no virtual IPs,
 * so it connects to `tasks.database`.
 */
export const client = `PGPASSWORD=$(cat /run/secrets/password) PGCONNECT_TIMEOUT=5 psql -qAt -v ON_ERROR_STOP=1 -h tasks.database -U shop postgres \\
    -c 'create table if not exists moves (number int primary key)' \\
    -c "insert into moves values ($0) on conflict do nothing" -c 'select count(*) from moves'`;
