/**
 * A background task that clears Paxos promises whose proposer has crashed or given up. A replica with such a promise refuses lower ballots
 * until it receives a later version, so even repair can't update the key (rule A4 in docs/internals/consensus.md).
 *
 * The first live replica clears the promise by running a Paxos round that rewrites the key's value unchanged. The other replicas do the
 * same after a longer delay, in case the first replica does not have the promise.
 *
 * Each sweep visits all promises, a page at a time, so that the many that an overload leaves behind grow old together.
 *
 * A promise is deleted without a round if this node is not a replica of the key, if the key stores concurrent versions as siblings, or if
 * another region runs consensus for the key.
 *
 * When keys move to another home region, their replicas clear the promises immediately. Each replica
 * reports when it has no promises left for those keys.
 */

import { modeOf } from '../../core/consensus/key-mode.ts';
import { formatDot } from '../../core/record/dot.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { allTokens, nextToken, partitionOf, formatToken, type Token } from '../../core/ring/token.ts';
import { yieldToEventLoop } from '../../ports/clock.ts';
import type { Store } from '../../storage/store.ts';
import { quorumSizes } from '../quorum/quorum-sizes.ts';
import { BackgroundTask } from '../base/background-task.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { NodeContext } from '../quorum/node-context.ts';

export class PromiseSweep {
  readonly #nodeContext: NodeContext;
  readonly #store: Pick<Store, 'storedPromises' | 'removePromise' | 'hints' | 'recordBytes'>;
  readonly #task: BackgroundTask;
  /**
   * When this node first saw each promise, in monotonic time. The ballot does not give the age of a promise, because the proposer's clock
   * may have been ahead.
   */
  #firstSeenMs = new Map<string, number>();

  constructor(options: {
    readonly nodeContext: NodeContext;
    readonly store: Pick<Store, 'storedPromises' | 'removePromise' | 'hints' | 'recordBytes'>;
  }) {
    this.#nodeContext = options.nodeContext;
    this.#store = options.store;
    const { clock, observer, tasks, config, homes } = options.nodeContext;
    const { requestTimeoutMs, heartbeatMs } = config.timing;
    const initialDelayMs = homes?.mustClearPromises === true ? heartbeatMs : requestTimeoutMs;
    const iterate = (signal: AbortSignal): Promise<number> => this.#sweep(signal);
    const timing = { errorBackoffMs: requestTimeoutMs, initialDelayMs };
    this.#task = new BackgroundTask({ name: 'claims', tasks, clock, observer, iterate, ...timing });
  }

  start(): void {
    this.#task.start();
  }

  async stop(): Promise<void> {
    await this.#task.stop();
  }

  async #sweep(signal: AbortSignal): Promise<number> {
    const { clock, config, observer, homes } = this.#nodeContext;
    const { requestTimeoutMs, heartbeatMs } = config.timing;
    // Ages count up to the start, so that a long sweep does not reach the promises that an earlier replica is clearing.
    const startedAtMs = clock.monotonicNow();
    const firstSeenMs = new Map<string, number>();
    let hasMovingKeys = false;
    for (let first: Token | undefined = allTokens.first; first !== undefined;) {
      const page = await this.#store.storedPromises(replicaLimits.promisesPerBatch, { ...allTokens, first });
      const promises = await this.#removeObsolete(page);
      const duePromises = promises.filter((promise) => {
        const id = promiseId(promise);
        const seenAtMs = this.#firstSeenMs.get(id) ?? clock.monotonicNow();
        firstSeenMs.set(id, seenAtMs);
        return this.#isDue(promise, Math.max(0, startedAtMs - seenAtMs));
      });
      hasMovingKeys ||= promises.some((promise) => homes?.getHome(promise).kind === 'moving');
      if (duePromises.length > 0) observer.count('agreement.claims-abandoned', duePromises.length);
      for (const batch of this.#splitBySize(duePromises))
        if (!signal.aborted) await this.#settle(batch, signal);
      if (signal.aborted) return requestTimeoutMs;
      const last = page.at(-1);
      first = last && nextToken(last.token);
      if (first !== undefined) await yieldToEventLoop(clock);
    }
    this.#firstSeenMs = firstSeenMs;
    if (homes?.mustClearPromises !== true) return requestTimeoutMs;
    // Any request may choose a sloppy quorum, so a write may exist only on one replica and in a hint. So before keys are handed over to
    // another region, all hints must have been delivered.
    const hasNoPendingHints = !homes.isHandingOff || this.#store.hints().length === 0;
    if (hasNoPendingHints && !hasMovingKeys) homes.onPromisesCleared();
    return heartbeatMs;
  }

  /** Resolves to the other promises. One in a partition that this node does not own would block a later move of that partition to it. */
  async #removeObsolete(promises: readonly StoredRecord[]): Promise<readonly StoredRecord[]> {
    const { obsolete = [], relevant = [] } = Object.groupBy(promises, (promise) =>
      modeOf(this.#nodeContext, promise).usesPaxos && this.#nodeContext.replica.owns(promise.token)
        ? 'relevant'
        : 'obsolete',
    );
    await Promise.all(obsolete.map((promise) => this.#store.removePromise(promise)));
    return relevant;
  }

  /** A round holds each replica's copy of its record, outside every memory budget. So only a few large records are rewritten at once. */
  *#splitBySize(promises: readonly StoredRecord[]): Generator<readonly StoredRecord[]> {
    let [start, bytes] = [0, 0];
    for (const [index, { token }] of promises.entries()) {
      bytes += this.#store.recordBytes(token);
      if (bytes < replicaLimits.largeWriteBytesMax && index < promises.length - 1) continue;
      yield promises.slice(start, index + 1);
      [start, bytes] = [index + 1, 0];
    }
  }

  async #settle(overduePromises: readonly StoredRecord[], signal: AbortSignal): Promise<void> {
    const { consensus, config } = this.#nodeContext;
    const { requestTimeoutMs } = config.timing;
    await Promise.all(overduePromises.map((promise) => consensus.settle(promise, requestTimeoutMs, signal)));
  }

  /**
   * Whether this node has waited long enough to clear the promise. The first live replica waits for two request timeouts, the second for
   * four, and so on. Without a quorum, the round would only fail.
   */
  #isDue(promise: StoredRecord, ageMs: number): boolean {
    const { placement, isUp, config, homes } = this.#nodeContext;
    const replicaIds = placement.replicaIds(partitionOf(promise.token, placement.partitions)).filter(isUp);
    const { prepare, accept } = quorumSizes(config.quorum);
    if (replicaIds.length < Math.max(prepare, accept)) return false;
    const rank = replicaIds.indexOf(config.id);
    // No node starts updates of a key that is moving to another home region, so the first replica need not wait.
    const delayFactor = homes?.getHome(promise).kind === 'moving' ? rank : rank + 1;
    return rank >= 0 && ageMs >= 2 * delayFactor * config.timing.requestTimeoutMs;
  }
}

/** Returns a unique name for a promise. It includes the key's token, because promises for two keys may have the same ballot. */
function promiseId({ token, version }: StoredRecord): string {
  return `${formatToken(token)} ${formatDot(version.dot)}`;
}
