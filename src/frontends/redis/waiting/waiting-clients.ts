/**
 * Clients that wait until a key has something for them (`BLPOP` and its kin).
 *
 * Clients wait at their own node, in one line for each key. A line follows the versions of its key at the
 * owners, and reads the key at news. If there is something, one change serves as many clients as the value
 * lasts for, in the order in which they came. So an empty key causes no writes, however many clients wait.
 * Lines at other nodes compete, and the owners decide.
 *
 * An element that was taken for a client that has gone meanwhile is put back. A client is told that its keys
 * are empty only after a read has confirmed it.
 */

import { formatDot } from '../../../core/record/dot.ts';
import type { VersionDigest } from '../../../core/record/record.ts';
import type { Span } from '../../../ports/tracing.ts';
import { clientLimits } from '../../client-limits.ts';
import { storedKeyOf } from '../database.ts';
import type { KeyCell, Repeated } from '../key-cell.ts';
import { turnMsMax } from '../redis-limits.ts';
import { CommandError, errorReply, type ErrorReply, type Reply } from '../reply.ts';
import type { ServerView, Session, SessionWaiter } from '../session.ts';
import { runStep, type WantedStep } from '../step.ts';
import { isTemporary, replyOfThrown } from '../store-replies.ts';
import { nothingTaken, WaitIsOver, type Taken, type Want } from './want.ts';
import { newestOf } from '../../../replica/requests/request-outcomes.ts';

/**
 * The client has left before its wait was over. If it still listens, it sees its connection end, and may wait
 * on a new connection.
 */
export const leftWaiting: Reply = { kind: 'several', replies: [] };

const noPermission = errorReply('NOPERM No permissions to access a key');
/** The longest time that a timer takes. */
const timerMsMax = 2 ** 31 - 1;

export class Waiter implements SessionWaiter {
  readonly session: Session;
  readonly want: Want;
  readonly span: Span | undefined;
  /** Its lines, with the places of their keys in its want. */
  readonly lines = new Map<Line, number>();
  /** A line is taking something for this client, and other lines skip the client. */
  isBusy = false;
  readonly passedOver = new Set<Line>();
  cancelTimer: () => void = () => undefined;
  readonly #settle: (reply: Reply) => void;
  #isAnswered = false;
  /** Ends the wait if a line takes nothing for the client after all. */
  #last: (() => void) | undefined;

  constructor(session: Session, want: Want, settle: (reply: Reply) => void) {
    this.session = session;
    this.want = want;
    this.span = session.span;
    this.#settle = settle;
  }

  get isAnswered(): boolean {
    return this.#isAnswered;
  }

  /** Whether something may be taken for this client. */
  get isOpen(): boolean {
    return !this.#isAnswered && this.#last === undefined && !this.session.isGone;
  }

  answer(reply: Reply): void {
    if (this.#isAnswered) return;
    this.#isAnswered = true;
    this.cancelTimer();
    this.session.waiter = undefined;
    for (const line of this.lines.keys()) line.leave(this);
    this.#settle(reply);
  }

  /** Ends the wait with this answer, unless something is being taken for the client now. */
  end(reply: Reply): void {
    this.#endBy(() => this.answer(reply));
  }

  /** The client has gone. */
  leave(): void {
    this.end(leftWaiting);
  }

  /** Ends the wait by closing the connection: its client then asks another node. */
  hangUp(): void {
    this.#endBy(() => this.session.hangUp('waits_elsewhere'));
  }

  #endBy(end: () => void): void {
    this.#last ??= end;
    if (!this.isBusy) this.#last();
  }

  /** A line has taken nothing for this client. */
  release(): void {
    this.isBusy = false;
    this.#last?.();
    for (const line of this.passedOver) void line.lookAnew();
    this.passedOver.clear();
  }
}

/** The result of a look at a key. */
interface Found {
  /** Clients that are answered without a change. */
  readonly answers: ReadonlyMap<Waiter, Reply>;
  /** The first clients for whom a change would take something. */
  readonly turn: readonly Waiter[];
}

