import assert from 'node:assert/strict';
import { test } from 'node:test';
import { needsBuildKit } from './build-syntax.ts';

test("BuildKit's syntax goes to BuildKit, and the rest keeps the classic builder", () => {
  const recent = [
    'RUN <<EOF',
    'copy --from=a \\\n --link a b',
    'RUN --mount=type=secret,id=a x',
    'COPY --chmod=+x a b',
  ];
  for (const steps of recent) assert.ok(needsBuildKit(`FROM a\n${steps}`), steps);
  const classic = [
    'RUN apt-get --yes update',
    'COPY --from=a --chown=1 --chmod=755 a b',
    '# COPY --link a b',
    'RUN --mount=type=cache,target=/c x',
  ];
  for (const steps of classic) assert.ok(!needsBuildKit(`FROM a\n${steps}`), steps);
});
