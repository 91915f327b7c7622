/**
 * Commits a transaction in one round trip, without intents (rules D1 to D9 in docs/internals/consensus.md). On three nodes, the coordinator and
 * any one peer are a quorum for every key. The coordinator logs the whole transaction first, and a peer stores all of its versions or none. A
 * version on a peer thus proves a quorum for the whole transaction, and only the coordinator can be in doubt.
 *
 * This file starts the commits (pending-commit.ts), and owns the task that recovers those in doubt (commit-recovery.ts).
 */

import type { NodeId } from '../../../core/config.ts';
import { StoreError } from '../../../core/errors.ts';
import { compareDots, type Dot } from '../../../core/record/dot.ts';
import { buildRun, type RunPage } from '../../../core/record/entry-run.ts';
import type { StoredRecord } from '../../../core/record/record.ts';
import {
  decodeCommitEntry,
  encodeCommitEntry,
  type ReadVersion,
} from '../../../core/transactions/commit-entry.ts';
import { sleep } from '../../../ports/clock.ts';
import { BackgroundTask } from '../../base/background-task.ts';
import { hasSettledUpdate, type RoundProposal } from '../../consensus/decide.ts';
import { awaitLocalWrite } from '../../consensus/fast-path.ts';
import { totalPageBytes, type PaxosPhases } from '../../consensus/paxos-phases.ts';
import { isRewrite } from '../../consensus/pending-update.ts';
import type { Ballot } from '../../consensus/round-types.ts';
import type { NodeContext } from '../../quorum/node-context.ts';
import type { PeerHealth } from '../../peers/liveness/peer-health.ts';
import { replicaLimits } from '../../base/replica-limits.ts';
import { markUncommitted } from '../commit.ts';
import { choosePath } from './choose-path.ts';
import { CommitGrants } from './commit-grants.ts';
import { recoverCommit, type RecoveryOptions } from './commit-recovery.ts';
import { PendingCommit, type Attempt, type CommitOutcome } from './pending-commit.ts';

export interface DirectCommitsOptions extends Pick<
  RecoveryOptions,
  'replicaSetOf' | 'store' | 'actor' | 'leases'
> {
  readonly phases: () => PaxosPhases;
  readonly health: Pick<PeerHealth, 'incarnationOf' | 'statusOf'>;
  readonly getMaster: () => NodeId | undefined;
  readonly isAuthoritative: () => boolean;
}

/** After `unsent` and `aborted`, the updates can safely run again. */
export type DirectResult = CommitOutcome | 'unsent' | 'unknown';

export class DirectCommits {
  readonly #options: DirectCommitsOptions;
  /** The commits whose entries may be in the log, and those among them that need the recovery. */
  readonly #pending = new Set<PendingCommit>();
  readonly #inDoubt = new Set<PendingCommit>();
  readonly #task: BackgroundTask;
  #grants: CommitGrants;
  #backupCount = 0;
  #pausedUntilMs = -Infinity;
  #retryMs: number = replicaLimits.commitRecoveryMsMin;

