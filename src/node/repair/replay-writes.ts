/**
 * Replays hints of plain writes (writes that bypass consensus), so that the node that stores the hints may delete them. See rule W3 in
 * docs/internals/consensus.md.
 *
 * A write may have been acknowledged even though it was stored only as hints. Delivering it to one replica is not enough, because a Paxos
 * round on the other replicas may have rewritten an older value under a higher ballot. So the write is sent to all replicas under its
 * original timestamp. A write is "settled" when its hint may be deleted. That is the case once it is stored on enough replicas to intersect
 * every prepare quorum. If replicas refuse the write, it is settled once a Paxos round has compared it with the key's value (W4).
 *
 * If the key has joined a key group since the write, the hint's holder updates the group, applying W4 and W5 to the key's entry. Until all
 * keys have migrated into their groups, a group keeps `written` and `valueWritten` for every key, even a deleted or expired key.
 *
 * If the key has stopped keeping siblings since the write, the hint's newest sibling is replayed as in W3. If the key has started to keep
 * siblings, or has become active-active, no round can run. Each replica then applies W4 and W5 itself, under the dot just above its
 * version, and the hint stays until every replica has replied.
 */

import { chooseHintRoute, type KeyModeSettings } from '../../core/consensus/key-mode.ts';
import type { NodeId } from '../../core/config.ts';
import type { ErrorCode } from '../../core/errors.ts';
import { countJointly, type ReplicaSet } from '../../core/ring/quorum.ts';
import { isExpiryUpdate } from '../../core/record/expiry-update.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { getReplicaSet } from '../../core/ring/placement.ts';
import { partitionOf } from '../../core/ring/token.ts';
import { toSingleValueRecord } from '../../core/siblings/sibling-record.ts';
import { plainWriteQuorum } from '../quorum/quorum-sizes.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { handOver, canDeleteCopy, type HandOverResult } from './hand-over.ts';

/** A replica's reply for each record: an error code, or undefined if the replica accepted the record. */
type RefusalsByRecord = ReadonlyMap<StoredRecord, ErrorCode | undefined>;

const noReplyCode = 'REQUEST_TIMEOUT';

/** Whether a record must reach a quorum, because a Paxos round could otherwise miss it. */
export function needsQuorum(settings: KeyModeSettings, record: StoredRecord): boolean {
  return chooseHintRoute(settings, record) === 'quorum';
}

/** Whether a hint is replayed to all replicas: it needs a quorum, or its key has started or stopped using consensus since. */
export function needsReplay(nodeContext: NodeContext, hint: StoredRecord): boolean {
  const route = chooseHintRoute(nodeContext, hint);
  return route !== 'target' && route !== 'home region';
}

/**
 * Delivers hints to their target, like `handOver`. A plain write that is not settled yet is reported as refused, even if the target has
 * stored it.
 */
export async function deliverHints(
  nodeContext: NodeContext,
  { target, signal }: { readonly target: NodeId; readonly signal: AbortSignal },
  hints: readonly StoredRecord[],
): Promise<HandOverResult> {
  // An expiry update is replayed too, so that replicas can tell it from a repair, and refuse it if its key has been purged.
  const plainWrites = new Set(hints.filter((hint) => needsReplay(nodeContext, hint) || isExpiryUpdate(hint)));
  const directHints = hints.filter((hint) => !plainWrites.has(hint));
  const outcome = directHints.length === 0 ? undefined : await handOver(nodeContext, target, directHints);
  if (outcome?.kind === 'failed') return outcome;
  const directRefusals = new Map(directHints.map((hint, index) => [hint, outcome?.refusals[index]]));
  const replayRefusals = await replayWrites(nodeContext, { target, signal }, [...plainWrites]);
  if ([...replayRefusals.values()].includes(noReplyCode))
    return { kind: 'failed', code: noReplyCode, reason: 'no answer' };
  return {
    kind: 'answered',
    refusals: hints.map((hint) => (plainWrites.has(hint) ? replayRefusals : directRefusals).get(hint)),
  };
}

