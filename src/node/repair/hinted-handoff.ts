/**
 * Hinted handoff (DeCandia et al. 2007, §4.6): delivers the records that were stored for an unreachable replica, once that replica is back
 * up.
 *
 * Invariant: a hint is removed only after its target has acknowledged the record as durable, or has refused it as older than the tombstone
 * floor. In addition, the hint for a plain (non-Paxos) write is kept until a
 * quorum has stored or superseded the write (see W3 in replay-writes.ts), even if the key has moved to another region
 * (repair/former-home-hints.ts). The exception is the hint of a consensus version that
 * the target keeps refusing, for example because the version's pages no longer exist. Such hints never count towards a quorum, so the hint is
 * dropped and left to anti-entropy.
 *
 * Each target has its own task, so an unreachable target does not delay the others. A task sleeps until its target is reachable, sends
 * batches at a rate that the target can sustain, and backs off when the target fails or refuses them. Undelivered hints stay in the store,
 * so they survive a restart.
 */

import type { NodeId } from '../../core/config.ts';
import { StoreError, type ErrorCode } from '../../core/errors.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { limits } from '../../core/limits.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { allTokens, nextToken, type Token } from '../../core/ring/token.ts';
import { sleep } from '../../ports/clock.ts';
import type { Store } from '../../storage/store.ts';
import { BackgroundTask } from '../base/background-task.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { offerHintsToHome, type HomeOfferOptions } from './former-home-hints.ts';
import { HandoffThrottle } from './handoff-throttle.ts';
import { splitIntoBatches, canDeleteCopy } from './hand-over.ts';
import { deliverHints } from './replay-writes.ts';

/** How long an idle task sleeps, unless `wake` wakes it earlier. */
const idleMs = 1_000;

interface DeliveryPass {
  readonly next: Token;
  /** Whether the pass has removed any hint. */
  readonly hasRemoved: boolean;
  /** The reason why a hint had to be kept in this pass; empty if no hint was kept. */
  readonly reason: string;
}

export class HintedHandoff {
  readonly #nodeContext: NodeContext;
  readonly #store: Store;
  readonly #regions: HomeOfferOptions['regions'] | undefined;
  readonly #tasks = new Map<NodeId, BackgroundTask>();
  readonly #throttles = new Map<NodeId, HandoffThrottle>();
  /**
   * For each target, how far the current pass through its hints has got. Delivery resumes from there, so that undeliverable hints do not
   * block later hints.
   */
  readonly #passes = new Map<NodeId, DeliveryPass>();

