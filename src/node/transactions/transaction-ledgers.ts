/**
 * Commits, aborts and resolves multi-key transactions (rules T2 to T5 in docs/internals/consensus.md).
 *
 * A transaction first writes an intent on each of its keys: a provisional version that holds the value before and after the transaction.
 * Its outcome is then recorded in a ledger, a Paxos register that holds the transaction records of one coordinator
 * (core/transactions/ledger.ts).
 *
 * A transaction commits when its coordinator adds a commit record to the ledger. A proposer that wants to replace an intent must first
 * settle the outcome of the intent's transaction: either the ledger already has a commit record, or the proposer adds an abort record,
 * which prevents any later commit. The coordinator gets a short grace period before other nodes abort its transaction.
 *
 * A commit record is removed once Paxos has chosen a later version of each of its keys. An abort record is removed once the coordinator has
 * stopped trying to commit.
 */

import { assert } from '../../core/errors.ts';
import { compareDots, formatDot, type Dot } from '../../core/record/dot.ts';
import { copyKey, keyBytes, keyToString } from '../../core/record/key-bytes.ts';
import { decodeIntent, type Resolution } from '../../core/record/write-intent.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import {
  decodeLedger,
  encodeLedger,
  ledgerKey,
  parseLedgerNode,
  type LedgerEntry,
} from '../../core/transactions/ledger.ts';
import { sleep } from '../../ports/clock.ts';
import { KeyState } from '../consensus/key-state.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { UpdateOutcome, Decision, CurrentValue } from '../requests/api/update-request.ts';
import { readLedger } from '../quorum/ledger-reads.ts';

/**
 * The state of a transaction that this node coordinates.
 *
 * - `pending`: it may still commit.
 * - `aborting`: its intents are being rolled back, and other nodes may still look up its abort record.
 * - `aborted`: this node will never try to commit it.
 * - `committed`: it has intents left to resolve.
 * - `resolved`: committed, with no intents left. Its record may be removed.
 */
type TransactionState = 'pending' | 'aborting' | 'aborted' | 'committed' | 'resolved';

export interface TransactionLedgersOptions {
  /** Returns the current node context. The context is replaced when replica placement changes. */
  readonly nodeContext: () => NodeContext;
  /** Runs an atomic update of a key, bypassing admission control. */
  readonly update: <Result>(
    key: Uint8Array,
    decide: (current: CurrentValue | undefined) => Decision<Result>,
    graceMs: number,
  ) => Promise<UpdateOutcome<Result>>;
  /** Resolves the intent on a key. Returns whether a Paxos accept quorum has stored the resolved version. */
  readonly replaceIntent: (key: Uint8Array) => Promise<boolean>;
}

export interface Transaction {
  readonly dot: Dot;
  readonly ledger: Uint8Array;
  /** The storage keys that the transaction reads or writes. */
  readonly keys: readonly Uint8Array[];
}

export interface CommittingTransaction extends Transaction {
  /** Whether the transaction is still in time, and its replicas are unchanged. Checked right before each attempt to commit. */
  readonly isValid: () => boolean;
  /** Extra time, beyond the request timeout, to find out whether an unconfirmed commit succeeded. See `UpdateRequest.graceMs`. */
  readonly graceMs: number;
}

/** Inspects the transaction records of a ledger, and may add a record. It may run several times, and only the last run takes effect. */
type LedgerEdit = (entries: readonly LedgerEntry[]) => {
  readonly newEntry?: LedgerEntry;
  readonly result: unknown;
};

interface EditBatch {
  readonly edits: LedgerEdit[];
  readonly graceMs: number;
  /** Resolves to the result of each edit, in order. */
  readonly outcome: Promise<UpdateOutcome<readonly unknown[]>>;
}

export class TransactionLedgers {
  readonly #options: TransactionLedgersOptions;
  /**
   * The state of each transaction, by dot. A dot is the transaction's Paxos ballot, which serves as its id. Aborted transactions are
   * remembered for a while.
   */
  readonly #states = new Map<string, TransactionState>();
  /** Ledgers for which a cleanup is scheduled. */
  readonly #scheduledCleanups = new Set<string>();
  /** Pending ledger updates that still accept more edits, by ledger name. */
  readonly #batches = new Map<string, EditBatch>();
  /** The running lookups of outcomes, by dot. All intents of a transaction share one, since each lookup reads the list of all its keys. */
  readonly #resolutions = new Map<string, Promise<Resolution | undefined>>();

