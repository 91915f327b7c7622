/**
 * An operation: a unit of work on some keys, such as a command, a script, a transaction or a batch of these. Each key is accessed through a
 * cell (`KeyCell`), a mutable in-memory copy of its value. An operation runs on behalf of zero or more clients. Once an operation has taken
 * effect, it records its writes in the clients' sessions, raises its keyspace events and sends its pub/sub messages.
 *
 * The work may run several times, each time on fresh cells (`operation-cells.ts`), and at most one run takes effect.
 */

import { errorCodeOf, errorMessageOf } from '../../../core/errors.ts';
import { MissingPages } from '../../../core/pages/page-tree.ts';
import { afterParts, isInParts, type MaybeParts, type Parts } from '../../../core/async/time-slicing.ts';
import { noDot, type Dot } from '../../../core/record/dot.ts';
import { keyBytes, keyText } from '../../../core/record/key-bytes.ts';
import type { TimeBounds } from '../../../core/clock/time-bounds.ts';
import type { Span } from '../../../ports/tracing.ts';
import type { WaitingClient } from '../../../replica/requests/admission/admission-gate.ts';
import type {
  ChangeOutcome,
  DecisionOnKeys,
  KeysToChange,
} from '../../../replica/requests/api/update-request.ts';
import type { ReadOutcome, WriteOutcome } from '../../../replica/requests/api/request-outcomes.ts';
import { carryOut, type Way, type Work } from '../../operations/execute-operation.ts';
import { currentSpan } from '../command/command-span.ts';
import { storedKeyOf, type Database } from '../databases/database.ts';
import type { KeyListing, Repeated } from './key-cell.ts';
import { listKeys } from '../keys/key-pages.ts';
import { LongOperation } from './time-sliced-operation.ts';
import { listingsMax } from '../redis-limits.ts';
import { CommandError, errorReply, nullReply, type ErrorReply, type Reply } from '../protocol/reply.ts';
import { seedsMax } from './seeded-random.ts';
import type { ServerView, Session } from '../session.ts';
import {
  KeyWanted,
  ListingWanted,
  nameOfQuery,
  noChanges,
  OperationCells,
  type CellChange,
  type OperationOfClients,
  type OperationPath,
} from './operation-cells.ts';
import {
  errorTextOf,
  isRefusalOfCommand,
  replyOfFailure,
  replyOfThrown,
  replyOfThrownWrite,
} from './store-replies.ts';

/** The arguments of an `Operation`. */
export interface WantedOperation<Answer = Reply> extends Pick<
  Work<Answer>,
  'graceMs' | 'options' | 'onRead' | 'onWritten'
> {
  readonly way: OperationPath;
  /** The declared keys. `work` receives the cell of the first key. */
  readonly keys: readonly Buffer[];
  readonly work: Repeated<Answer>;
  /** Set for a dry run that modifies no value. A plain read never does. */
  readonly sharesValues?: boolean;
  /** Called before each run, so that a batch can add the requests that have arrived in the meantime. */
  join?(): void;
  /** Called if the operation fails because the only record that it uses has no quorum, or because the node is overloaded. */
  onUnavailable?(): void;
  /** The tracing span; by default the span of the running command. */
  readonly span?: Span | undefined;
}

/** Receives the result of an operation. Exactly one method is called, once. */
export interface OperationListener<Answer> {
  resolve(answer: Answer | ErrorReply): void;
  /** Called with `KeyWanted` if the work accesses an undeclared key that cannot be read on demand. */
  reject(error: unknown): void;
}

type Listings = ReadonlyMap<string, KeyListing>;

const noKey = Buffer.alloc(0);

/** Runs an `Operation`, for callers that want a promise. */
export function runOperation<Answer>(
  server: ServerView,
  sessions: readonly Session[],
  wanted: WantedOperation<Answer>,
): Promise<Answer | ErrorReply> {
  return new Promise((resolve, reject) => new Operation(server, sessions, wanted).start({ resolve, reject }));
}

const tooManyListings = errorReply(
  `ERR a script may list at most ${listingsMax} pages of keys; nothing was changed. Return the cursor from the script, and continue in another call`,
);

/** The result of one run. The store answers with the run that took effect, which is not the last one if an earlier proposal was chosen. */
interface Run<Answer> {
  readonly answer: Answer | ErrorReply | ListingWanted;
  /** Undefined if the run was aborted. */
  readonly cells: OperationCells | undefined;
  readonly changes: readonly CellChange[];
}

type OperationDecision<Answer> = DecisionOnKeys<Run<Answer>>;