/** The things that one run of a change takes, and the expiry of the key before it. */
interface Given {
  readonly taken: ReadonlyMap<Waiter, Taken>;
  readonly expiresAtMs: number;
}

const nothingGiven: Given = { taken: new Map(), expiresAtMs: 0 };

/** The clients that wait for one key. */
class Line {
  readonly key: Buffer;
  /** Why the last look failed. */
  problem: Reply | undefined;
  readonly #server: ServerView;
  readonly #onEmpty: () => void;
  readonly #waiters = new Set<Waiter>();
  /** The version that was seen last; only new clients have yet to try it. */
  #seen: string | undefined;
  /** New clients that came after the last look began. Its read may lack a write that they have seen acknowledged. */
  readonly #arrived = new Set<Waiter>();
  /** New clients at their first look: only then is a key of another type an error. */
  readonly #entering = new Set<Waiter>();
  /** The look that is under way or was the last one, and the one that follows. */
  #current = Promise.resolve();
  #next: Promise<void> | undefined;
  #endWatch: (() => void) | undefined;
  #cancelRetry: (() => void) | undefined;

  constructor(server: ServerView, key: Buffer, onEmpty: () => void) {
    this.#server = server;
    this.key = key;
    this.#onEmpty = onEmpty;
  }

  /** Takes a new client, and looks at the key for it. */
  join(waiter: Waiter, at: number): Promise<void> {
    this.#waiters.add(waiter);
    this.#arrived.add(waiter);
    waiter.lines.set(this, at);
    return this.look();
  }

