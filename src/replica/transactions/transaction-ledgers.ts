/**
 * Commits, aborts and resolves multi-key transactions (T2 to T5 in docs/internals/consensus.md). A
 * ledger is a register that holds many transaction
 * records of one coordinator (core/transactions/ledger.ts).
 *
 * A transaction commits when its coordinator adds a commit record to the ledger. A proposer that wants to replace an intent must first
 * decide its transaction: either the ledger already has the commit, or the proposer adds an abort record, which prevents any later commit.
 * The coordinator gets a short grace period before other nodes abort its transaction.
 *
 * A commit record is removed once later versions of all its keys are chosen. An abort record is removed once the coordinator has given up.
 */

import type { NodeId } from '../../core/config.ts';
import { assert } from '../../core/errors.ts';
import { compareDots, formatDot, type Dot } from '../../core/record/dot.ts';
import { copyOf, keyBytes, keyText } from '../../core/record/key-bytes.ts';
import { openVersionOf, type CountingRecord } from '../../core/record/write-intent.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { tokenOf, type Token } from '../../core/ring/token.ts';
import {
  decodeLedger,
  encodeLedger,
  ledgerKey,
  ledgerNodeOf,
  type LedgerEntry,
} from '../../core/transactions/ledger.ts';
import { sleep } from '../../ports/clock.ts';
import { KeyState } from '../consensus/key-state.ts';
import type { NodeContext } from '../node-context.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { ChangeOutcome, Decision, HeldValue } from '../requests/change-request.ts';
import type { Holders } from '../../core/quorum.ts';
import { readLedger } from './ledger-reads.ts';

/**
 * The state of a transaction that this node coordinates.
 *
 * - `under-way`: pending. It may still commit.
 * - `refused`: aborting. Other nodes may still look up its record.
 * - `ended`: aborted.
 * - `open`: committed, with intents left to resolve.
 * - `closed`: committed and resolved. Its record may be removed.
 */
type StepState = 'under-way' | 'refused' | 'ended' | 'open' | 'closed';

export interface StepLedgersOptions {
  /** The current context, which is replaced when the placement changes. */
  readonly nodeContext: () => NodeContext;
  readonly holdersOf: (token: Token) => Holders;
  /** Runs an atomic update of a key, bypassing admission control. */
  readonly change: <Answer>(
    key: Uint8Array,
    decide: (held: HeldValue | undefined) => Decision<Answer>,
    patienceMs: number,
  ) => Promise<ChangeOutcome<Answer>>;
  /** Resolves the intent on a key. Returns whether an accept quorum holds the result. */
  readonly close: (key: Uint8Array) => Promise<boolean>;
}

export interface Step {
  readonly dot: Dot;
  readonly ledger: Uint8Array;
  /** The keys of its records. */
  readonly keys: readonly Uint8Array[];
}

export interface EnteringStep extends Step {
  /** Whether the transaction's promises can still be relied on. Checked right before each attempt to commit. */
  readonly isValid: () => boolean;
  /** See `ChangeRequest.patienceMs`. */
  readonly patienceMs: number;
}

/** Inspects the transaction records of a ledger, and may add one. It may run several times, and only the last run counts. */
type Edit = (entries: readonly LedgerEntry[]) => { readonly added?: LedgerEntry; readonly answer: unknown };

interface SharedChange {
  readonly edits: Edit[];
  readonly patienceMs: number;
  /** Resolves to the answers of the edits, in order. */
  readonly outcome: Promise<ChangeOutcome<readonly unknown[]>>;
}

export class StepLedgers {
  readonly #options: StepLedgersOptions;
  /** The transaction states by dot. Aborted transactions are remembered for a while. */
  readonly #steps = new Map<string, StepState>();
  /** Ledgers for which a cleanup is scheduled. */
  readonly #cleaning = new Set<string>();
  /** Ledger updates that more edits can still join, by ledger name. */
  readonly #shared = new Map<string, SharedChange>();
  readonly #ledgerOf = new WeakMap<Holders, Uint8Array>();

  constructor(options: StepLedgersOptions) {
    this.#options = options;
  }

  /** Chooses the ledger for a transaction whose first key has this token. Prefers a ledger with the same replicas as that key. */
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

  /** Registers a pending transaction, so that an abort record from another node is kept (T4). `enter` or `refuse` must follow. */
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
   * Aborts a transaction: rolls its intents back, and meanwhile adds an abort record, so that other nodes that find the intents need not
   * wait for the coordinator.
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

  /** Commits a transaction (T2). Resolves to whether it committed, or to undefined if the outcome is unknown. */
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
      // If the commit succeeded after all, `#closeForgotten` finds it in the ledger.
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

  /** Rolls the intents of a committed transaction forward. Its record may then be removed (T5). */
  async close({ dot, ledger, keys }: Step): Promise<void> {
    const name = formatDot(dot);
    const state = this.#steps.get(name);
    assert(state !== 'refused' && state !== 'ended', 'an aborted transaction is never rolled forward');
    this.#steps.set(name, 'open');
    const closed = await this.#closeAll(keys);
    if (!closed.every(Boolean)) {
      // The next update of the ledger finds the commit record, and retries.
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
   * Resolves an intent from memory: returns its before or after image, under the dot of the intent. Undefined unless this node coordinated
   * the transaction and knows its outcome.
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
   * Decides whether the before or the after image of an intent applies (T3). Aborts the transaction if it has not committed within the
   * grace period. Undefined if its ledger is unavailable.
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
      // A silent coordinator gets a shorter grace period: it may have left many intents, and each would cause this wait.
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
   * Updates a ledger, and resolves to the answer of `decide` or to the kind of failure. Edits that arrive before the ledger is read share
   * one update, since each update reads and writes all transaction records.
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

  /** Applies the edits. If this node owns the ledger, also removes the transaction records that are no longer needed. */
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

  /** An abort record is needed until the coordinator has given up (T4), and a commit record until the intents are resolved (T5). */
  #isNeeded({ dot, tookEffect }: LedgerEntry): boolean {
    const state = this.#steps.get(formatDot(dot));
    return tookEffect ? state !== 'closed' : state === 'under-way' || state === 'refused';
  }

  /** Resolves committed transactions from before a restart, and those whose intents could not be resolved earlier. */
  #closeForgotten(ledger: Uint8Array, entries: readonly LedgerEntry[]): void {
    for (const { dot, tookEffect, keys } of entries) {
      if (!tookEffect || this.#steps.has(formatDot(dot))) continue;
      const own = keys.map(copyOf);
      void this.close({ dot: { ...dot }, ledger, keys: own });
    }
  }

  /** Schedules a cleanup for the last records of a ledger. Earlier records are removed whenever another transaction commits. */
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
