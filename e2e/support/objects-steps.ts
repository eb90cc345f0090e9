/** Runs steps of migration/objects on a lab host: `objects-steps.ts DATA STEP…`. Prints progress and warnings. */
import { join } from 'node:path';
import * as objects from '../../packages/skein/src/from-docker/objects/index.ts';

const [data = '', ...names] = process.argv.slice(2);
/** The process kills itself when it reports this text. */
const killAt = process.env.KILL_AT;
const move: objects.Move = {
  dockerd: new objects.Engine('/run/docker.sock', 'dockerd'),
  skeind: new objects.Engine('/run/skein.sock', 'skeind'),
  dockerRoot: join(data, 'docker'),
  skeinRoot: data,
  directory: join(data, 'objects'),
  progress(text) {
    console.log(text);
    if (killAt && text.includes(killAt)) process.kill(process.pid, 'SIGKILL');
  },
  warn: (text) => console.log(`warning: ${text}`),
};

async function check(): Promise<void> {
  const inventory = objects.inventoryShape.parse(JSON.parse(JSON.stringify(await objects.readInventory(move.dockerd))));
  const changed = inventory.containers.filter(({ hasChangedFiles }) => hasChangedFiles).map(({ Name }) => Name);
  const [findings, bytes] = [await objects.checkInventory(inventory), await objects.spaceNeeded(inventory, data)];
  console.log(JSON.stringify({ findings, bytes, changed, ...objects.bridgeSettings(inventory) }));
}

/** The last step of the way back. */
async function restartContainers(move: objects.Move): Promise<void> {
  await objects.restartContainers(move);
  await objects.closeRecord(move);
}

const { copyImages, stopContainers, moveVolumes, createObjects, startContainers } = objects;
const { leaveSkein, returnVolumes, restoreObjects, restoreDigests } = objects;
const steps: Record<string, (move: objects.Move) => Promise<void> | void> = {
  ...{ check, copyImages, stopContainers, moveVolumes, createObjects, startContainers },
  ...{ leaveSkein, returnVolumes, restoreObjects, restoreDigests, restartContainers },
};
for (const name of names) {
  const step = steps[name];
  if (step === undefined) throw new Error(`no such step: ${name}`);
  await step(move);
}