  leave(waiter: Waiter): void {
    this.#arrived.delete(waiter);
    this.#entering.delete(waiter);
    if (!this.#waiters.delete(waiter) || this.#waiters.size > 0) return;
    this.#endWatch?.();
    this.#cancelRetry?.();
    this.#onEmpty();
  }

  /** Looks at the key for all clients, even if the version is the same. */
  lookAnew(): Promise<void> {
    this.#seen = undefined;
    return this.look();
  }

  /**
   * Resolves after a look at the key that began after this call, and has served the clients that it could.
   */
  look(): Promise<void> {
    this.#next ??= this.#current.then(() => {
      this.#next = undefined;
      this.#current = this.#lookOnce().catch((error: unknown) => this.#fail(replyOfThrown(error), false));
      return this.#current;
    });
    return this.#next;
  }

  async #lookOnce(): Promise<void> {
    if (this.#waiters.size === 0) return;
    this.#cancelRetry?.();
    this.#cancelRetry = undefined;
    const server = this.#server;
    for (const waiter of this.#arrived) this.#entering.add(waiter);
    this.#arrived.clear();
    let known: VersionDigest | undefined;
    let asking = this.#entering;
    const found = await runStep(server, [], {
      way: 'look',
      keys: [this.key],
      options: { quorumMode: 'strict' },
      onRead: (read) => {
        known = newestOf(read);
        const version = `${read.kind} ${known === undefined ? '' : formatDot(known.dot)}`;
        if (version !== this.#seen) asking = this.#waiters;
        this.#seen = version;
        return read;
      },
      work: (cell) =>
        this.#findIn(
          cell,
          [...asking].filter((waiter) => !this.#arrived.has(waiter) && this.#isFree(waiter)),
        ),
    });
    if ('kind' in found) return this.#fail(found, isTemporary(found));
    this.problem = undefined;
    for (const [waiter, reply] of found.answers) waiter.end(reply);
    // Another line may have been quicker.
    const turn = found.turn.filter((waiter) => this.#isFree(waiter));
    if (turn.length > 0) await this.#give(turn);
    this.#entering.clear();
    if (this.#waiters.size === 0) return;
    this.#endWatch ??= server.node.watch(
      storedKeyOf(server.database, this.key),
      known,
      () => void this.look(),
    );
  }

  #isFree(waiter: Waiter): boolean {
    if (waiter.isBusy) waiter.passedOver.add(this);
    return waiter.isOpen && !waiter.isBusy;
  }

  /** Finds the clients that would get an element or an error. */
  #findIn(cell: KeyCell, asking: readonly Waiter[]): Found {
    const answers = new Map<Waiter, Reply>();
    /** The result for the first client of each kind. */
    const known = new Map<string, Taken | undefined>();
    const tryFor = (waiter: Waiter): Taken | undefined => {
      const name = waiter.want.alike(waiter.lines.get(this) ?? 0);
      // Only a new client is told of a key of another type.
      if (this.#entering.has(waiter) || name === undefined) return this.#takeFor(waiter, cell);
      if (!known.has(name)) known.set(name, this.#takeFor(waiter, cell));
      return known.get(name);
    };
    for (const waiter of asking.filter(({ want }) => want.isReading === true)) {
      const taken = tryFor(waiter);
      if (taken !== undefined)
        answers.set(waiter, waiter.session.mayRead(this.key) ? taken.reply : noPermission);
    }
    const taking = asking.filter(({ want }) => want.isReading !== true);
    const first = taking.findIndex((waiter) => {
      const reply = tryFor(waiter)?.reply;
      if (reply?.kind === 'error') answers.set(waiter, reply);
      return reply !== undefined && reply.kind !== 'error';
    });
    const next = first < 0 ? [] : taking.slice(first, first + clientLimits.redisWaitersPerChange);
    const allowed = next.filter(({ session }) =>
      session.has((user) => user.mayWrite(session.storedKeyOf(this.key))),
    );
    for (const waiter of next) if (!allowed.includes(waiter)) answers.set(waiter, noPermission);
    return { answers, turn: this.#ofOneUser(allowed) };
  }

  /**
   * The leading waiters of one user: every client in a change needs the right to all keys that the change
   * writes.
   */
  #ofOneUser(waiters: readonly Waiter[]): readonly Waiter[] {
    const { users } = this.#server.access;
    if (users === undefined) return waiters;
    const [first] = waiters.map(({ session }) => session.userOf(users));
    const end = waiters.findIndex(({ session }) => session.userOf(users) !== first);
    return end < 0 ? waiters : waiters.slice(0, end);
  }

  #takeFor(waiter: Waiter, cell: KeyCell): Taken | undefined {
    const isNew = this.#entering.has(waiter);
    try {
      return waiter.want.take(cell, waiter.lines.get(this) ?? 0, isNew ? 'first' : 'later');
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      // A client that waits already goes on until the key is of the right type.
      return isNew || error instanceof WaitIsOver ? { reply: error.reply } : undefined;
    }
  }

  /** Takes for as many clients as the value lasts for, in one change. */
  async #give(turn: readonly Waiter[]): Promise<void> {
    const server = this.#server;
    for (const waiter of turn) waiter.isBusy = true;
    /** The clients for whom some run of the change has taken something. Only the last run counts. */
    const tried = new Set<Waiter>();
    const give: Repeated<Given> = (cell) => {
      const { expiresAtMs } = cell;
      const endMs = server.wallNow() + turnMsMax;
      const taken = new Map<Waiter, Taken>();
      for (const waiter of turn) {
        const given = waiter.isOpen ? this.#takeFor(waiter, cell) : undefined;
        if (given !== undefined) taken.set(waiter, given);
        if (!cell.isThere || server.wallNow() > endMs) break;
      }
      for (const waiter of taken.keys()) tried.add(waiter);
      return { taken, expiresAtMs };
    };
    const sessions = turn.map(({ session }) => session);
    const span = turn.find((waiter) => waiter.span !== undefined)?.span;
    const outcome = await this.#change(sessions, { work: give, span }).catch(replyOfThrown);
    const { taken, expiresAtMs } = 'kind' in outcome ? nothingGiven : outcome;
    const problem = 'kind' in outcome ? outcome : undefined;
    const isUnknown = problem?.text.startsWith('UNKNOWN') === true;
    const lost: Taken[] = [];
    for (const waiter of turn) {
      const given = taken.get(waiter);
      if (isUnknown && tried.has(waiter)) waiter.answer(problem);
      else if (given === undefined) waiter.release();
      else if (waiter.session.isGone) {
        lost.push(given);
        waiter.answer(leftWaiting);
      } else waiter.answer(given.reply);
    }
    if (lost.length > 0) await this.#putBack(lost, expiresAtMs);
    if (problem !== undefined) this.#fail(problem, isUnknown || isTemporary(problem));
    // There may be something left for others.
    else if (taken.size > 0 || turn.every(({ isAnswered }) => isAnswered)) void this.lookAnew();
  }

  /** Runs a change with extra patience, so that a taken element is never lost while its client is there. */
  #change<Answer>(
    sessions: readonly Session[],
    wanted: Pick<WantedStep<Answer>, 'work' | 'span'>,
  ): Promise<Answer | ErrorReply> {
    const patienceMs = clientLimits.redisTakenPatienceMs;
    return runStep(this.#server, sessions, { ...wanted, way: 'change', keys: [this.key], patienceMs });
  }

  /**
   * Puts things back that were taken for clients that have gone, the last one first. A key that this
   * recreates gets its old expiry.
   */
  async #putBack(lost: readonly Taken[], expiresAtMs: number): Promise<void> {
    const work = (cell: KeyCell): Reply => {
      const { isThere } = cell;
      for (const { putBack } of lost.toReversed()) putBack?.(cell);
      if (!isThere) cell.expireAt(expiresAtMs);
      return nothingTaken;
    };
    const outcome = await this.#change([], { work });
    if (outcome.kind !== 'error' || !isTemporary(outcome)) return;
    this.#server.after(clientLimits.redisWaitRetryMs, () => void this.#putBack(lost, expiresAtMs));
  }

  /** Looks again later if that may help. Otherwise all waiting clients get the error. */
  #fail(problem: Reply, mayPass: boolean): void {
    this.problem = problem;
    this.#seen = undefined;
    if (!mayPass) for (const waiter of [...this.#waiters]) waiter.end(problem);
    else if (this.#waiters.size > 0) {
      this.#cancelRetry ??= this.#server.after(clientLimits.redisWaitRetryMs, () => void this.look());
    }
  }
}