/** The operation is itself the request that the store receives. If it has clients, it is skipped once all of them have disconnected. */
export class Operation<Answer> implements Work<Run<Answer>>, OperationOfClients, WaitingClient {
  readonly server: ServerView;
  readonly sessions: readonly Session[];
  readonly path: OperationPath;
  readonly way: Way;
  readonly sharesValues: boolean;
  readonly declaredKeys: readonly Buffer[];
  readonly name: Buffer;
  readonly key: Uint8Array;
  readonly keys: readonly Uint8Array[] | undefined;
  readonly client: WaitingClient;
  readonly graceMs: number | undefined;
  readonly options: Work<Answer>['options'];
  readonly seed: number;
  readonly listings: Listings | undefined;
  readonly span: Span | undefined;
  readonly #wanted: WantedOperation<Answer>;
  readonly #work = new LongOperation<OperationDecision<Answer>>();
  /** Whether any run has produced changes. */
  #hasChanged = false;
  /** The cells and changes of the last run. */
  #cells: OperationCells | undefined;
  #changes = noChanges;

  /** `listings` are the key listings (pages of `SCAN` results) that the work has requested so far. */
  constructor(
    server: ServerView,
    sessions: readonly Session[],
    wanted: WantedOperation<Answer>,
    listings?: Listings,
  ) {
    const { keys } = wanted;
    const { database } = server;
    this.server = server;
    this.sessions = sessions;
    this.path = keys.length === 0 ? 'no key' : wanted.way;
    this.way = this.path === 'look' ? 'plain read' : this.path;
    this.sharesValues = this.path === 'plain read' || wanted.sharesValues === true;
    this.declaredKeys = keys;
    this.name = keys[0] ?? noKey;
    this.key = database.index === 0 ? this.name : storedKeyOf(database, this.name);
    this.keys = keys.length > 1 ? storedKeysOf(database, keys.slice(1)) : undefined;
    this.client = (this.way === 'change' ? undefined : sessions[0]) ?? this;
    this.graceMs = wanted.graceMs;
    this.options = wanted.options;
    this.seed = server.random.below(seedsMax);
    this.listings = listings;
    this.span = server.isTraced ? (wanted.span ?? currentSpan()) : undefined;
    this.#wanted = wanted;
  }

  start(listener: OperationListener<Answer>): void {
    try {
      carryOut(this.server, this).then(
        this.#onOutcome.bind(this, listener),
        this.#onThrown.bind(this, listener),
      );
    } catch (error) {
      this.#onThrown(listener, error);
    }
  }

