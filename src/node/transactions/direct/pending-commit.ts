/**
 * One direct commit on its coordinator, from its entry in the log to the stored outcome (rules D2, D3 and D5 in docs/internals/consensus.md).
 *
 * The transaction, and each rewrite by its recovery, is an *attempt*: it is logged, and then sent to both peers. One peer's acceptance makes a
 * quorum with that log entry. This node then replaces its entries with the attempt's versions, in one batch, and releases the keys.
 */

import type { NodeId } from '../../../core/config.ts';
import type { StoredRecord } from '../../../core/record/record.ts';
import { buildRun } from '../../../core/record/entry-run.ts';
import type { CommitAttempt } from '../../../core/transactions/commit-entry.ts';
import { Hold } from '../../../storage/write/held-keys.ts';
import type { PendingCommits } from '../../../storage/write/pending-commits.ts';
import { storeConsensusHints } from '../../consensus/accept-batch.ts';
import { classifyRefusal, computeRefusalGraceMs } from '../../quorum/quorum-sizes.ts';
import type { NodeContext } from '../../quorum/node-context.ts';
import type { CallResult } from '../../peers/rpc/remote-calls.ts';

export interface Attempt extends CommitAttempt {
  readonly entry: StoredRecord;
  /** False for a rewrite of the old values. */
  readonly isCommit: boolean;
}

export type CommitOutcome = 'committed' | 'aborted';

export class PendingCommit {
  readonly transaction: Attempt;
  /** The attempts that are in the log, oldest first. */
  readonly attempts: Attempt[];
  readonly hold: Hold;
  /** The latest attempt that a peer is known to have accepted; undefined if there is none. */
  traced: Attempt | undefined;
  /** How to finish, once that is known: by storing this attempt, or nothing. A failed write is then simply repeated. */
  decision: Attempt | 'discard' | undefined;
  isFinished = false;
  wasSent = true;
  /** Called once the outcome can no longer change, and possibly again when this node has stored it. */
  onOutcome: (outcome: CommitOutcome) => void = () => undefined;
  readonly #commits: PendingCommits;

  /** Holds the keys. */
  constructor(commits: PendingCommits, transaction: Attempt, rewrites: readonly Attempt[] = []) {
    const { ballot, run, reads } = transaction;
    this.#commits = commits;
    this.transaction = transaction;
    this.attempts = [transaction, ...rewrites];
    this.hold = new Hold(
      ballot,
      run.records,
      reads.map(({ key }) => key),
    );
    commits.heldKeys.add(this.hold);
  }

  /** For a transaction that was never sent. Only its entry remains to be removed. */
  abandon(): void {
    this.decision = 'discard';
    this.wasSent = false;
    this.#commits.heldKeys.release(this.hold);
  }

  /** Sends a logged attempt. Resolves once this node has tried to store it, or has stopped waiting for an acceptance. Never rejects. */
  send(nodeContext: NodeContext, peers: readonly NodeId[], attempt: Attempt): Promise<void> {
    const { rpc, config, clock, inFlightWrites } = nodeContext;
    const { requestTimeoutMs: timeoutMs } = config.timing;
    const pendingPeers = new Set(peers);
    const misses: [NodeId, CallResult][] = [];
    let [acceptedCount, isGivenUp] = [0, false];
    return new Promise((resolve) => {
      const giveUp = (): void => {
        isGivenUp = acceptedCount === 0;
        if (isGivenUp) resolve();
      };
      const onReply = (peer: NodeId, reply: CallResult): void => {
        pendingPeers.delete(peer);
        if (pendingPeers.size === 0) inFlightWrites.end(attempt.ballot.wallMs);
        // The recovery may have begun to replace this attempt.
        if (isGivenUp) return;
        const refusal = reply.kind === 'stored' ? reply.refusals[0] : undefined;
        if (reply.kind !== 'stored' || refusal !== undefined) misses.push([peer, reply]);
        else if (++acceptedCount === 1) resolve(this.finish(nodeContext, attempt));
        else this.#onBothAccepted(attempt);
        if (acceptedCount > 0) for (const miss of misses.splice(0)) catchUp(nodeContext, attempt, ...miss);
        else if (pendingPeers.size === 0) giveUp();
        else if (refusal !== undefined)
          clock.startTimer(
            computeRefusalGraceMs(nodeContext, pendingPeers, classifyRefusal(refusal)),
            giveUp,
          );
      };
      inFlightWrites.begin(attempt.ballot.wallMs);
      rpc.flushAfter(() =>
        rpc.call(peers, { kind: 'commit', timeoutMs, entry: attempt.entry }, timeoutMs, onReply),
      );
    });
  }

  /** The peers are a quorum by themselves, so the next update of these keys need not wait for this node's disk. */
  #onBothAccepted({ isCommit }: Attempt): void {
    this.#commits.heldKeys.allowVotes(this.hold);
    this.onOutcome(isCommit ? 'committed' : 'aborted');
  }

  /** Stores the outcome, and releases the keys. If the write fails, `isFinished` stays false. Never rejects. */
  async finish({ replica, config, checksum }: NodeContext, decision: Attempt | 'discard'): Promise<void> {
    this.decision = decision;
    const replacedEntries = this.attempts.map(({ entry }) => entry);
    const { records = [], pages } = decision === 'discard' ? {} : decision.run;
    const owned = records.filter(({ token }) => replica.owns(token));
    if (decision === 'discard' || owned.length === 0) {
      const removals = await Promise.allSettled(replacedEntries.map((entry) => this.#commits.remove(entry)));
      if (removals.some(({ status }) => status === 'rejected')) return;
    } else {
      const run = owned.length === records.length ? decision.run : buildRun(owned, checksum, pages);
      const origin = replica.arrivals.encodeOrigin('write', config.id);
      await replica.store(run, { origin, path: 'chosen', whole: { replacedEntries } });
      if (this.#commits.has(this.transaction.entry)) return;
    }
    this.isFinished = true;
    this.#commits.heldKeys.release(this.hold);
    this.onOutcome(decision !== 'discard' && decision.isCommit ? 'committed' : 'aborted');
  }
}

/**
 * Gives a chosen attempt to a peer that has not accepted it. One stale key makes a peer refuse all, and without these versions it would refuse
 * the next transaction too.
 */
function catchUp(nodeContext: NodeContext, { run }: Attempt, peer: NodeId, reply: CallResult): void {
  const { rpc, config } = nodeContext;
  if (reply.kind !== 'stored') return void storeConsensusHints(nodeContext, peer, run.records);
  const repair = { kind: 'put', hintFor: undefined, path: 'handoff', ageMsMax: undefined, run } as const;
  rpc.call([peer], repair, config.timing.requestTimeoutMs, () => undefined);
}