/**
 * Replays writes to all their replicas. Resolves to an error code or undefined for each write; pass the result to `canDeleteCopy`. If `target`
 * is given, a write is settled only if that replica has replied too. Never rejects.
 */
export async function replayWrites(
  nodeContext: NodeContext,
  { target, signal }: { readonly target?: NodeId; readonly signal: AbortSignal },
  writes: readonly StoredRecord[],
): Promise<RefusalsByRecord> {
  const { config, placement, consensus, groupKeys, rpc, clock, checksum } = nodeContext;
  const replicaSetOf = ({ token }: StoredRecord): ReplicaSet =>
    getReplicaSet(placement, partitionOf(token, placement.partitions));
  const replies = await sendToReplicas(nodeContext, writes, replicaSetOf);
  const settleWrite = async (write: StoredRecord): Promise<ErrorCode | undefined> => {
    const replicaSet = replicaSetOf(write);
    const refusalOf = (replicaId: NodeId): ErrorCode | undefined => {
      const refusalsByWrite = replies.get(replicaId);
      return refusalsByWrite?.has(write) === true ? refusalsByWrite.get(write) : noReplyCode;
    };
    const targetRefusal = target === undefined ? undefined : refusalOf(target);
    // The replies are valid only while the placement is unchanged.
    if (rpc.isStopped) return 'PLACEMENT_MISMATCH';
    if (isExpiryUpdate(write) && target !== undefined) return targetRefusal;
    const refusals = replicaSet.replicaIds.map(refusalOf);
    if (chooseHintRoute(nodeContext, write) === 'all replicas')
      return refusals.every(canDeleteCopy) || !canDeleteCopy(targetRefusal)
        ? targetRefusal
        : 'QUORUM_NOT_MET';
    // Unless every replica has stored the write or refused it as stale, a quorum must have stored it. A "stale" refusal does not count
    // toward the quorum: a replica that has evicted the key may also have evicted a Paxos rewrite that the other replicas still hold.
    const isDurable =
      refusals.every(canDeleteCopy) ||
      countJointly(replicaSet, (replicaId) => refusalOf(replicaId) === undefined) >=
        plainWriteQuorum(config.quorum);
    // If the key has joined a key group, clients read the key from the group's record. The write must
    // then always go through `consensus.replay`.
    if (!groupKeys.has(write) && targetRefusal !== 'AGREED') {
      if (isDurable || !canDeleteCopy(targetRefusal)) return targetRefusal;
      if (!refusals.includes('AGREED') && !refusals.includes('STALE_VERSION')) return 'QUORUM_NOT_MET';
    }
    const lateWrite = toSingleValueRecord(write, clock.wallNow(), checksum);
    return (await consensus.replay(lateWrite, signal)) ? undefined : 'QUORUM_NOT_MET';
  };
  return new Map(await Promise.all(writes.map(async (write) => [write, await settleWrite(write)] as const)));
}

/** Sends the writes to their live replicas, in one RPC per replica. */
async function sendToReplicas(
  nodeContext: NodeContext,
  writes: readonly StoredRecord[],
  replicaSetOf: (write: StoredRecord) => ReplicaSet,
): Promise<ReadonlyMap<NodeId, RefusalsByRecord>> {
  const batches = new Map<NodeId, StoredRecord[]>();
  for (const write of writes) {
    for (const replicaId of replicaSetOf(write).replicaIds.filter(nodeContext.isUp)) {
      if (batches.get(replicaId)?.push(write) === undefined) batches.set(replicaId, [write]);
    }
  }
  const pendingSends = [...batches].map(
    async ([replicaId, batch]) => [replicaId, await sendToReplica(nodeContext, replicaId, batch)] as const,
  );
  return new Map(await Promise.all(pendingSends));
}

async function sendToReplica(
  nodeContext: NodeContext,
  replicaId: NodeId,
  writes: readonly StoredRecord[],
): Promise<RefusalsByRecord> {
  const outcome = await handOver(nodeContext, replicaId, writes, 'replay');
  return new Map(
    outcome.kind === 'failed' ? [] : writes.map((write, index) => [write, outcome.refusals[index]]),
  );
}