  constructor(options: TransactionLedgersOptions) {
    this.#options = options;
  }

  /**
   * Registers a pending transaction, so that cleanup keeps any abort record that another node adds for it (T4). The caller must later call
   * `commit` or `abort`.
   */
  begin(dot: Dot): void {
    this.#states.set(formatDot(dot), 'pending');
  }

  markAborted(dot: Dot): void {
    const state = this.#states.get(formatDot(dot));
    assert(state !== 'committed' && state !== 'resolved', 'a committed transaction must not be aborted');
    this.#states.delete(formatDot(dot));
    this.#states.set(formatDot(dot), 'aborted');
    if (this.#states.size <= replicaLimits.abortCacheSize) return;
    for (const [id, state] of this.#states) {
      if (state !== 'aborted') continue;
      this.#states.delete(id);
      break;
    }
  }

  /**
   * Aborts a transaction: rolls its intents back, and concurrently adds an abort record. The record lets other nodes resolve the intents
   * without waiting for the coordinator.
   */
  async abort({ dot, ledger, keys }: Transaction): Promise<void> {
    const id = formatDot(dot);
    this.#states.set(id, 'aborting');
    const abortWrite = this.#updateLedger(ledger, (entries) => {
      const hasEntry = entries.some((entry) => compareDots(entry.dot, dot) === 0);
      if (hasEntry || this.#states.get(id) !== 'aborting') return { result: undefined };
      return { newEntry: { dot, isCommitted: false, keys: [] }, result: undefined };
    });
    await this.#replaceIntents(keys);
    this.markAborted(dot);
    await abortWrite;
    void this.#scheduleCleanup(ledger);
  }

