/** Tells whether a slot has to wait because of one of its volumes, whichever node it would get. */
import type { Wait } from '../../../base/containers/task-waits.ts';
import type { VolumeClaim } from '../../../base/swarmkit/gen/objects_pb.js';
import { askUser, decision } from './cases.ts';
import { claimsIn, claimsOn, isCurrent, isLegal, isUnderWay, Kind, movesIn, nodeName, State } from './claims.ts';
import { type Datum, dataOf, type SlotSpec } from './data.ts';
import { disagreementOf, fellowsNote } from './disagreement.ts';
import type { Situation } from './expected.ts';
import { hostsOf } from './guests.ts';
import { ownHome } from './homes.ts';
import { rollCallObstacle } from './roll-call.ts';
import { isSlot } from './users.ts';

interface Facts extends Situation, Datum {
  readonly slot: SlotSpec;
  /** The node of the copy that the slot or its writer has used, and the current claims on that copy. */
  readonly home: string | undefined;
  readonly claims: readonly VolumeClaim[];
}

export function doubtOf(situation: Situation, slot: SlotSpec): Wait | undefined {
  const { tx, placed } = situation;
  const hosts = hostsOf(tx, slot, placed, situation.inventories);
  return dataOf(tx, slot).flatMap((datum) => {
    const { volume } = datum;
    const home = (hosts.find((host) => host.volume === volume) ?? ownHome(tx, slot, volume))?.nodeIds[0];
    const claims = claimsOn(tx, volume, home ?? '').filter(isCurrent);
    return doubtsOf({ ...situation, ...datum, slot, home, claims });
  })[0];
}

const doubtsOf = decision<Facts, Wait[]>(
  'May a slot get a task?',
  {
    // Also with `follow`, and if the node is down: a failover would bury the newer copy.
    'its copy is not the newest one': (facts) => {
      const doubt = disagreementOf(facts, facts.claims, facts.home ?? '');
      return doubt?.fault === 'replaced' && [{ kind: 'disagreement', detail: doubt.text }];
    },
    // Another slot's failover to the older copy has given that a later generation, but not this slot's writes.
    'its newer copy has lost its rank': ({ tx, slot, volume, home = '' }) => {
      const newer = claimsIn(tx)
        .ofVolume(volume)
        .find((claim) => claim.state === State.NEWER && isSlot(claim, slot));
      const name = nodeName(tx, home);
      const reason = `volume ${volume} on ${name} is not the newest copy: ${newer?.hostname} has a newer one: compare them in "skein volume ls --cluster", and choose with "skein volume assign --from ${name} ${volume} NODE"`;
      return (
        newer && newer.nodeId !== home && [{ kind: 'disagreement', detail: reason + fellowsNote(tx, volume, home) }]
      );
    },
    'a node has not answered since the restore': ({ tx, kind, volume }) => {
      const detail = kind === Kind.LOCAL && rollCallObstacle(tx, volume);
      return detail ? [{ kind: 'unclear-copy', detail }] : false;
    },
    // The copy is on neither node meanwhile.
    'the slot is new, and the volume is moving': ({ tx, home, volume }) => {
      const move = !home && movesIn(tx).find((each) => isUnderWay(each) && each.volumes.includes(volume));
      return move && [{ kind: 'volume-moving', detail: `volume ${volume} is moving to ${nodeName(tx, move.to)}` }];
    },
    'all claims are in legal states': ({ tx, volume }) => claimsIn(tx).ofVolume(volume).every(isLegal) && [],
  },
  askUser,
);
