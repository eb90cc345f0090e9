import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLogger } from '../index.ts';
import { type Conversion, convert } from './convert.ts';
import { hostFormat, readFormat } from './format.ts';

const from = hostFormat - 1;
const backup = `migration-backups/format-${from}`;

for (const blocked of [`${backup}/b`, 'migration.json', 'a', 'b', 'format.json']) {
  test(`a conversion that ends while it writes ${blocked} takes effect once, and keeps the originals`, async (t) => {
    const dataRoot = mkdtempSync(join(tmpdir(), 'skein-convert-'));
    t.after(() => rmSync(dataRoot, { recursive: true }));
    const read = (name: string) => readFileSync(join(dataRoot, name), 'utf8');
    for (const name of ['a', 'b', 'c']) writeFileSync(join(dataRoot, name), name);
    const conversion: Conversion = {
      from,
      detect: () => existsSync(join(dataRoot, 'c')),
      plan: () => [{ path: 'c', content: null }, ...['a', 'b'].map((path) => ({ path, content: `${read(path)}+` }))],
    };
    const run = () => convert({ dataRoot, execRoot: dataRoot, logger: silentLogger() }, [conversion]);
    const inTheWay = join(dataRoot, `${blocked}.new`);
    mkdirSync(inTheWay, { recursive: true });
    await assert.rejects(run(), { code: 'EISDIR' });
    rmSync(inTheWay, { recursive: true });
    await run();
    await run();
    assert.deepEqual(['a', 'b'].map(read), ['a+', 'b+']);
    assert.ok(!existsSync(join(dataRoot, 'c')));
    for (const name of ['a', 'b', 'c']) assert.equal(read(`${backup}/${name}`), name);
    assert.equal(readFormat(dataRoot), hostFormat);
  });
}
