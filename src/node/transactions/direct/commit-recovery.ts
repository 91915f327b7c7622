/**
 * Ends a coordinator's doubt about a direct commit that no peer is known to have accepted (rules D7 and D8 in docs/internals/consensus.md).
 * It collects the evidence for recovery-plan.ts, and takes the step that the plan names.
 *
 * A refusal is never taken as final, since a failed fsync refuses versions that may be stored.
 */

import { compareTimes, type HlcTime } from '../../../core/clock/hybrid-logical-clock.ts';
import type { NodeId } from '../../../core/config.ts';
import { compareDots, type Dot } from '../../../core/record/dot.ts';
import { buildRun } from '../../../core/record/entry-run.ts';
import { encodeRecord, type StoredRecord } from '../../../core/record/record.ts';
import type { ReplicaSet } from '../../../core/ring/quorum.ts';
import type { Token } from '../../../core/ring/token.ts';
import { encodeCommitEntry } from '../../../core/transactions/commit-entry.ts';
import type { InquiryReply } from '../../../protocol/direct-commit-messages.ts';
import { storageLimits } from '../../../storage/storage-limits.ts';
import type { Store } from '../../../storage/store.ts';
import type { KeyLeases } from '../../consensus/key-leases.ts';
import { KeyState } from '../../consensus/key-state.ts';
import type { PaxosPhases, PrepareResult } from '../../consensus/paxos-phases.ts';
import { toNamedKey } from '../../consensus/pending-update.ts';
import { computeRefusalGraceMs } from '../../quorum/quorum-sizes.ts';
import { answerInquiry } from './commit-inquiry.ts';
import type { Attempt, PendingCommit } from './pending-commit.ts';
import { planRecovery } from './recovery-plan.ts';

export interface RecoveryOptions {
  /** The Paxos RPCs of the current placement. */
  readonly phases: PaxosPhases;
  readonly replicaSetOf: (token: Token) => ReplicaSet;
  readonly store: Store;
  readonly actor: string;
  readonly leases: Pick<KeyLeases, 'acquire' | 'extend' | 'release'>;
  readonly isWritable: (node: NodeId) => boolean;
}

/** Tries once to finish the commit. Rejects if a write to the log fails. */
export async function recoverCommit(commit: PendingCommit, options: RecoveryOptions): Promise<void> {
  const { nodeContext } = options.phases;
  const { replica, nodeClock, config, partitioner } = nodeContext;
  const { records: versions } = commit.transaction.run;
  // The new replicas have fetched the keys from both peers.
  if (!versions.some(({ token }) => replica.owns(token))) commit.decision = 'discard';
  if (commit.decision !== undefined) return await commit.finish(nodeContext, commit.decision);
  const replicaIds = [...new Set(versions.flatMap(({ token }) => options.replicaSetOf(token).replicaIds))];
  const peers = replicaIds.filter((id) => id !== config.id);
  if (!nodeClock.hasPeerReading || (peers.length > 0 && !peers.some(nodeContext.isUp))) return;

  // While a peer is down, rounds on the held keys fail and retry. Any one of their prepares would preempt the whole rewrite.
  const isRetry = commit.hold.recoveryBallot !== undefined;
  const keys = isRetry ? versions.map(({ key }) => toNamedKey(key, partitioner)) : [];
  const leases = await options.leases.acquire(keys, () => undefined);
  try {
    options.leases.extend(leases);
    await takeStep(commit, replicaIds, options);
  } finally {
    options.leases.release(leases);
  }
}

async function takeStep(
  commit: PendingCommit,
  replicaIds: readonly NodeId[],
  options: RecoveryOptions,
): Promise<void> {
  const { nodeContext } = options.phases;
  const { nodeClock, config, checksum, placement, observer, rpc } = nodeContext;
  const { records: versions } = commit.transaction.run;
  const peers = replicaIds.filter((id) => id !== config.id);
  await nodeClock.reserve();
  const time = nodeClock.mint();
  if (time === undefined) return;
  const ballot = { ...time, actor: options.actor };
  const startedAtMs = nodeContext.clock.monotonicNow();
  commit.hold.recoveryBallot = ballot;
  const prepares = versions.map(({ key, token }) => encodeRecord({ key, dot: ballot }, checksum, token));
  const replies = await inquire(replicaIds, prepares, options);
  if (rpc.isStopped) return;
  for (const { traces } of replies.values()) noteTraces(commit, traces);

  const canAccept = (id: NodeId): boolean => replies.get(id)?.hasPromised === true && options.isWritable(id);
  const step = planRecovery({
    trace:
      commit.traced === undefined
        ? 'none'
        : commit.traced === commit.attempts.at(-1)
          ? 'last attempt'
          : 'earlier attempt',
    areAllFenced: replicaIds.every((id) => replies.get(id)?.isFenced === true),
    hasQuorum: canAccept(config.id) && peers.some(canAccept),
    mayLackTraces:
      commit.transaction.epoch !== placement.epoch || replies.values().some((reply) => reply.mayLackTraces),
  });
  observer.count(`direct.recovery-${step}`);
  if (step === 'wait') return;
  if (step !== 'rewrite') return await commit.finish(nodeContext, commit.traced ?? 'discard');

  const rewrite = await buildRewrite(commit, prepares, options);
  if (rewrite === undefined) return;
  await options.store.commits.add(rewrite.entry);
  commit.attempts.push(rewrite);
  // The promises last for one request timeout, as in any round.
  if (nodeContext.clock.monotonicNow() - startedAtMs <= config.timing.requestTimeoutMs)
    await commit.send(nodeContext, peers, rewrite);
}

