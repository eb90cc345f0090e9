/** /swarm: init, join, leave, inspect, update, unlock and backup. */
import { Readable } from 'node:stream';

import { create } from '@bufbuild/protobuf';
import * as z from 'zod';
import type { DataPathChange } from '../../base/engine-api/index.ts';
import { DataPathChange_Phase } from '../../base/swarmkit/gen/objects_pb.js';
import { EncryptionConfigSchema } from '../../base/swarmkit/gen/types_pb.js';
import { checkDataPathPort } from '../../swarm/node/index.ts';
import type { Availability } from '../../swarm/node/types.ts';
import { rejectUnsupportedFields } from '../compatibility/reject.ts';
import { mergeClusterSpec, swarm } from '../convert/cluster.ts';
import { invalid } from '../errors.ts';
import { flagParameter, versionParameter } from '../parameters.ts';
import { empty, get, json, post, stream } from '../reply.ts';
import { decodeBody, goBool, goString, goStrings, goStruct, goUint32 } from '../schema.ts';
import { copyOutput } from '../streams.ts';
import type { Call, Engine, Reply, Route } from '../types.ts';

const initBody = goStruct({
  ListenAddr: goString,
  AdvertiseAddr: goString,
  DataPathAddr: goString,
  DataPathPort: goUint32,
  /** Skein's own: `vxlan` or `wireguard`. Without it, the address decides. */
  DataPath: goString,
  ForceNewCluster: goBool,
  Spec: z.unknown().optional(),
  AutoLockManagers: goBool,
  Availability: goString,
  DefaultAddrPool: goStrings,
  SubnetSize: goUint32,
});

const joinBody = goStruct({
  ListenAddr: goString,
  AdvertiseAddr: goString,
  DataPathAddr: goString,
  RemoteAddrs: goStrings,
  JoinToken: goString,
  Availability: goString,
});

export const addressBody = goStruct({
  AdvertiseAddr: goString,
  DataPathAddr: goString,
  ManagerAddr: goString,
  AllowPlaintext: goBool,
});

export const networkBody = goStruct({ DataPath: goString, DataPathPort: goUint32, AddAddrPools: goStrings });

const unlockBody = goStruct({ UnlockKey: goString });

/** Docker's default for `--listen-addr`. */
const defaultListenAddress = '0.0.0.0:2377';

export function swarmRoutes(engine: Engine): Route[] {
  const node = engine.swarm;
  return [
    post('/swarm/init', (call) => initialise(engine, call)),
    post('/swarm/join', async (call) => {
      const body = decodeBody(joinBody, await call.json(), 'JoinRequest');
      if (body.RemoteAddrs.length === 0) throw invalid('at least 1 RemoteAddr is required to join');
      await node.join({
        listenAddress: body.ListenAddr || defaultListenAddress,
        advertiseAddress: body.AdvertiseAddr,
        dataPathAddress: body.DataPathAddr,
        remoteAddresses: body.RemoteAddrs,
        joinToken: body.JoinToken,
        availability: availabilityOf(body.Availability),
      });
      return empty(200);
    }),
    post('/swarm/leave', async (call) => {
      await node.leave(flagParameter(call, 'force'));
      return empty(200);
    }),
    get('/swarm', (call) => {
      const shown = swarm(node.control().cluster());
      // Without the tokens, the request leaves no line in the audit log.
      return json(flagParameter(call, 'tokens', true) ? shown : { ...shown, JoinTokens: { Worker: '', Manager: '' } });
    }),
    post('/swarm/update', (call) => update(engine, call)),
    get('/swarm/unlockkey', () => json({ UnlockKey: confirmedKey(engine) })),
    post('/swarm/unlock', async (call) => {
      const { UnlockKey } = decodeBody(unlockBody, await call.json(), 'UnlockRequest');
      await node.unlock(UnlockKey);
      return empty(200);
    }),
    post('/skein/swarm/address', async (call) => {
      const { AdvertiseAddr, DataPathAddr, ManagerAddr, AllowPlaintext } = decodeBody(
        addressBody,
        await call.json(),
        'AddressRequest',
      );
      if (!AdvertiseAddr && !DataPathAddr && !ManagerAddr)
        throw invalid('give at least one of --advertise-addr, --data-path-addr and --manager-addr');
      await node.changeAddress({
        advertiseAddress: AdvertiseAddr,
        dataPathAddress: DataPathAddr,
        managerAddress: ManagerAddr,
        allowsPlaintext: AllowPlaintext,
      });
      return empty(200);
    }),
    post('/skein/swarm/network', async (call) => {
      const { DataPath, DataPathPort, AddAddrPools } = decodeBody(networkBody, await call.json(), 'NetworkRequest');
      checkDataPathPort(DataPathPort);
      const ID = node.control().changeNetwork({
        ...(DataPath !== '' && { wireguard: usesWireguard(DataPath) }),
        ...(DataPathPort !== 0 && { port: DataPathPort }),
        addressPools: AddAddrPools,
      });
      return json({ ID });
    }),
    get('/skein/swarm/network', () => json(dataPathChange(engine))),
    get('/skein/swarm/backup', async (call) => {
      const archive = await node.backup(call.signal);
      return stream('application/x-tar', (response, signal) =>
        copyOutput(Readable.from(archive), response, 'raw', signal),
      );
    }),
  ];
}

