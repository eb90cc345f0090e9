/** Servers that keep rows in /data, and ask for the secret `password`. */
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { writeStackImages } from '../../faults/real-stack/images.ts';
import { layerOf, writeImages } from '../../support/images.ts';
import type { MigratingSwarm } from '../../support/migration.ts';
import { writeUbuntuRootfs } from '../../support/ubuntu.ts';

export interface Database {
  /** Gives each host the server's image, and `base:1` for clients. */
  loadImages(swarm: MigratingSwarm): Promise<void>;
  /** The last words of `service create`. */
  readonly server: readonly string[];
  /**
   * A script that adds the row `$0` unless it is there, and prints the number of rows. Without IPVS, dockerd has no virtual IPs,
   * so it connects to `tasks.database`.
   */
  readonly client: string;
}

/** @param write puts archives into a directory, and returns their paths. */
const loading =
  (write: (directory: string) => Promise<string[]>) =>
  async (swarm: MigratingSwarm): Promise<void> => {
    using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-migration-'));
    for (const archive of await write(directory.path))
      for (const host of swarm.hosts) swarm.docker(host, `load -i ${archive}`);
  };

const startPostgres = `chown nobody /data
if [ ! -e /data/PG_VERSION ]; then
  su -s /bin/sh nobody -c "PATH=$PATH; initdb -D /data -U shop --no-sync --no-locale -A password --pwfile /run/secrets/password"
  echo 'host all all all password' >>/data/pg_hba.conf
fi
exec su -s /bin/sh nobody -c "PATH=$PATH; exec postgres -D /data -h '*' -k /tmp"`;

export const postgres: Database = {
  loadImages: loading(async (directory) => Object.values(await writeStackImages(directory))),
  server: [...'--stop-signal SIGINT postgres:1 sh -ec'.split(' '), startPostgres],
  client: `PGPASSWORD=$(cat /run/secrets/password) PGCONNECT_TIMEOUT=5 psql -qAt -v ON_ERROR_STOP=1 -h tasks.database -U shop postgres \\
    -c 'create table if not exists moves (number int primary key)' \\
    -c "insert into moves values ($0) on conflict do nothing" -c 'select count(*) from moves'`,
};

const answer = `read row password
[ "$password" = "$(cat /run/secrets/password)" ]
echo $row >>/data/rows
sort -u /data/rows | wc -l`;

/** Its images are small, so a move takes little time to copy them. */
export const textFile: Database = {
  loadImages: loading(async (directory) => {
    const [rootfs, archive] = [join(directory, 'rootfs.tar'), join(directory, 'images.tar')];
    await writeUbuntuRootfs(rootfs);
    const layers = [await layerOf(rootfs)];
    const images = ['base:1', 'rows:1'].map((name) => ({
      name,
      layers,
      config: { Env: ['PATH=/bin', `IMAGE=${name}`] },
    }));
    await writeImages(archive, images);
    return [archive];
  }),
  server: [...'--stop-signal SIGKILL rows:1 nc -ll -p 5432 -e sh -ec'.split(' '), answer],
  client: 'echo $0 $(cat /run/secrets/password) | timeout 5 nc tasks.database 5432 | grep .',
};
