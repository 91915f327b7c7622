/**
 * Delays the resolution of committed intents. A key that is updated again meanwhile needs none, because any later chosen version satisfies
 * rule T5 in docs/internals/consensus.md. The other keys are rewritten together, in one round. A crash loses only this list: the ledger and
 * the replicas' promises still lead to every intent.
 *
 * The delay is 10 to 20 ms, or about 200 ms if the key has an update in flight. If that key is contended, all intents of its transaction wait
 * until the update ends: a rewrite would take a turn of its own, or preempt the node whose turn it is. Meanwhile, a read through another node
 * also reads the ledger. Nothing is deferred with regions, or for a key that is watched, or not stored on this node.
 */

import { compareDots, type Dot } from '../../core/record/dot.ts';
import type { Clock } from '../../ports/clock.ts';
import type { NamedKey } from '../consensus/pending-update.ts';
import { replicaLimits } from '../base/replica-limits.ts';

export interface DeferredIntentsOptions {
  readonly clock: Clock;
  /** Whether a blocked client or another region may be waiting for the resolved version. Only a replica can rule that out. */
  readonly isUrgent: (key: NamedKey) => boolean;
  readonly isContended: (key: NamedKey) => boolean;
  /** Whether this node has an update of the key in flight. */
  readonly isBusy: (key: NamedKey) => boolean;
  /** Resolves to whether a rewrite of every key was chosen. */
  readonly rewrite: (keys: readonly NamedKey[]) => Promise<boolean>;
}

interface Intent {
  readonly key: NamedKey;
  readonly dot: Dot;
  readonly onEnd: (isReplaced: boolean) => void;
  /** Advances by `intentDeferralMs` at each tick of the timer. */
  ageMs: number;
}

const { intentDeferralMs, intentDeferralMsMax } = replicaLimits;

export class DeferredIntents {
  readonly #options: DeferredIntentsOptions;
  /** By record name. */
  #intents = new Map<string, Intent>();
  #isScheduled = false;

  constructor(options: DeferredIntentsOptions) {
    this.#options = options;
  }

  /** Resolves to whether a version later than `dot` was chosen for every key. */
  replace(keys: readonly NamedKey[], dot: Dot): Promise<boolean> {
    return new Promise((resolve) => {
      let count = keys.length;
      const onEnd = (isReplaced: boolean): void => {
        if (!isReplaced || --count === 0) resolve(isReplaced);
      };
      const urgent: Intent[] = [];
      for (const key of keys) {
        this.onChosen(key, dot);
        const intent = { key, dot, onEnd, ageMs: 0 };
        // An entry that remains belongs to a later transaction, whose commit was confirmed first.
        if (this.#intents.has(key.name) || this.#options.isUrgent(key)) urgent.push(intent);
        else this.#intents.set(key.name, intent);
      }
      this.#rewriteUrgent(urgent);
      this.#schedule();
    });
  }

  /** Called for each version that this node gets chosen. */
  onChosen({ name }: NamedKey, ballot: Dot): void {
    const intent = this.#intents.get(name);
    if (intent === undefined || compareDots(ballot, intent.dot) <= 0) return;
    this.#intents.delete(name);
    intent.onEnd(true);
  }

  #schedule(): void {
    if (this.#isScheduled || this.#intents.size === 0) return;
    this.#isScheduled = true;
    this.#options.clock.startTimer(intentDeferralMs, () => {
      const intents = this.#intents;
      const due: Intent[] = [];
      this.#intents = new Map();
      const { isBusy, isContended } = this.#options;
      const heldDots = new Set<Dot>();
      for (const { key, dot } of intents.values()) if (isBusy(key) && isContended(key)) heldDots.add(dot);
      for (const [name, intent] of intents) {
        intent.ageMs += intentDeferralMs;
        const delayMs = isBusy(intent.key) ? intentDeferralMsMax : intentDeferralMs;
        if (intent.ageMs > delayMs && !heldDots.has(intent.dot)) due.push(intent);
        else this.#intents.set(name, intent);
      }
      void this.#rewrite(due);
      this.#isScheduled = false;
      this.#schedule();
    });
  }

  /**
   * A joint rewrite runs alone, so for contended keys it takes one of this node's turns, and the queued updates wait for the next. The
   * rewrite of a single key shares their round. But it needs a lease of its own, which is too expensive for many keys.
   */
  #rewriteUrgent(intents: readonly Intent[]): void {
    const contended = intents.filter(({ key }) => this.#options.isContended(key));
    const singles = contended.length <= replicaLimits.singleRewritesMax ? contended : [];
    for (const intent of singles) void this.#rewrite([intent]);
    void this.#rewrite(intents.filter((intent) => !singles.includes(intent)));
  }

  /** One unavailable key fails a joint rewrite. Its keys are then rewritten singly. */
  async #rewrite(intents: readonly Intent[]): Promise<void> {
    const { rewrite } = this.#options;
    for (let start = 0; start < intents.length; start += replicaLimits.intentsPerBatch) {
      const batch = intents.slice(start, start + replicaLimits.intentsPerBatch);
      if (batch.length > 1 && (await rewrite(batch.map(({ key }) => key))))
        for (const { onEnd } of batch) onEnd(true);
      else await Promise.all(batch.map(({ key, onEnd }) => rewrite([key]).then(onEnd)));
    }
  }
}
