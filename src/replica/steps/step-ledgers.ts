/**
 * The ledgers by which steps over several keys take effect (core/steps/ledger.ts).
 *
 * A step takes effect once the ledger of its coordinator names it. A node that wants to replace an open version first
 * ends its step: either the ledger names the step already, or it notes that the step has ended, and never accepts it
 * later. The coordinator gets a moment to finish before other nodes do so.
 *
 * A step leaves the ledger once the owners of all its keys hold later versions. An ended step leaves it when its
 * coordinator has given it up.
 */

import type { NodeId } from '../../core/config.ts';
import { assert } from '../../core/errors.ts';
import { compareDots, formatDot, type Dot } from '../../core/record/dot.ts';
import { copyOf, keyBytes, keyText } from '../../core/record/key-bytes.ts';
import { openVersionOf, type CountingRecord } from '../../core/record/open-version.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { tokenOf, type Token } from '../../core/ring/token.ts';
import {
  decodeLedger,
  encodeLedger,
  ledgerKey,
  ledgerNodeOf,
  type LedgerEntry,
} from '../../core/steps/ledger.ts';
import { sleep } from '../../ports/clock.ts';
import { KeyState } from '../agreement/key-state.ts';
import type { NodeContext } from '../node-context.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { ChangeOutcome, Decision, HeldValue } from '../requests/change-request.ts';
import type { Holders } from '../../core/quorum.ts';
import { readLedger } from './ledger-reads.ts';

/**
 * The state of a step that this node coordinates. `under-way`: it may still enter its ledger. `refused`: it has no
 * effect, but other nodes may still ask for it. `ended`: it has no effect. `open`: it is in the ledger. `closed`: it
 * may leave the ledger.
 */
type StepState = 'under-way' | 'refused' | 'ended' | 'open' | 'closed';

export interface StepLedgersOptions {
  /** The present context: owners may change. */
  readonly nodeContext: () => NodeContext;
  readonly holdersOf: (token: Token) => Holders;
  /** Has the owners of a key agree on a change, without waiting for a turn among client requests. */
  readonly change: <Answer>(
    key: Uint8Array,
    decide: (held: HeldValue | undefined) => Decision<Answer>,
    patienceMs: number,
  ) => Promise<ChangeOutcome<Answer>>;
  /** Replaces an open version by the record that counts. Resolves to whether enough owners hold it. */
  readonly close: (key: Uint8Array) => Promise<boolean>;
}

export interface Step {
  readonly dot: Dot;
  readonly ledger: Uint8Array;
  /** The keys of its records. */
  readonly keys: readonly Uint8Array[];
}

export interface EnteringStep extends Step {
  /** Whether its claims still bind all owners. Called right before each request to the owners of the ledger. */
  readonly isValid: () => boolean;
  /** See `ChangeRequest.patienceMs`. */
  readonly patienceMs: number;
}

/** Looks at the entries of a ledger, and may add one. It may run several times, and only the last run counts. */
type Edit = (entries: readonly LedgerEntry[]) => { readonly added?: LedgerEntry; readonly answer: unknown };

interface SharedChange {
  readonly edits: Edit[];
  readonly patienceMs: number;
  /** Has the answer of each edit. */
  readonly outcome: Promise<ChangeOutcome<readonly unknown[]>>;
}

export class StepLedgers {
  readonly #options: StepLedgersOptions;
  /** By dot. Ended steps are remembered for a while. */
  readonly #steps = new Map<string, StepState>();
  /** Ledgers that this node will clean soon. */
  readonly #cleaning = new Set<string>();
  /** Changes that further edits may join, by the text of their ledger. */
  readonly #shared = new Map<string, SharedChange>();
  readonly #ledgerOf = new WeakMap<Holders, Uint8Array>();

  constructor(options: StepLedgersOptions) {
    this.#options = options;
  }

  /** The ledger for a step whose first key has this token: one with the same owners, if there is any. */
  ledgerFor(node: NodeId, token: Token): Uint8Array {
    const { holdersOf } = this.#options;
    const holders = holdersOf(token);
    let ledger = this.#ledgerOf.get(holders);
    if (ledger === undefined) {
      const all = Array.from({ length: replicaLimits.ledgersPerNode }, (_, number) =>
        ledgerKey(node, number),
      );
      ledger = all.find((each) => holdersOf(tokenOf(each)) === holders) ?? ledgerKey(node, 0);
      this.#ledgerOf.set(holders, ledger);
    }
    return ledger;
  }

  /** Keeps any note in the ledger that another node has ended this step. `enter` or `refuse` must follow. */
  begin(dot: Dot): void {
    this.#steps.set(formatDot(dot), 'under-way');
  }