  constructor(options: {
    readonly nodeContext: NodeContext;
    readonly store: Store;
    readonly regions?: HomeOfferOptions['regions'] | undefined;
  }) {
    this.#nodeContext = options.nodeContext;
    this.#store = options.store;
    this.#regions = options.regions;
    const { config, clock, observer, tasks } = this.#nodeContext;
    // This node is a target too: after an ownership change, it may be a replica of a key for which it stores a hint.
    const { hintRetryMsMin, hintRetryMsMax } = config.timing;
    for (const { id } of config.members) {
      this.#throttles.set(id, new HandoffThrottle({ min: hintRetryMsMin, max: hintRetryMsMax }));
      this.#tasks.set(
        id,
        new BackgroundTask({
          name: `handoff.${id}`,
          tasks,
          clock,
          observer,
          iterate: (signal) => this.#deliver(id, signal),
          errorBackoffMs: hintRetryMsMax,
        }),
      );
    }
  }

  /** The last delivery error of the first target that has one; empty if no target has an error. */
  get lastError(): string {
    for (const task of this.#tasks.values()) {
      if (task.currentError !== '') return task.currentError;
    }
    return '';
  }

  start(): void {
    for (const task of this.#tasks.values()) task.start();
  }

  /**
   * Called when a peer comes up. Resumes delivery to all targets immediately, since the peer may be a target itself, or may complete the
   * quorum that a hinted write needs.
   */
  onPeerUp(): void {
    for (const { target } of this.#store.hints()) {
      this.#passes.delete(target);
      this.#throttles.get(target)?.onTargetUp();
      this.#tasks.get(target)?.wake();
    }
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#tasks.values()].map((task) => task.stop()));
  }

  /** Delivers the target's next hints. Returns how long to wait before the next delivery. */
  async #deliver(target: NodeId, signal: AbortSignal): Promise<number> {
    const { config, clock, isUp } = this.#nodeContext;
    const throttle = this.#throttles.get(target);
    const pass = this.#passes.get(target) ?? { next: allTokens.first, hasRemoved: false, reason: '' };
    this.#passes.delete(target);
    const pendingCount = this.#store.hints().find((hint) => hint.target === target)?.count ?? 0;
    if (throttle === undefined || pendingCount === 0 || !isUp(target)) return idleMs;
    const records = await this.#store.readHints(target, throttle.batchSize, {
      ...allTokens,
      first: pass.next,
    });
    const frameBytesMax = Math.min(replicaLimits.hintReplayFrameBytes, config.valueBytesMax);
    const batches = splitIntoBatches(records, {
      recordsMax: limits.hintReplayBatchMax,
      bytesMax: frameBytesMax,
    });
    let removedCount = 0;
    let pauseMs = idleMs;
    let reason = '';
    for (const batch of batches) {
      if (signal.aborted) return 0;
      if (batch !== batches[0]) await sleep(clock, pauseMs, signal);
      const startMs = clock.monotonicNow();
      const outcome = await deliverHints(this.#nodeContext, { target, signal }, batch);
      if (outcome.kind === 'failed') {
        this.#nodeContext.blockingKeys?.onBatchFailed({ kind: 'hint', peer: target }, batch, outcome.code);
        return this.#backOff(target, throttle, outcome.reason);
      }
      const [nodeContext, regions] = [this.#nodeContext, this.#regions];
      const refusals =
        regions === undefined
          ? outcome.refusals
          : await offerHintsToHome({ nodeContext, regions, signal }, batch, outcome.refusals);
      await Promise.all(batch.map((record, index) => this.#removeIfDone(target, record, refusals[index])));
      const blockingRefusals = refusals.filter((refusal) => !canDeleteCopy(refusal));
      removedCount += batch.length - blockingRefusals.length;
      reason = blockingRefusals[0] ?? reason;
      const bytes = batch.reduce((sum, record) => sum + record.length, 0);
      const elapsedMs = clock.monotonicNow() - startMs;
      pauseMs =
        blockingRefusals.length < batch.length ? throttle.onDelivered({ bytes, elapsedMs }) : elapsedMs;
    }
    const lastRecord = records.at(-1);
    const next = lastRecord && nextToken(lastRecord.token);
    const progress = { hasRemoved: pass.hasRemoved || removedCount > 0, reason: reason || pass.reason };
    if (next !== undefined) {
      this.#passes.set(target, { next, ...progress });
      return pauseMs;
    }
    if (progress.reason === '') return progress.hasRemoved ? 0 : idleMs;
    return progress.hasRemoved
      ? config.timing.hintRetryMsMin
      : this.#backOff(target, throttle, progress.reason);
  }

  /** Removes a hint if the invariant allows it, given the target's reply. */
  async #removeIfDone(target: NodeId, record: StoredRecord, refusal: ErrorCode | undefined): Promise<void> {
    const { observer, blockingKeys } = this.#nodeContext;
    const transfer = { kind: 'hint', peer: target } as const;
    if (refusal !== undefined && !canDeleteCopy(refusal)) {
      const isStuck = blockingKeys?.onRefused(transfer, record, refusal) === true;
      if (!isStuck || !record.isConsensus || refusal.startsWith('DISK_')) return;
    }
    blockingKeys?.onSettled(transfer, record);
    await this.#nodeContext.replica.removeHint(target, record);
    if (refusal !== undefined) {
      observer.count(refusal === 'STALE_VERSION' ? 'hints.stale' : 'hints.abandoned');
      return;
    }
    observer.count('hints.delivered');
  }

  /** Returns the backoff delay after a failure. Logs the first of a series of failures, and throws once the delay reaches its maximum. */
  #backOff(target: NodeId, throttle: HandoffThrottle, reason: string): number {
    const pauseMs = throttle.onFailed();
    if (throttle.failureCount === 1) {
      const message = `could not deliver hints to ${target}, will retry: ${reason}`;
      this.#nodeContext.observer.log('info', 'handoff.delayed', message, { target, pauseMs });
    }
    if (pauseMs >= this.#nodeContext.config.timing.hintRetryMsMax) {
      throw new StoreError('QUORUM_NOT_MET', `hints for ${target} can't be delivered: ${reason}`, {
        retryable: true,
      });
    }
    return pauseMs;
  }
}