  #onOutcome(listener: OperationListener<Answer>, outcome: ChangeOutcome<Run<Answer>>): void {
    let answer: Run<Answer>['answer'];
    try {
      answer = outcome.kind === 'done' ? this.#onDone(outcome.answer, outcome) : this.#onFailed(outcome);
    } catch (error) {
      return this.#onThrown(listener, error);
    }
    if (answer instanceof ListingWanted) void this.#restartWithListing(answer, listener);
    else listener.resolve(answer);
  }

  #onFailed(outcome: Exclude<ChangeOutcome<unknown>, { readonly kind: 'done' }>): ErrorReply {
    const isUnavailable = 'code' in outcome && ['QUORUM_NOT_MET', 'OVERLOADED'].includes(outcome.code);
    if (isUnavailable && this.#isOnOneRecord) this.#wanted.onUnavailable?.();
    return replyOfFailure(outcome, this.way);
  }

  #onThrown(listener: OperationListener<Answer>, error: unknown): void {
    // The store reports a refused update as an outcome. After an exception, the update may have been committed.
    if (this.way === 'change' && this.#hasChanged) listener.resolve(replyOfThrownWrite(error));
    else listener.reject(error);
  }

  /** Reads the key listing that an aborted run requested, and runs the operation again. */
  async #restartWithListing({ query }: ListingWanted, listener: OperationListener<Answer>): Promise<void> {
    const { server, sessions } = this;
    const listings = new Map(this.listings);
    // All clients of a batch have the same user, so the keys can be listed on behalf of any of them.
    const session = sessions.find(({ isGone }) => !isGone) ?? sessions[0];
    if (session === undefined || listings.size >= listingsMax) return listener.resolve(tooManyListings);
    const listing = await listKeys(session, query).catch(replyOfThrown);
    if ('kind' in listing) return listener.resolve(listing);
    new Operation(server, sessions, this.#wanted, listings.set(nameOfQuery(query), listing)).start(listener);
  }

  /** Whether all clients have disconnected. */
  get isGone(): boolean {
    return this.sessions.length > 0 && this.sessions.every((session) => session.isGone);
  }

  get sentAfterStalls(): number {
    return this.sessions.reduce((latest, { sentAfterStalls = 0 }) => Math.max(latest, sentAfterStalls), 0);
  }

  /** Whether the declared keys, and the keys that the last run accessed, are all stored in one record. */
  get #isOnOneRecord(): boolean {
    const { node, database } = this.server;
    const keys = [...storedKeysOf(database, this.declaredKeys), ...(this.#cells?.storedKeys ?? [])];
    return new Set(keys.map((key) => keyText(keyBytes(node.groupOf(key) ?? key)))).size === 1;
  }

  readonly decide = (held: KeysToChange, time: TimeBounds): OperationDecision<Answer> | 'unfinished' => {
    try {
      return this.#work.goOn(held.versionOf, () => this.#run(held, time));
    } catch (error) {
      if (error instanceof MissingPages || error instanceof KeyWanted) throw error;
      const answer = error instanceof ListingWanted ? error : this.#replyOfAbort(error);
      return { changes: [], answer: { answer, cells: undefined, changes: [] } };
    }
  };

  #run(held: KeysToChange, time: TimeBounds): MaybeParts<OperationDecision<Answer>> {
    // No request may join once a listing was read, because the listing would be older than that request.
    if (this.listings === undefined) this.#wanted.join?.();
    const cells = (this.#cells = new OperationCells(this, held, time));
    const work = this.#wanted.work(cells.first);
    return isInParts(work) ? afterParts(work, this.#endRun.bind(this, cells)) : this.#endRun(cells, work);
  }

  #endRun(cells: OperationCells, answer: Answer): OperationDecision<Answer> {
    const changes = (this.#changes = cells.changes);
    this.#hasChanged ||= changes.length > 0;
    return { changes, answer: { answer, cells, changes } };
  }

  #replyOfAbort(error: unknown): ErrorReply {
    if (error instanceof CommandError || this.way !== 'change') return replyOfThrown(error);
    return errorReply(errorTextOf(errorCodeOf(error), `${errorMessageOf(error)}; nothing was changed`));
  }

  onRead(read: ReadOutcome): ReadOutcome {
    if (this.path === 'plain read') this.sessions[0]?.onRead(read);
    return this.#wanted.onRead?.(read) ?? read;
  }

  onWritten(outcome: WriteOutcome, at: number): void {
    this.#wanted.onWritten?.(outcome, at);
    if (outcome.kind === 'stored') this.#tell(this.#changes.slice(at, at + 1), outcome);
    else if (outcome.kind === 'unknown') this.#tell([], outcome);
  }

  /** Called once a run has taken effect. */
  #onDone({ answer, cells, changes }: Run<Answer>, outcome: Written): Run<Answer>['answer'] {
    if (this.way === 'change' && changes.length > 0) this.#tell(changes, outcome);
    void cells?.messages?.send();
    return answer;
  }

  /** Records applied changes in the clients' sessions, and raises their keyspace events. */
  #tell(changes: readonly CellChange[], { acknowledged, dot = noDot }: Written): void {
    const { keyEvents, node } = this.server;
    for (const session of this.sessions) {
      session.countHolders(acknowledged);
      if (session.changed === undefined) continue;
      for (const { key, change } of changes) {
        // A key in a key group is stored inside the group's record. Deleting it leaves no tombstone, so there is no version to record.
        const isGone = change.kind === 'delete' && node.groupOf(key) !== undefined;
        session.changed.set(keyText(keyBytes(key)), isGone ? noDot : dot);
      }
    }
    if (keyEvents.isOn) for (const { cell } of changes) keyEvents.tell(cell.name, cell.events, cell.database);
  }
}

function storedKeysOf(database: Database, keys: readonly Buffer[]): readonly Uint8Array[] {
  return keys.map((key) => storedKeyOf(database, key));
}

interface Written {
  readonly acknowledged: number;
  readonly dot: Dot | undefined;
}

/**
 * Runs the parts of an operation, such as the commands of a transaction, in order. A refusal (`isRefusalOfCommand`) becomes the reply of
 * the part that threw it. Any other error aborts all parts. `afterEach` decides whether to continue, pause or stop.
 */
export function* runInOrder<Part>(
  parts: readonly Part[],
  run: (part: Part) => MaybeParts<Reply>,
  afterEach: (reply: Reply) => 'continue' | 'pause' | 'stop',
): Parts<readonly Reply[]> {
  const replies: Reply[] = [];
  let missing: MissingPages | undefined;
  for (const part of parts) {
    let next: ReturnType<typeof afterEach>;
    try {
      let reply: Reply;
      try {
        const work = run(part);
        reply = isInParts(work) ? yield* work : work;
      } catch (error) {
        if (!isRefusalOfCommand(error)) throw error;
        reply = error.reply;
      }
      replies.push(reply);
      next = afterEach(reply);
    } catch (error) {
      // After a missing page, the later parts run on wrong values, so their errors mean nothing.
      if (!(error instanceof MissingPages)) throw missing ?? error;
      // Continue, so that later parts report their missing B+tree pages too and all pages can be fetched at once.
      missing ??= error;
      next = afterEach(nullReply);
    }
    if (next === 'stop') break;
    if (next === 'pause') yield;
  }
  if (missing !== undefined) throw missing;
  return replies;
}
