/** The package's purge script runs without Skein's program, on a copy of this machine's files. It must not delete the user's. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { resolve } from 'node:path';
import { test } from 'node:test';

const script = `
mount -t tmpfs tmpfs /mnt; mkdir /mnt/upper /mnt/work /mnt/root
mount -t overlay -o lowerdir=/,upperdir=/mnt/upper,workdir=/mnt/work overlay /mnt/root
cp packaging/debian/postrm /mnt/root/postrm; cd /mnt/root
mount -t proc proc proc; mount --bind /dev dev; mount -t tmpfs tmpfs run; mount -t tmpfs tmpfs var/lib
exec chroot . sh -c '
  cd /var/lib; mkdir -p skein/volumes/db/_data database; ln -s missing skein/program; echo precious >database/table
  mkdir skein-migration; touch skein-migration/journal.json
  sh /postrm purge 2>/dev/null || echo "migrating: $(ls skein)"
  rm -r skein-migration
  mount --bind database skein/volumes/db/_data
  sh -c "sleep 1000; true" /run/skein/containerd.sock & shim=$!
  until grep -qzx "/run/skein/containerd[.]sock" /proc/$shim/cmdline; do sleep 0.1; done
  sh /postrm purge 2>/dev/null || echo "refused: $(ls)"
  kill $shim; wait $shim 2>/dev/null || true
  sh /postrm purge 2>/dev/null; ls; cat database/table'`;

test('a purge keeps the directory of a volume, the files of containers that still run, and those of a migration', () => {
  const words = ['--mount', '--pid', '--fork', '--kill-child', '--propagation', 'private', 'sh', '-ec', script];
  const output = execFileSync('unshare', words, {
    cwd: resolve(import.meta.dirname, '../..'),
    encoding: 'utf8',
    timeout: 120_000,
    killSignal: 'SIGKILL',
  });
  assert.equal(output, 'migrating: program\nvolumes\nrefused: database\nskein\ndatabase\nprecious\n');
});