  /** Holds the keys of the entries that the log has. */
  constructor(options: DirectCommitsOptions) {
    this.#options = options;
    this.#grants = this.#createGrants();
    const { clock, observer, tasks } = this.#nodeContext;
    const errorBackoffMs = replicaLimits.commitRecoveryMsMax;
    this.#task = new BackgroundTask({
      name: 'commits',
      tasks,
      clock,
      observer,
      errorBackoffMs,
      iterate: () => this.#recoverAll(),
    });
    const { commits, partitioner } = options.store;
    const attempts = commits
      .takeRecovered()
      .toSorted(compareDots)
      .map((entry): Attempt => ({ ...decodeCommitEntry(entry, partitioner), entry, isCommit: true }));
    if (attempts.length > 0) observer.count('direct.recovered-entries', attempts.length);
    const byTransaction = Map.groupBy(
      attempts,
      ({ transaction }) => `${transaction.wallMs} ${transaction.counter}`,
    );
    for (const [transaction, ...rewrites] of byTransaction.values())
      if (transaction !== undefined) this.#afterAttempt(new PendingCommit(commits, transaction, rewrites));
  }

  start(): void {
    this.#task.start();
  }

  stop(): Promise<void> {
    return this.#task.stop();
  }

  switchEpoch(): void {
    this.#grants = this.#createGrants();
    this.#task.wake();
  }

  /** Whether the next transaction may commit directly, so that its versions need the field `lastDirectCommit`. */
  get hasGrants(): boolean {
    return this.#grants.areHeld;
  }

  /** Answers a peer's request for this node's grant (D1). */
  grant(peer: NodeId): boolean {
    return this.#grants.yieldTo(peer) && this.#pending.size === 0 && this.#options.store.syncsBeforeAck;
  }

  /** Runs a backup while this node has no commit in doubt (D9). Rejects with `NOT_READY` if one cannot be finished. */
  async runPaused(backup: () => Promise<void>): Promise<void> {
    const { clock, config } = this.#nodeContext;
    const deadlineMs = clock.monotonicNow() + 3 * config.timing.requestTimeoutMs;
    this.#backupCount++;
    try {
      while (this.#pending.size > 0) {
        if (clock.monotonicNow() > deadlineMs)
          throw new StoreError(
            'NOT_READY',
            `${config.id} cannot be backed up until its peers have told it the outcome of a transaction`,
          );
        await sleep(clock, replicaLimits.commitRecoveryMsMin);
      }
      await backup();
    } finally {
      this.#backupCount--;
    }
  }

  /** Chooses a transaction's path, and counts the choice. */
  canCommit({ updates, roundRecords, isTagged }: RoundProposal, { mode }: Ballot): boolean {
    const { store, replicaSetOf, isAuthoritative, health } = this.#options;
    const { config, placement, regionSender, isUp, clock, observer } = this.#nodeContext;
    let [newBytes, oldBytes, usesCache, areReplicasSettled] = [0, 0, false, true];
    for (const { roundRecord, record, isChanged, newPages } of roundRecords) {
      const { replicaIds, isMoving } = replicaSetOf(roundRecord.key.token);
      areReplicasSettled &&= !isMoving && replicaIds.length === config.members.length;
      usesCache ||= store.commits.isCached(roundRecord.key);
      newBytes += isChanged ? record.length + totalPageBytes(newPages) : 0;
      oldBytes += isChanged ? (roundRecord.prepareResult.newest?.length ?? 0) : 0;
    }
    const rewrittenNames = new Set(
      updates.flatMap(({ update }) => (isRewrite(update) ? update.records.map(({ name }) => name) : [])),
    );
    const isHealthy = (peer: NodeId): boolean =>
      isUp(peer) && health.statusOf(peer)?.isAuthoritative === true && this.#isWritable(peer);
    const path = choosePath({
      config,
      level: placement.level,
      hasRegions: regionSender !== undefined,
      syncsBeforeAck: store.syncsBeforeAck,
      areAllHealthy: isAuthoritative() && this.#grants.peers.every(isHealthy),
      areReplicasSettled,
      isFastPath: mode === 'fast',
      mustRewrite: roundRecords.some(
        ({ roundRecord, isChanged }) => !isChanged && rewrittenNames.has(roundRecord.key.name),
      ),
      usesCache,
      recordCount: roundRecords.length,
      newBytes,
      oldBytes,
      isPaused: this.#backupCount > 0 || this.#inDoubt.size > 0 || clock.monotonicNow() < this.#pausedUntilMs,
      hasGrants: isTagged && this.#grants.areHeld,
    });
    if (path === 'direct' || path === 'grant') this.#grants.want();
    observer.count(`commit-path.${path}`);
    return path === 'direct';
  }

  /** Must follow `canCommit` at once. `isValid` tells whether the ballot may still be sent. Never rejects. */
  async commit(proposal: RoundProposal, ballot: Dot, isValid: () => boolean): Promise<DirectResult> {
    const nodeContext = this.#nodeContext;
    const { clock, config, replica } = nodeContext;
    const { commits } = this.#options.store;
    for (const { roundRecord } of proposal.roundRecords)
      if (!replica.promises.isNewest(roundRecord.key, roundRecord.prepareResult.newest?.version.dot))
        return 'unsent';
    const commit = new PendingCommit(commits, toAttempt(proposal, ballot, nodeContext));
    this.#pending.add(commit);

    const isLogged = await awaitLocalWrite(
      clock,
      commits.add(commit.transaction.entry),
      proposal.roundRecords.length,
    );
    if (!isLogged) this.#pausedUntilMs = clock.monotonicNow() + replicaLimits.directCommitPauseMs;
    // If an earlier commit has failed to store its versions, this one may have built on them.
    if (!isLogged || !isValid() || hasSettledUpdate(proposal) || this.#isBehindUnstored(commit)) {
      commit.abandon();
      this.#afterAttempt(commit);
      return 'unsent';
    }

    markUncommitted(proposal, ballot);
    return await new Promise((resolve) => {
      // One timeout for the attempt, and one for its recovery.
      const cancel = clock.startTimer(2 * config.timing.requestTimeoutMs, () => resolve('unknown'));
      commit.onOutcome = (outcome): void => {
        cancel();
        resolve(outcome);
      };
      void commit
        .send(nodeContext, this.#grants.peers, commit.transaction)
        .then(() => this.#afterAttempt(commit));
    });
  }

  #isBehindUnstored(commit: PendingCommit): boolean {
    return this.#inDoubt.values().some((each) => each !== commit && typeof each.decision === 'object');
  }

  #afterAttempt(commit: PendingCommit): void {
    if (commit.isFinished) return void this.#pending.delete(commit);
    this.#pending.add(commit);
    this.#inDoubt.add(commit);
    this.#retryMs = replicaLimits.commitRecoveryMsMin;
    this.#task.wake();
  }

  /** Resolves to the delay before the next try. A new commit in doubt wakes the task. */
  async #recoverAll(): Promise<number> {
    const options = { ...this.#options, phases: this.#options.phases(), isWritable: this.#isWritable };
    const recover = async (commit: PendingCommit): Promise<void> => {
      await recoverCommit(commit, options);
      if (!commit.isFinished) return;
      if (commit.wasSent) this.#nodeContext.observer.count('direct.recoveries');
      this.#pending.delete(commit);
      this.#inDoubt.delete(commit);
    };
    const results = await Promise.allSettled(Array.from(this.#inDoubt, recover));
    for (const result of results) if (result.status === 'rejected') throw result.reason;
    if (this.#inDoubt.size === 0) return Infinity;
    this.#retryMs = Math.min(2 * this.#retryMs, replicaLimits.commitRecoveryMsMax);
    return this.#retryMs;
  }

  readonly #isWritable = (node: NodeId): boolean => this.#options.health.statusOf(node)?.isWritable !== false;

  #createGrants(): CommitGrants {
    return new CommitGrants({ ...this.#options, nodeContext: this.#nodeContext });
  }

  get #nodeContext(): NodeContext {
    return this.#options.phases().nodeContext;
  }
}

function toAttempt({ roundRecords }: RoundProposal, ballot: Dot, nodeContext: NodeContext): Attempt {
  const versions: StoredRecord[] = [];
  const pages: RunPage[] = [];
  const reads: ReadVersion[] = [];
  for (const { roundRecord, record, isChanged, newPages } of roundRecords) {
    if (isChanged) versions.push(record);
    else reads.push({ key: roundRecord.key, dot: roundRecord.prepareResult.newest?.version.dot });
    for (const page of newPages) pages.push(page);
  }
  const run = buildRun(versions, nodeContext.checksum, pages);
  const attempt = { transaction: ballot, ballot, epoch: nodeContext.placement.epoch, reads, run };
  return { ...attempt, entry: encodeCommitEntry(attempt, nodeContext), isCommit: true };
}
