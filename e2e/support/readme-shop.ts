/** The README's stack for a lab without a certificate authority. vm/tutorial.long.ts deploys it as it is. */
import assert from 'node:assert/strict';
import { fileOf } from './guide.ts';

/** @returns the file, in which `web` has three replicas and port 80 instead of HTTPS. */
export function shopWithPort(): string {
  const file = fileOf('README.md#install-a-cluster', 'yaml');
  const https = /deploy:\n +labels: \{ skein\.https: .*/;
  assert.match(file, https);
  return file.replace(https, 'ports: ["80:80"]\n    deploy: { replicas: 3 }');
}