function dataPathChange({ swarm: node }: Engine): DataPathChange {
  const { change, awaited } = node.control().dataPathChange();
  return {
    ID: change?.id ?? '',
    DataPath: change?.to ? (change.to.wireguard ? 'wireguard' : 'vxlan') : '',
    DataPathPort: change?.to?.port ?? 0,
    Phase: change ? DataPathChange_Phase[change.phase].toLowerCase() : '',
    Awaited: awaited,
    Error: change?.error ?? '',
  };
}

async function initialise(engine: Engine, call: Call): Promise<Reply<string>> {
  const given = await call.json();
  rejectUnsupportedFields('swarm init', given);
  const body = decodeBody(initBody, given, 'InitRequest');
  const spec = mergeClusterSpec(body.Spec ?? {}, 'InitRequest.Spec');
  if (body.AutoLockManagers) spec.encryptionConfig = create(EncryptionConfigSchema, { autoLockManagers: true });
  const name = spec.annotations?.name ?? '';
  if (name !== '' && name !== 'default') throw invalid('swarm spec must be named "default"');
  const nodeId = await engine.swarm.init({
    listenAddress: body.ListenAddr || defaultListenAddress,
    advertiseAddress: body.AdvertiseAddr,
    dataPathAddress: body.DataPathAddr,
    dataPathPort: body.DataPathPort,
    usesWireguard: body.DataPath === '' ? undefined : usesWireguard(body.DataPath),
    forceNewCluster: body.ForceNewCluster,
    availability: availabilityOf(body.Availability),
    defaultAddressPool: body.DefaultAddrPool,
    subnetSize: body.SubnetSize,
    spec: body.Spec === undefined && !body.AutoLockManagers ? undefined : spec,
  });
  if (spec.encryptionConfig?.autoLockManagers) await applyLock(engine, call);
  return json(nodeId);
}

async function update(engine: Engine, call: Call): Promise<Reply> {
  const body = await call.json();
  const version = versionParameter(call);
  const control = engine.swarm.control();
  const current = control.cluster();
  rejectUnsupportedFields('swarm update', body, swarm(current).Spec);
  const spec = mergeClusterSpec(body, 'Spec', current.spec);
  const formerKey = control.unlockKey();
  await control.updateCluster(version, spec, {
    workerToken: flagParameter(call, 'rotateWorkerToken'),
    managerToken: flagParameter(call, 'rotateManagerToken'),
    unlockKey: flagParameter(call, 'rotateManagerUnlockKey'),
  });
  if (control.unlockKey() !== formerKey) await applyLock(engine, call);
  return empty(200);
}

/**
 * @returns the unlock key, or '' without autolock. If the managers do not use the key yet, they do from now on.
 * @throws NotLeader only in that case.
 */
function confirmedKey({ swarm: node }: Engine): string {
  const control = node.control();
  const key = control.unlockKey();
  if (key !== '') control.confirmUnlockKey(key);
  return key;
}

/** Puts a changed lock into effect before the client hears of it. A client need not ask for the key. */
async function applyLock(engine: Engine, call: Call): Promise<void> {
  confirmedKey(engine);
  await engine.swarm.managerGroup()?.lockApplied(call.signal);
}

/** @throws SkeinError InvalidArgument `invalid DataPath: "x"`. */
function usesWireguard(word: string): boolean {
  if (word !== 'vxlan' && word !== 'wireguard') throw invalid(`invalid DataPath: "${word}": use vxlan or wireguard`);
  return word === 'wireguard';
}

/** '' means active. @throws SkeinError InvalidArgument `invalid Availability: "x"`. */
function availabilityOf(given: string): Availability {
  const word = given.toLowerCase() || 'active';
  if (word === 'active' || word === 'pause' || word === 'drain') return word;
  throw invalid(`invalid Availability: "${given}"`);
}