  giveUp(dot: Dot): void {
    const state = this.#steps.get(formatDot(dot));
    assert(state !== 'open' && state !== 'closed', 'a committed transaction is never aborted');
    this.#steps.delete(formatDot(dot));
    this.#steps.set(formatDot(dot), 'ended');
    if (this.#steps.size <= replicaLimits.stepsRemembered) return;
    for (const [name, state] of this.#steps) {
      if (state !== 'ended') continue;
      this.#steps.delete(name);
      break;
    }
  }

  /**
   * Writes the former values of a step's records again, and notes in the ledger meanwhile that the step has no effect. So
   * other nodes that meet its open versions need not wait for its coordinator.
   */
  async refuse({ dot, ledger, keys }: Step): Promise<void> {
    const name = formatDot(dot);
    this.#steps.set(name, 'refused');
    const noting = this.#change(ledger, (entries) => {
      const isKnown = entries.some((entry) => compareDots(entry.dot, dot) === 0);
      if (isKnown || this.#steps.get(name) !== 'refused') return { answer: undefined };
      return { added: { dot, tookEffect: false, keys: [] }, answer: undefined };
    });
    await this.#closeAll(keys);
    this.giveUp(dot);
    await noting;
    await this.#cleanSoon(ledger);
  }

  /** Lets a step take effect. Resolves to whether it did; undefined if that stays uncertain. */
  async enter({ dot, ledger, keys, isValid, patienceMs }: EnteringStep): Promise<boolean | undefined> {
    const outcome = await this.#change(
      ledger,
      (entries) => {
        const known = entries.find((entry) => compareDots(entry.dot, dot) === 0);
        if (known !== undefined) return { answer: known.tookEffect };
        if (!isValid()) return { answer: false };
        return { added: { dot, tookEffect: true, keys }, answer: true };
      },
      patienceMs,
    );
    if (outcome.kind === 'unknown') {
      // If the ledger has the step after all, `#closeForgotten` finds it there.
      this.#steps.delete(formatDot(dot));
      return undefined;
    }
    const tookEffect = outcome.kind === 'done' && outcome.answer;
    if (tookEffect) this.#steps.set(formatDot(dot), 'open');
    else {
      this.giveUp(dot);
      void this.#closeAll(keys);
    }
    return tookEffect;
  }

  /** Writes the last versions of a step that took effect. Then it may leave the ledger. */
  async close({ dot, ledger, keys }: Step): Promise<void> {
    const name = formatDot(dot);
    const state = this.#steps.get(name);
    assert(state !== 'refused' && state !== 'ended', 'an aborted transaction is never rolled forward');
    this.#steps.set(name, 'open');
    const closed = await this.#closeAll(keys);
    if (!closed.every(Boolean)) {
      // The next change of the ledger finds it there, and tries again.
      this.#steps.delete(name);
      return;
    }
    this.#steps.set(name, 'closed');
    await this.#cleanSoon(ledger);
  }

  #closeAll(keys: readonly Uint8Array[]): Promise<readonly boolean[]> {
    return Promise.all(keys.map((key) => this.#options.close(key)));
  }

  /**
   * The record that counts of an open version, under the dot of that version; undefined unless this node has carried
   * out its step.
   */
  known(open: StoredRecord): StoredRecord | undefined {
    const { dot } = open.version;
    const state = this.#steps.get(formatDot(dot));
    if (state === undefined || state === 'under-way') return undefined;
    const record = openVersionOf(open)[state === 'open' || state === 'closed' ? 'behind' : 'before'];
    if (record !== undefined && compareDots(record, dot) === 0) return record;
    const nodeContext = this.#options.nodeContext();
    return new KeyState({ newest: record, floorMs: 0 }, nodeContext.clock.wallNow()).record(
      open,
      dot,
      nodeContext,
    ).record;
  }

  /**
   * Tells which record of an open version counts. A step without effect by then is ended for good. Undefined if its
   * ledger can't be reached.
   */
  async end(open: StoredRecord): Promise<CountingRecord | undefined> {
    const { ledger } = openVersionOf(open);
    const { dot } = open.version;
    const state = this.#steps.get(formatDot(dot));
    if (state === 'refused' || state === 'ended') return 'before';
    if (state === 'open' || state === 'closed') return 'behind';
    const { clock, config, observer, silentMs } = this.#options.nodeContext();
    const beganAtMs = clock.monotonicNow();
    const deadlineMs = beganAtMs + config.timing.requestTimeoutMs;
    const patienceMs = Math.min(replicaLimits.stepPatienceMs, config.timing.requestTimeoutMs / 4);
    const name = ledgerNodeOf(keyBytes(ledger));
    const coordinator = config.members.find(({ id }) => id === name)?.id;
    for (;;) {
      const read = await readLedger(this.#options.nodeContext(), { ledger, dot }, deadlineMs);
      if (read === undefined) return undefined;
      if (read.entry !== undefined) return read.entry.tookEffect ? 'behind' : 'before';
      const waitedMs = clock.monotonicNow() - beganAtMs;
      // A silent coordinator gets less time: it may have left many keys, and each of them would wait.
      const isSilent = coordinator !== undefined && silentMs(coordinator) >= patienceMs;
      if (waitedMs >= (isSilent ? replicaLimits.silentAnswerMs : patienceMs)) break;
      await sleep(clock, replicaLimits.stepLookMs);
    }
    observer.count('steps.ended');
    const outcome = await this.#change<CountingRecord>(ledger, (entries) => {
      const known = entries.find((entry) => compareDots(entry.dot, dot) === 0);
      if (known !== undefined) return { answer: known.tookEffect ? 'behind' : 'before' };
      return { added: { dot, tookEffect: false, keys: [] }, answer: 'before' };
    });
    return outcome.kind === 'done' ? outcome.answer : undefined;
  }

  /**
   * Changes a ledger; resolves to the answer of `decide`, or to why there is none. Edits that arrive before the ledger is
   * read share one change, since each change reads and writes all entries.
   */
  async #change<Answer>(
    ledger: Uint8Array,
    decide: (entries: readonly LedgerEntry[]) => { readonly added?: LedgerEntry; readonly answer: Answer },
    patienceMs = 0,
  ): Promise<{ readonly kind: 'done'; readonly answer: Answer } | { readonly kind: 'unknown' | 'refused' }> {
    const name = keyText(keyBytes(ledger));
    let shared = this.#shared.get(name);
    const edit: Edit = decide;
    if (shared === undefined || shared.patienceMs < patienceMs) {
      const edits = [edit];
      const onRead = (): void => {
        if (this.#shared.get(name)?.edits === edits) this.#shared.delete(name);
      };
      const outcome = Promise.resolve().then(() => this.#changeOnce(ledger, { edits, patienceMs, onRead }));
      this.#shared.set(name, (shared = { edits, patienceMs, outcome }));
    } else shared.edits.push(edit);
    const at = shared.edits.length - 1;
    const outcome = await shared.outcome;
    if (outcome.kind === 'done') return { kind: 'done', answer: outcome.answer[at] as Answer };
    return { kind: outcome.kind === 'unknown' ? 'unknown' : 'refused' };
  }

  /** If the ledger belongs to this node, entries that are not needed leave it too. */
  async #changeOnce(
    ledger: Uint8Array,
    { edits, patienceMs, onRead }: Omit<SharedChange, 'outcome'> & { readonly onRead: () => void },
  ): SharedChange['outcome'] {
    const isOwn = this.#isOwn(ledger);
    let left: LedgerEntry[] = [];
    let gone: LedgerEntry[] = [];
    const decide = (held: HeldValue | undefined): Decision<readonly unknown[]> => {
      onRead();
      const entries = [...decodeLedger(held?.value)];
      const before = entries.length;
      [left, gone] = [[], []];
      for (const entry of entries) (!isOwn || this.#isNeeded(entry) ? left : gone).push(entry);
      const answer = edits.map((edit) => {
        const { added, answer: own } = edit(entries);
        if (added !== undefined) entries.push(added);
        return own;
      });
      if (entries.length === before && gone.length === 0) return { change: { kind: 'keep' }, answer };
      return { change: { kind: 'put', value: encodeLedger([...left, ...entries.slice(before)]) }, answer };
    };
    const outcome = await this.#options.change(ledger, decide, patienceMs);
    onRead();
    if (!isOwn || outcome.kind !== 'done') return outcome;
    for (const { dot, tookEffect } of gone) if (tookEffect) this.#steps.delete(formatDot(dot));
    this.#closeForgotten(ledger, left);
    return outcome;
  }

  #isOwn(ledger: Uint8Array): boolean {
    const { config } = this.#options.nodeContext();
    const own = ledgerKey(config.id, 0).subarray(0, -1);
    return own.every((byte, index) => ledger[index] === byte);
  }

  /** A note that a step has ended is needed until its coordinator has given the step up. */
  #isNeeded({ dot, tookEffect }: LedgerEntry): boolean {
    const state = this.#steps.get(formatDot(dot));
    return tookEffect ? state !== 'closed' : state === 'under-way' || state === 'refused';
  }

  /** Closes steps from before a restart of this node, and steps whose keys could not be closed earlier. */
  #closeForgotten(ledger: Uint8Array, entries: readonly LedgerEntry[]): void {
    for (const { dot, tookEffect, keys } of entries) {
      if (!tookEffect || this.#steps.has(formatDot(dot))) continue;
      const own = keys.map(copyOf);
      void this.close({ dot: { ...dot }, ledger, keys: own });
    }
  }

  /** Cleans a ledger after the last steps: earlier ones leave it when another step enters. */
  async #cleanSoon(ledger: Uint8Array): Promise<void> {
    const name = keyText(keyBytes(ledger));
    if (this.#cleaning.has(name)) return;
    this.#cleaning.add(name);
    const { clock } = this.#options.nodeContext();
    await sleep(clock, replicaLimits.ledgerRestMs);
    this.#cleaning.delete(name);
    await this.#change(ledger, () => ({ answer: undefined }));
  }
}
