/**
 * Keeps an empty disk, or an older copy, from standing in for the disk of a member that is being removed. Its machine may boot without its
 * volume, or from a snapshot.
 *
 * That member may have the only copy of acknowledged writes. Another disk under its name would report that it has nothing more to hand over,
 * confirm tombstone floors, and make the real disk look rolled back. So it is refused in the handshake, before a peer remembers it, and not
 * as `ROLLED_BACK`, after which it would return as a later incarnation.
 *
 * Peers know only the member's last incarnation and the length of its log. So a copy passes for the real disk if it lacks only entries that
 * they never heard of, or if it has grown to that length while cut off from them, and has then restarted.
 */

import type { ClusterRecord } from '../../core/cluster/cluster-record.ts';
import { checkIncarnation } from '../../core/cluster/incarnation.ts';
import type { PeerInfo } from '../../ports/transport.ts';
import type { IncarnationStore } from '../peers/identity/incarnation-check.ts';

/** Returns the reason to refuse the member, or undefined to admit it. */
export function checkAwaitedDisk(
  record: ClusterRecord | undefined,
  knownPeers: Pick<IncarnationStore, 'get'>,
  peer: PeerInfo,
): string | undefined {
  const { id, log } = peer;
  const removed = record?.removed?.find((member) => member.id === id);
  const awaited =
    removed ?? record?.members.find((member) => member.id === id && member.wish?.go === 'remove');
  if (awaited === undefined || awaited.disk === '') return undefined;
  const isEmpty = log.generation !== awaited.disk && log.entries === 0;
  const known = knownPeers.get(id);
  // A node that has joined since the removal may have met an older copy first, whose incarnation the real disk repeats.
  const hasLongerLog = log.generation === known?.log.generation && log.entries > known.log.entries;
  const isRolledBack = !hasLongerLog && checkIncarnation(peer, known, false) === 'rolled-back';
  // A peer that is unaware of the removal answers `ROLLED_BACK`, so either disk may have a new generation. Its log keeps its length.
  const isNewGeneration = ![awaited.disk, known?.log.generation].includes(log.generation);
  const isOlder = isRolledBack || (isNewGeneration && log.entries < (known?.log.entries ?? 0));
  if (!isEmpty && !isOlder) return undefined;
  const [state, remedy] =
    removed === undefined
      ? ['is being removed', 'finish the removal, or undo it with "mini-dynamo cancel"']
      : ['was removed', `run "mini-dynamo remove ${awaited.node ?? id}" to end the wait`];
  return `${id} has ${isEmpty ? 'an empty' : 'an outdated'} disk, but ${state}, and the cluster waits for its data. Start it on its former disk. If that disk is lost, ${remedy}`;
}
