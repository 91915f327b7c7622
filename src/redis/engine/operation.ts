/**
 * An operation: a unit of work on some keys, such as a command, a script, a transaction or a batch of these. Each key is accessed through a
 * handle (`KeyHandle`), a mutable in-memory copy of its value. An operation runs on behalf of zero or more clients. Once an operation has taken
 * effect, it records its writes in the clients' sessions, raises its keyspace events and sends its pub/sub messages.
 *
 * The work may run several times, each time on fresh handles (`operation-handles.ts`), and at most one run takes effect.
 */

import type { RequestTimeline } from '../../core/latency/request-timeline.ts';
import { errorCodeOf, errorMessageOf } from '../../core/errors.ts';
import { MissingPagesError } from '../../core/btree/missing-pages.ts';
import { isSliced, type MaybeSliced, type Sliced } from '../../core/async/time-slicing.ts';
import { noDot, type Dot } from '../../core/record/dot.ts';
import { keyBytes, keyToString } from '../../core/record/key-bytes.ts';
import type { TimeBounds } from '../../core/clock/time-bounds.ts';
import type { Span } from '../../ports/tracing.ts';
import { replicaLimits } from '../../node/base/replica-limits.ts';
import { ClientPresence, type WaitingClient } from '../../node/requests/admission/departed-clients.ts';
import type { UpdateOutcome, MultiKeyDecision, UpdateInput } from '../../node/requests/api/update-request.ts';
import type { ReadOutcome, WriteOutcome } from '../../node/requests/api/request-outcomes.ts';
import { clientLimits } from '../../serving/client-limits.ts';
import {
  executeOperation,
  type AccessMode,
  type Operation,
} from '../../serving/operations/execute-operation.ts';
import { currentSpan } from './command-span.ts';
import { toStoredKey, type Database } from '../command/database.ts';
import { replaceEmptyKey } from './empty-key.ts';
import type { OperationBody } from '../command/key-handle.ts';
import { fetchListings, tooManyListingsReply, type Listings } from './script-listings.ts';
import { HeldMemory, MemoryLimitError } from '../memory/held-memory.ts';
import type { MergeKind } from './plan.ts';
import { TimeSlicedOperation } from './time-sliced-operation.ts';
import { CommandError, errorReply, nullReply, type ErrorReply, type Reply } from '../protocol/reply.ts';
import { convertGrown } from './run-handler.ts';
import { seedLimit } from './seeded-random.ts';
import type { DatabaseContext, Session } from '../server/session.ts';
import {
  UndeclaredKeyError,
  MissingListingError,
  emitEvents,
  noMutations,
  OperationHandles,
  type HandleMutation,
  type OperationState,
  type OperationMode,
} from './operation-handles.ts';
import {
  formatStoreError,
  isCommandRefusal,
  failureToReply,
  errorToReply,
  toRefusalReply,
  writeErrorToReply,
} from './store-replies.ts';

/** The arguments of a `RedisOperation`. */
export interface OperationRequest<Result = Reply> extends Pick<
  Operation<Result>,
  'graceMs' | 'failedRoundsMax' | 'options' | 'timeline' | 'onRead' | 'onWritten'
> {
  readonly mode: OperationMode;
  /** The declared keys. `work` receives the handle of the first key. */
  readonly keys: readonly Buffer[];
  readonly work: OperationBody<Result>;
  /** Set for a dry run that modifies no value. A plain read never does. */
  readonly sharesValues?: boolean;
  /** See `OperationPlan.mergeKind`. */
  readonly mergeKind?: MergeKind | undefined;
  /** Called before each run, so that a batch can add the requests that have arrived in the meantime. `dot` dates the run's writes. */
  beforeRun?(dot: Dot): void;
  /** Called if the operation fails because the only record that it uses has no quorum, or because the node is overloaded. */
  onUnavailable?(): void;
  /** The tracing span; by default the span of the running command. */
  readonly span?: Span | undefined;
}

/** Receives the result of an operation. Exactly one method is called, once. */
export interface OperationListener<Result> {
  resolve(value: Result | ErrorReply): void;
  /**
   * Called with `UndeclaredKeyError` if the work accesses an undeclared key that cannot be read on demand. An update that is rejected, for any
   * reason, has changed nothing.
   */
  reject(error: unknown): void;
}

