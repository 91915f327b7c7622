/**
 * Keeps an empty disk from standing in for a member that is being removed, such as when its machine boots without its volume.
 *
 * That member may have the only copy of acknowledged writes. An empty disk under its name would report that it has nothing to hand over,
 * confirm tombstone floors, and make the real disk look rolled back. So it is refused in the handshake, before a peer remembers it.
 */

import type { ClusterRecord } from '../../core/cluster/cluster-record.ts';
import type { MemberIntroduction } from '../../ports/transport.ts';

/** Returns the reason to refuse the member, or undefined to admit it. Another disk with data is admitted, so that it can hand that over. */
export function checkAwaitedDisk(
  record: ClusterRecord | undefined,
  { id, log }: MemberIntroduction,
): string | undefined {
  const removed = record?.removed?.find((member) => member.id === id);
  const awaited =
    removed ?? record?.members.find((member) => member.id === id && member.wish?.go === 'remove');
  if (awaited === undefined || ['', log.generation].includes(awaited.disk) || log.entries > 0)
    return undefined;
  const [state, remedy] =
    removed === undefined
      ? ['is being removed', 'finish the removal, or undo it with "mini-dynamo cancel"']
      : ['was removed', `run "mini-dynamo remove ${awaited.node ?? id}" to end the wait`];
  return `${id} has an empty disk, but ${state}, and the cluster waits for its data. Start it on its former disk. If that disk is lost, ${remedy}`;
}