/** Asks each replica about its keys. Once this node and a peer have answered, the others get only a short grace. */
function inquire(
  replicaIds: readonly NodeId[],
  prepares: readonly StoredRecord[],
  { phases: { nodeContext }, store }: RecoveryOptions,
): Promise<ReadonlyMap<NodeId, InquiryReply>> {
  const { rpc, config, replica, clock, isUp } = nodeContext;
  const { requestTimeoutMs: timeoutMs } = config.timing;
  const ask = async (id: NodeId): Promise<InquiryReply | undefined> => {
    const owned = prepares.filter(({ token }) => replica.owns(token, id));
    if (id === config.id)
      return await answerInquiry({ ...nodeContext, store }, owned, timeoutMs, 'coordinator');
    const reply = isUp(id)
      ? await rpc.callOne(id, { kind: 'inquire', timeoutMs, prepares: owned }, timeoutMs)
      : undefined;
    return reply?.kind === 'traces' ? reply : undefined;
  };
  const replies = new Map<NodeId, InquiryReply>();
  const pending = new Set(replicaIds);
  return new Promise((resolve) => {
    const end = (): void => resolve(new Map(replies));
    const onReply = (id: NodeId, reply: InquiryReply | undefined): void => {
      pending.delete(id);
      if (reply !== undefined) replies.set(id, reply);
      if (pending.size === 0) end();
      else if (replies.has(config.id) && replies.size > 1)
        clock.startTimer(computeRefusalGraceMs(nodeContext, pending, 'nack'), end);
    };
    for (const id of replicaIds) void ask(id).then((reply) => onReply(id, reply));
  });
}

function noteTraces(commit: PendingCommit, traces: readonly HlcTime[]): void {
  const isTraced = (attempt: Attempt): boolean =>
    attempt === commit.traced || traces.some((trace) => compareTimes(trace, attempt.ballot) === 0);
  commit.traced = commit.attempts.findLast(isTraced);
}

/**
 * Builds the next attempt. It rewrites each key's base, as an ordinary round finds it (P1, T3), or the traced attempt's version if that is
 * later. Resolves to undefined if a base or its pages are unavailable.
 */
async function buildRewrite(
  commit: PendingCommit,
  prepares: readonly StoredRecord[],
  { phases, replicaSetOf }: RecoveryOptions,
): Promise<Attempt | undefined> {
  const { nodeContext } = phases;
  const bases = await Promise.all(
    prepares.map((prepare) => phases.prepare(prepare, replicaSetOf(prepare.token))),
  );
  // A peer that was silent may have answered now.
  noteTraces(
    commit,
    bases.flatMap((base) => base?.newest?.history?.lastDirectCommit ?? []),
  );
  const { transaction, traced, hold } = commit;
  const ballot: Dot = hold.recoveryBallot ?? transaction.ballot;
  const versions: StoredRecord[] = [];
  for (const [index, prepare] of prepares.entries()) {
    const base = bases[index];
    if (base === undefined || base.isUnreadable === true) return undefined;
    const state = new KeyState(withLater(base, traced?.run.records[index]), nodeContext.clock.wallNow());
    // `restore --as-of` must know since when a key without any version has been absent (core/record/effective-time.ts).
    const lastTransaction = state.prepareResult.newest === undefined ? transaction.ballot : undefined;
    const { record } = state.encode(prepare, ballot, nodeContext, {
      lastDirectCommit: ballot,
      lastTransaction,
    });
    // This node must be able to store the attempt even if its peers are gone.
    if (!(await nodeContext.replica.fetchPages(record, transaction.run.pages))) return undefined;
    versions.push(record);
  }
  const run = buildRun(versions, nodeContext.checksum);
  if (run.end >= storageLimits.valueBytesCeiling - 1_024) return undefined;
  const attempt = { transaction: transaction.transaction, ballot, epoch: transaction.epoch, reads: [], run };
  return { ...attempt, entry: encodeCommitEntry(attempt, nodeContext), isCommit: traced?.isCommit === true };
}

function withLater(base: PrepareResult, version: StoredRecord | undefined): PrepareResult {
  const isLater =
    version !== undefined && (base.newest === undefined || compareDots(version, base.newest) > 0);
  return isLater ? { ...base, newest: version } : base;
}