const emptyKey = Buffer.alloc(0);

/** Runs a `RedisOperation`, for callers that want a promise. */
export function runOperation<Result>(
  server: DatabaseContext,
  sessions: readonly Session[],
  request: OperationRequest<Result>,
): Promise<Result | ErrorReply> {
  return new Promise((resolve, reject) =>
    new RedisOperation(server, sessions, request).start({ resolve, reject }),
  );
}

/** Returns a listener that closes `memory`, and then calls `listener`. */
function closeBefore<Result>(
  listener: OperationListener<Result>,
  memory: HeldMemory,
): OperationListener<Result> {
  return {
    resolve: (result) => {
      memory.close();
      listener.resolve(result);
    },
    reject: (error) => {
      memory.close();
      listener.reject(error);
    },
  };
}

/** The result of one run. The store answers with the run that took effect, which is not the last one if an earlier proposal was chosen. */
interface RunResult<Result> {
  readonly value: Result | ErrorReply | MissingListingError;
  /** Undefined if the run was aborted. */
  readonly handles: OperationHandles | undefined;
  readonly mutations: readonly HandleMutation[];
}

type OperationDecision<Result> = MultiKeyDecision<RunResult<Result>>;

/** The clients of a batch as one client, which has given up only if all of them have. */
class BatchPresence extends ClientPresence {
  readonly #sessions: readonly Session[];

  constructor(sessions: readonly Session[]) {
    super();
    this.#sessions = sessions;
    this.hasDroppedWrite = sessions.every(({ presence }) => presence.hasDroppedWrite);
    for (const { presence } of sessions) {
      this.stallCountAtSend = Math.max(this.stallCountAtSend, presence.stallCountAtSend);
      this.hasLeftAtOnce ||= presence.hasLeftAtOnce;
    }
  }

  override onDrop(): void {
    for (const { presence } of this.#sessions) presence.onDrop();
  }
}

/** The operation is itself the request that the store receives. If it has clients, it is skipped once all of them have disconnected. */
export class RedisOperation<Result> implements Operation<RunResult<Result>>, OperationState, WaitingClient {
  readonly server: DatabaseContext;
  readonly sessions: readonly Session[];
  readonly runMode: OperationMode;
  readonly mode: AccessMode;
  readonly sharesValues: boolean;
  readonly declaredKeys: readonly Buffer[];
  readonly name: Buffer;
  readonly key: Uint8Array;
  readonly keys: readonly Uint8Array[] | undefined;
  readonly client: WaitingClient;
  readonly graceMs: number | undefined;
  readonly failedRoundsMax: number | undefined;
  readonly isMerge: boolean;
  readonly yieldsToContention: boolean;
  readonly options: Operation<Result>['options'];
  readonly seed: number;
  readonly listings: Listings | undefined;
  readonly held: HeldMemory | undefined;
  readonly span: Span | undefined;
  readonly timeline: RequestTimeline | undefined;
  readonly #request: OperationRequest<Result>;
  readonly #slicedOperation: TimeSlicedOperation<OperationDecision<Result>>;
  readonly #startedAtMs: number;
  /** The memory of `listings`, which outlives a run. The operation that fetches the first page closes it. */
  #listingMemory: HeldMemory | undefined;
  #isPaused = false;
  /** Whether any run has produced changes. */
  #hasMutated = false;
  /** The handles and changes of the last run. */
  #handles: OperationHandles | undefined;
  #mutations = noMutations;

