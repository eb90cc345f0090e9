import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLogger } from '../base/index.ts';
import { eventually } from '../base/testing.ts';
import { systemdNotifier } from './notify.ts';

test("only the report itself gets systemd's socket", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-notify-'));
  const { PATH } = process.env;
  t.after(() => {
    process.env.PATH = PATH;
    rmSync(directory, { recursive: true });
  });
  const [called, done] = [join(directory, 'called'), join(directory, 'done')];
  const script = `#!/bin/sh\necho "$NOTIFY_SOCKET $*" >${called}; : >${done}\n`;
  writeFileSync(join(directory, 'systemd-notify'), script, { mode: 0o755 });
  process.env.PATH = `${directory}:${PATH}`;
  process.env.NOTIFY_SOCKET = '/run/systemd/notify';
  const reportReady = systemdNotifier(silentLogger());
  assert.equal(process.env.NOTIFY_SOCKET, undefined, 'containerd would inherit it');
  reportReady();
  await eventually('the report', () => existsSync(done));
  assert.equal(readFileSync(called, 'utf8'), `/run/systemd/notify --ready --pid=${process.pid}\n`);
});