  /** Commits a transaction (T2). Resolves to whether it committed, or to undefined if the outcome is unknown. */
  async commit({ dot, ledger, keys, isValid, graceMs }: CommittingTransaction): Promise<boolean | undefined> {
    const outcome = await this.#updateLedger(
      ledger,
      (entries) => {
        const existing = entries.find((entry) => compareDots(entry.dot, dot) === 0);
        if (existing !== undefined) return { result: existing.isCommitted };
        if (!isValid()) return { result: false };
        return { newEntry: { dot, isCommitted: true, keys }, result: true };
      },
      graceMs,
    );
    if (outcome.kind === 'unknown') {
      // If the commit succeeded after all, `#recoverCommitted` finds it in the ledger.
      this.#states.delete(formatDot(dot));
      return undefined;
    }
    const isCommitted = outcome.kind === 'done' && outcome.result;
    if (isCommitted) this.#states.set(formatDot(dot), 'committed');
    else {
      this.markAborted(dot);
      void this.#replaceIntents(keys);
      // The ledger may be full of records from before a restart. A cleanup finds them, and rolls them forward.
      if (outcome.kind === 'refused') void this.#scheduleCleanup(ledger);
    }
    return isCommitted;
  }

  /** Rolls the intents of a committed transaction forward. Its commit record may then be removed (T5). By default, each key is rewritten at once. */
  async rollForward(
    { dot, ledger, keys }: Transaction,
    replaceIntents = (): Promise<boolean> => this.#replaceIntents(keys),
  ): Promise<void> {
    const id = formatDot(dot);
    const state = this.#states.get(id);
    assert(state !== 'aborting' && state !== 'aborted', 'an aborted transaction must not be rolled forward');
    this.#states.set(id, 'committed');
    const areReplaced = await replaceIntents();
    if (!areReplaced) {
      // The next update of the ledger finds the commit record, and retries the roll-forward.
      this.#states.delete(id);
      return;
    }
    this.#states.set(id, 'resolved');
    void this.#scheduleCleanup(ledger);
  }

  /** Whether this node coordinated the transaction, and knows that it has committed. */
  hasCommitted(dot: Dot): boolean {
    const state = this.#states.get(formatDot(dot));
    return state === 'committed' || state === 'resolved';
  }

  /** Resolves to whether all intents were replaced. */
  async #replaceIntents(keys: readonly Uint8Array[]): Promise<boolean> {
    let areReplaced = true;
    for (let start = 0; start < keys.length; start += replicaLimits.intentsPerBatch) {
      const batch = keys.slice(start, start + replicaLimits.intentsPerBatch);
      const results = await Promise.all(batch.map((key) => this.#options.replaceIntent(key)));
      areReplaced &&= results.every(Boolean);
    }
    return areReplaced;
  }

  /**
   * Resolves an intent without reading the ledger. Returns the value from before or after the transaction, with the intent's version id.
   * Returns undefined unless this node coordinated the transaction and knows its outcome.
   */
  resolveLocally(intent: StoredRecord): StoredRecord | undefined {
    const { dot } = intent.version;
    const state = this.#states.get(formatDot(dot));
    if (state === undefined || state === 'pending') return undefined;
    const record = decodeIntent(intent)[state === 'committed' || state === 'resolved' ? 'after' : 'before'];
    if (record !== undefined && compareDots(record, dot) === 0) return record;
    const nodeContext = this.#options.nodeContext();
    return new KeyState({ newest: record, floorMs: 0 }, nodeContext.clock.wallNow()).encode(
      intent,
      dot,
      nodeContext,
    ).record;
  }

  /**
   * Decides whether an intent resolves to the value from before or after its transaction (T3). Aborts the transaction if it has not
   * committed within the grace period. Returns undefined if the ledger is unavailable.
   */
  async resolve(intent: StoredRecord): Promise<Resolution | undefined> {
    const { dot } = intent.version;
    const id = formatDot(dot);
    const state = this.#states.get(id);
    if (state === 'aborting' || state === 'aborted') return 'before';
    if (state === 'committed' || state === 'resolved') return 'after';
    let resolution = this.#resolutions.get(id);
    if (resolution === undefined) {
      resolution = this.#awaitOrAbort(intent).finally(() => this.#resolutions.delete(id));
      this.#resolutions.set(id, resolution);
    }
    return await resolution;
  }

  async #awaitOrAbort(intent: StoredRecord): Promise<Resolution | undefined> {
    const { clock, config, observer, replica, silentMs } = this.#options.nodeContext();
    const [{ ledger }, { dot }] = [decodeIntent(intent), intent.version];
    const startedAtMs = clock.monotonicNow();
    const deadlineMs = startedAtMs + config.timing.requestTimeoutMs;
    const graceMs = Math.min(replicaLimits.transactionGraceMs, config.timing.requestTimeoutMs / 4);
    const nodeName = parseLedgerNode(keyBytes(ledger));
    const coordinatorId = config.members.find(({ id }) => id === nodeName)?.id;
    for (;;) {
      const ledgerRead = await readLedger(this.#options.nodeContext(), { ledger, dot }, deadlineMs);
      if (ledgerRead === undefined) return undefined;
      if (ledgerRead.entry !== undefined) return ledgerRead.entry.isCommitted ? 'after' : 'before';
      // On a busy key, a transaction record can come and go between two polls. A later version of the key shows that none will follow.
      if (compareDots(replica.promises.consensusDot(intent.token) ?? dot, dot) > 0) break;
      const waitedMs = clock.monotonicNow() - startedAtMs;
      // An unresponsive coordinator gets a shorter grace period, because it may have left many intents and each would cause this wait.
      const isSilent = coordinatorId !== undefined && silentMs(coordinatorId) >= graceMs;
      if (waitedMs >= (isSilent ? replicaLimits.silentPeerTimeoutMs : graceMs)) break;
      await sleep(clock, replicaLimits.transactionPollMs);
    }
    observer.count('steps.ended');
    const outcome = await this.#updateLedger<Resolution>(ledger, (entries) => {
      const existing = entries.find((entry) => compareDots(entry.dot, dot) === 0);
      if (existing !== undefined) return { result: existing.isCommitted ? 'after' : 'before' };
      return { newEntry: { dot, isCommitted: false, keys: [] }, result: 'before' };
    });
    return outcome.kind === 'done' ? outcome.result : undefined;
  }

  /**
   * Updates a ledger, and resolves to the result of `editLedger` or to the kind of failure. Edits that arrive before the ledger is read are
   * batched into one update, since each update reads and writes all transaction records.
   */
  async #updateLedger<Result>(
    ledger: Uint8Array,
    editLedger: (entries: readonly LedgerEntry[]) => {
      readonly newEntry?: LedgerEntry;
      readonly result: Result;
    },
    graceMs = 0,
  ): Promise<{ readonly kind: 'done'; readonly result: Result } | { readonly kind: 'unknown' | 'refused' }> {
    const ledgerId = keyToString(keyBytes(ledger));
    let batch = this.#batches.get(ledgerId);
    const edit: LedgerEdit = editLedger;
    if (batch === undefined || batch.graceMs < graceMs) {
      const edits = [edit];
      const closeBatch = (): void => {
        if (this.#batches.get(ledgerId)?.edits === edits) this.#batches.delete(ledgerId);
      };
      const outcome = Promise.resolve().then(() => this.#applyEdits(ledger, { edits, graceMs, closeBatch }));
      this.#batches.set(ledgerId, (batch = { edits, graceMs, outcome }));
    } else batch.edits.push(edit);
    const index = batch.edits.length - 1;
    const outcome = await batch.outcome;
    if (outcome.kind === 'done') return { kind: 'done', result: outcome.result[index] as Result };
    return { kind: outcome.kind === 'unknown' ? 'unknown' : 'refused' };
  }

  /** Applies the edits. If this node owns the ledger, also removes the transaction records that are no longer needed. */
  async #applyEdits(
    ledger: Uint8Array,
    { edits, graceMs, closeBatch }: Omit<EditBatch, 'outcome'> & { readonly closeBatch: () => void },
  ): EditBatch['outcome'] {
    const isLocal = this.#isLocalLedger(ledger);
    let retainedEntries: LedgerEntry[] = [];
    let obsoleteEntries: LedgerEntry[] = [];
    const decide = (current: CurrentValue | undefined): Decision<readonly unknown[]> => {
      closeBatch();
      const entries = [...decodeLedger(current?.value)];
      const countBefore = entries.length;
      [retainedEntries, obsoleteEntries] = [[], []];
      for (const entry of entries)
        (!isLocal || this.#mustRetain(entry) ? retainedEntries : obsoleteEntries).push(entry);
      const result = edits.map((edit) => {
        const { newEntry, result: editResult } = edit(entries);
        if (newEntry !== undefined) entries.push(newEntry);
        return editResult;
      });
      if (entries.length === countBefore && obsoleteEntries.length === 0)
        return { mutation: { kind: 'keep' }, result };
      return {
        mutation: { kind: 'put', value: encodeLedger([...retainedEntries, ...entries.slice(countBefore)]) },
        result,
      };
    };
    const outcome = await this.#options.update(ledger, decide, graceMs);
    closeBatch();
    if (!isLocal || outcome.kind !== 'done') return outcome;
    for (const { dot, isCommitted } of obsoleteEntries) if (isCommitted) this.#states.delete(formatDot(dot));
    this.#recoverCommitted(ledger, retainedEntries);
    return outcome;
  }

  #isLocalLedger(ledger: Uint8Array): boolean {
    const { config } = this.#options.nodeContext();
    const prefix = ledgerKey(config.id, 0).subarray(0, -1);
    return prefix.every((byte, index) => ledger[index] === byte);
  }

  /**
   * Whether a transaction record must be kept. An abort record is needed while the transaction is pending or aborting (T4). A commit record
   * is needed until the intents are resolved (T5).
   */
  #mustRetain({ dot, isCommitted }: LedgerEntry): boolean {
    const state = this.#states.get(formatDot(dot));
    return isCommitted ? state !== 'resolved' : state === 'pending' || state === 'aborting';
  }

  /** Rolls forward transactions that committed before a restart, and transactions whose earlier roll-forward failed. */
  #recoverCommitted(ledger: Uint8Array, entries: readonly LedgerEntry[]): void {
    for (const { dot, isCommitted, keys } of entries) {
      if (!isCommitted || this.#states.has(formatDot(dot))) continue;
      const keyCopies = keys.map(copyKey);
      void this.rollForward({ dot: { ...dot }, ledger, keys: keyCopies });
    }
  }

  /** Schedules the removal of obsolete transaction records, in case the ledger becomes idle. On a busy ledger, each commit removes them. */
  async #scheduleCleanup(ledger: Uint8Array): Promise<void> {
    const ledgerId = keyToString(keyBytes(ledger));
    if (this.#scheduledCleanups.has(ledgerId)) return;
    this.#scheduledCleanups.add(ledgerId);
    const { clock } = this.#options.nodeContext();
    await sleep(clock, replicaLimits.ledgerIdleMs);
    this.#scheduledCleanups.delete(ledgerId);
    await this.#updateLedger(ledger, () => ({ result: undefined }));
  }
}