  /** `listings` are the key listings (pages of `SCAN` results) that have been fetched for the work so far. */
  constructor(
    server: DatabaseContext,
    sessions: readonly Session[],
    request: OperationRequest<Result>,
    listings?: Listings,
  ) {
    const { keys, mergeKind } = request;
    const { database } = server;
    this.server = server;
    this.sessions = sessions;
    this.runMode = keys.length === 0 ? 'no key' : request.mode;
    this.mode = this.runMode === 'dry run' ? 'plain read' : this.runMode;
    this.sharesValues = this.runMode === 'plain read' || request.sharesValues === true;
    this.declaredKeys = keys;
    this.name = keys[0] ?? emptyKey;
    this.key = database.index === 0 ? replaceEmptyKey(this.name) : toStoredKey(database, this.name);
    this.keys = keys.length > 1 ? storedKeysOf(database, keys.slice(1)) : undefined;
    this.client = (this.mode === 'update' ? undefined : sessions[0]) ?? this;
    this.graceMs = request.graceMs;
    this.failedRoundsMax = request.failedRoundsMax;
    this.isMerge = mergeKind !== undefined;
    this.yieldsToContention = mergeKind === 'yielding';
    this.#slicedOperation = new TimeSlicedOperation(
      mergeKind === 'competing' ? clientLimits.competingMergeCpuMsMax : clientLimits.operationCpuMsMax,
    );
    this.options = request.options;
    this.seed = server.random.below(seedLimit);
    this.listings = listings;
    this.held =
      this.runMode === 'plain read' || this.runMode === 'plain write' ? undefined : new HeldMemory();
    this.span = server.isTraced ? (request.span ?? currentSpan()) : undefined;
    this.timeline = request.timeline;
    this.#request = request;
    this.#startedAtMs = this.mode === 'update' ? server.wallNow() : 0;
  }

  start(listener: OperationListener<Result>): void {
    try {
      executeOperation(this.server, this).then(
        this.#onOutcome.bind(this, listener),
        this.#onThrown.bind(this, listener),
      );
    } catch (error) {
      this.#onThrown(listener, error);
    }
  }