export class WaitingClients {
  /** By the bytes of their keys. */
  readonly #lines = new Map<string, Line>();

  /** Resolves once one of the keys had something for the client, or its time is over. */
  take(session: Session, want: Want): Promise<Reply> {
    return new Promise((settle) => {
      const waiter = new Waiter(session, want, settle);
      session.waiter = waiter;
      // The client may have left while an earlier command was under way.
      if (session.isGone) waiter.leave();
      else void this.#wait(waiter);
    });
  }

  async #wait(waiter: Waiter): Promise<void> {
    const { keys, timeoutMs = 0 } = waiter.want;
    const { server } = waiter.session;
    const { wallNow } = server;
    const beganAtMs = wallNow();
    for (const [at, key] of keys.entries()) {
      const line = this.#lineOf(key, server);
      if (!waiter.lines.has(line)) await line.join(waiter, at);
      if (waiter.isAnswered) return;
    }
    if (timeoutMs === 0) return;
    const passedMs = Math.max(0, wallNow() - beganAtMs);
    this.#endAfter(waiter, Math.max(0, timeoutMs - passedMs));
  }

  #endAfter(waiter: Waiter, leftMs: number): void {
    const { after } = waiter.session.server;
    waiter.cancelTimer =
      leftMs > timerMsMax
        ? after(timerMsMax, () => this.#endAfter(waiter, leftMs - timerMsMax))
        : after(leftMs, () => void this.#timeOut(waiter));
  }

  async #timeOut(waiter: Waiter): Promise<void> {
    const lines = [...waiter.lines.keys()];
    for (const line of lines) await line.look();
    const failed = lines.find((line) => line.problem !== undefined);
    waiter.end(failed?.problem ?? nothingTaken);
  }

  #lineOf(key: Buffer, server: ServerView): Line {
    const name = key.toString('latin1');
    const known = this.#lines.get(name);
    if (known !== undefined) return known;
    // The word is part of a longer request, which would stay in memory.
    const line: Line = new Line(server, Buffer.from(key), () => this.#lines.delete(name));
    this.#lines.set(name, line);
    return line;
  }
}