  #onOutcome(listener: OperationListener<Result>, outcome: UpdateOutcome<RunResult<Result>>): void {
    // The store may refuse a paused run, whose script would then count as running for ever.
    if (this.#isPaused) this.#slicedOperation.discard();
    this.held?.close();
    if (this.mode === 'update') this.#recordTransaction();
    let value: RunResult<Result>['value'];
    try {
      value = outcome.kind === 'done' ? this.#onDone(outcome.result, outcome) : this.#onFailed(outcome);
    } catch (error) {
      return this.#onThrown(listener, error);
    }
    if (!(value instanceof MissingListingError)) return listener.resolve(value);
    const memory = this.#listingMemory ?? new HeldMemory();
    void this.#restartWithListing(
      value,
      memory,
      this.#listingMemory === undefined ? closeBefore(listener, memory) : listener,
    );
  }

  #recordTransaction(): void {
    const { node, history } = this.server;
    const { prefixes } = history.traffic;
    const startedAtMs = this.#startedAtMs;
    const script = this.#handles?.sampleScript();
    if (script !== undefined) prefixes.recordScript(node, { ...script, startedAtMs }, script.count);
    if (this.yieldsToContention) return;
    // The members of a merge may be unrelated, so one of its scripts stands for it.
    if (this.isMerge && script !== undefined)
      return prefixes.recordTransaction(node, { ...script, startedAtMs });
    const reads = this.#handles?.transactionReads;
    if (reads !== undefined)
      prefixes.recordTransaction(node, { startedAtMs, reads, listKeys: () => this.#usedKeys });
  }

  #onFailed(outcome: Exclude<UpdateOutcome<unknown>, { readonly kind: 'done' }>): ErrorReply {
    const isUnavailable = 'code' in outcome && ['QUORUM_NOT_MET', 'OVERLOADED'].includes(outcome.code);
    if (isUnavailable && this.#request.onUnavailable !== undefined && this.#usesOneRecord)
      this.#request.onUnavailable();
    const reply = failureToReply(outcome, this.mode);
    if (outcome.kind !== 'refused' || this.mode !== 'update') return reply;
    const isTooSlow = outcome.silence?.isTimeout === true && outcome.silence.replicas.length === 0;
    return toRefusalReply(isTooSlow ? { ...reply, isTooSlow } : reply);
  }

  #onThrown(listener: OperationListener<Result>, error: unknown): void {
    if (this.#isPaused) this.#slicedOperation.discard();
    this.held?.close();
    // The store reports a refused update as an outcome. After an exception, the update may have been committed.
    if (this.mode === 'update' && this.#hasMutated) listener.resolve(writeErrorToReply(error));
    else listener.reject(error);
  }

  /** Reads the key listing that an aborted run requested, and runs the operation again. */
  async #restartWithListing(
    { query }: MissingListingError,
    memory: HeldMemory,
    listener: OperationListener<Result>,
  ): Promise<void> {
    const { server, sessions } = this;
    // All clients of a batch have the same user, so the keys can be listed on behalf of any of them.
    const session = sessions.find(({ isDisconnected }) => !isDisconnected) ?? sessions[0];
    if (session === undefined) return listener.resolve(toRefusalReply(tooManyListingsReply));
    this.timeline?.enter('undeclared-keys');
    const listings = await fetchListings(session, query, this.listings, memory);
    this.timeline?.enter('replicas');
    if ('kind' in listings) return listener.resolve(toRefusalReply(listings));
    const rerun = new RedisOperation(server, sessions, this.#request, listings);
    rerun.#listingMemory = memory;
    rerun.start(listener);
  }

  /** Whether all clients have disconnected. */
  get isDisconnected(): boolean {
    return this.sessions.length > 0 && this.sessions.every((session) => session.isDisconnected);
  }

  get presence(): ClientPresence | undefined {
    return this.sessions.length > 1 ? new BatchPresence(this.sessions) : this.sessions[0]?.presence;
  }

  /** A batch checks the deadline of each of its requests itself. */
  get clientDeadlineMs(): number | undefined {
    return this.sessions.length === 1 ? this.sessions[0]?.clientDeadlineMs : undefined;
  }

  /** The declared keys, and the keys that the last run accessed, in stored form. */
  get #usedKeys(): readonly Uint8Array[] {
    return [...storedKeysOf(this.server.database, this.declaredKeys), ...(this.#handles?.storedKeys ?? [])];
  }

  get #usesOneRecord(): boolean {
    const { node } = this.server;
    const keys = this.#usedKeys;
    return new Set(keys.map((key) => keyToString(keyBytes(node.groupOf(key) ?? key)))).size === 1;
  }

  readonly decide = (
    current: UpdateInput,
    time: TimeBounds,
    dot: Dot = noDot,
  ): OperationDecision<Result> | 'unfinished' => {
    this.#isPaused = false;
    try {
      const decision = this.#slicedOperation.runSlice(current.fingerprint, () =>
        this.#run(current, time, dot),
      );
      this.#isPaused = decision === 'unfinished';
      return decision;
    } catch (error) {
      if (error instanceof MissingPagesError || error instanceof UndeclaredKeyError) throw error;
      if (error instanceof MemoryLimitError) {
        // Free the memory at once, so that the operations that competed for it can finish.
        this.#handles = undefined;
        this.held?.reset();
      }
      const value = error instanceof MissingListingError ? error : toRefusalReply(this.#toAbortReply(error));
      return { mutations: [], result: { value, handles: undefined, mutations: [] } };
    }
  };

  /** A run that has missed a page would miss it again, so the page must be loaded first. The limit on keys bounds a run's memory. */
  readonly canLookAhead = (): boolean =>
    this.#isPaused &&
    this.#handles?.isInLongCommand === true &&
    !this.#slicedOperation.hasMissedPages &&
    this.#handles.keyCount <= replicaLimits.snapshotRecordsMax;

  #run(current: UpdateInput, time: TimeBounds, dot: Dot): MaybeSliced<OperationDecision<Result>> {
    // No request may join once a listing was read, because the listing would be older than that request.
    if (this.listings === undefined) this.#request.beforeRun?.(dot);
    if (this.timeline !== undefined) this.timeline.runs++;
    const handles = (this.#handles = new OperationHandles(this, current, time));
    const result = this.#request.work(handles.firstHandle);
    return isSliced(result) || handles.grownHandles !== undefined
      ? this.#endSlicedRun(handles, result)
      : this.#endRun(handles, result);
  }

  *#endSlicedRun(handles: OperationHandles, work: MaybeSliced<Result>): Sliced<OperationDecision<Result>> {
    const value = isSliced(work) ? yield* work : work;
    if (handles.grownHandles !== undefined) yield* convertGrown(handles);
    return this.#endRun(handles, value);
  }

  #endRun(handles: OperationHandles, value: Result): OperationDecision<Result> {
    const mutations = (this.#mutations = handles.mutations);
    this.#hasMutated ||= mutations.length > 0;
    return { mutations, result: { value, handles, mutations } };
  }

  #toAbortReply(error: unknown): ErrorReply {
    if (error instanceof CommandError || this.mode !== 'update') return errorToReply(error);
    return errorReply(formatStoreError(errorCodeOf(error), `${errorMessageOf(error)}; nothing was changed`));
  }

  onRead(read: ReadOutcome): ReadOutcome {
    if (this.runMode === 'plain read') this.sessions[0]?.onRead(read);
    return this.#request.onRead?.(read) ?? read;
  }

  onWritten(outcome: WriteOutcome, index: number): void {
    this.#request.onWritten?.(outcome, index);
    if (outcome.kind === 'stored') this.#onApplied(this.#mutations.slice(index, index + 1), outcome);
    else if (outcome.kind === 'unknown') this.#onApplied([], outcome);
  }

  /** Called once a run has taken effect. */
  #onDone(
    { value, handles, mutations }: RunResult<Result>,
    outcome: WriteSummary,
  ): RunResult<Result>['value'] {
    if (this.mode === 'update' && mutations.length > 0) this.#onApplied(mutations, outcome);
    // Even the error of an aborted run, such as `WRONGTYPE`, can show that a key exists.
    (handles ?? this.#handles)?.reportSeenKeys();
    void handles?.messages?.send();
    return value;
  }

  /** Records applied changes in the clients' sessions, and raises their keyspace events. */
  #onApplied(mutations: readonly HandleMutation[], { acknowledged, dot = noDot }: WriteSummary): void {
    const { keyspaceEvents, node, history } = this.server;
    history.traffic.prefixes.recordWrites(mutations);
    for (const session of this.sessions) {
      session.recordAckCount(acknowledged);
      const { missingKeys } = session;
      if (missingKeys !== undefined)
        for (const { key } of mutations) missingKeys.markWritten(node.groupOf(key));
      if (session.writtenVersions === undefined) continue;
      for (const { key, mutation } of mutations) {
        // A key in a key group is stored inside the group's record. Deleting it leaves no tombstone, so there is no version to record.
        const leavesNoTombstone = mutation.kind === 'delete' && node.groupOf(key) !== undefined;
        session.writtenVersions.set(keyToString(keyBytes(key)), leavesNoTombstone ? noDot : dot);
      }
    }
    if (keyspaceEvents.isEnabled) emitEvents(this.server, mutations);
  }
}

function storedKeysOf(database: Database, keys: readonly Buffer[]): readonly Uint8Array[] {
  return keys.map((key) => replaceEmptyKey(toStoredKey(database, key)));
}

interface WriteSummary {
  readonly acknowledged: number;
  readonly dot: Dot | undefined;
}

/**
 * Runs the parts of an operation, such as the commands of a transaction, in order. A refusal (`isCommandRefusal`) becomes the reply of
 * the part that threw it. Any other error aborts all parts. `afterEach` decides whether to continue, pause or stop.
 */
export function* runInOrder<Item>(
  items: readonly Item[],
  run: (item: Item) => MaybeSliced<Reply>,
  afterEach: (reply: Reply) => 'continue' | 'pause' | 'stop',
): Sliced<readonly Reply[]> {
  const replies: Reply[] = [];
  let missingPages: MissingPagesError | undefined;
  for (const item of items) {
    let action: ReturnType<typeof afterEach>;
    try {
      let reply: Reply;
      try {
        const result = run(item);
        reply = isSliced(result) ? yield* result : result;
      } catch (error) {
        if (!isCommandRefusal(error)) throw error;
        reply = error.reply;
      }
      replies.push(reply);
      action = afterEach(reply);
    } catch (error) {
      // After a missing page, the later parts run on wrong values, so their errors mean nothing.
      if (!(error instanceof MissingPagesError)) throw missingPages ?? error;
      // Continue, so that later parts report their missing B+tree pages too and all pages can be fetched at once.
      missingPages ??= error;
      action = afterEach(nullReply);
    }
    if (action === 'stop') break;
    if (action === 'pause') yield;
  }
  if (missingPages !== undefined) throw missingPages;
  return replies;
}
