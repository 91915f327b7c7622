/**
 * Changes that come while another of their key is under way share the next step, in their order. So a busy key is decoded
 * and written once for all of them, and a pipeline need not wait for a round of the owners between its commands.
 *
 * A change that has not begun after `limits.queueWaitMsMax` is refused.
 */

import { limits } from '../../core/limits.ts';
import { afterParts, type MaybeParts } from '../../core/parts.ts';
import { RenewedMap } from '../../core/renewed-map.ts';
import type { Span } from '../../ports/tracing.ts';
import { currentSpan } from './command-span.ts';
import type { KeyCell } from './key-cell.ts';
import { joinMsMax, turnMsMax } from './redis-limits.ts';
import { errorReply, type Reply } from './reply.ts';
import type { ServerView, Session } from './session.ts';
import { runInOrder, runStep, type WantedStep } from './step.ts';
import { isTemporary, replyOfThrown } from './store-replies.ts';

/** A client's part in a step that several may share. */
interface Part extends Pick<WantedStep, 'keys' | 'work'> {
  readonly session: Session;
  readonly span: Span | undefined;
  readonly settle: (reply: Reply) => void;
  /** The line's `ageMs` when it came. */
  readonly queuedAtMs: number;
}

const leftBehind = errorReply(
  'BUSY the client closed its connection while this node was stalled; nothing was changed',
);

const waitedTooLong = errorReply(
  `BUSY waited ${limits.queueWaitMsMax} ms behind other commands on its keys; nothing was changed`,
);
/** A busy line measures its age by a timer, so that no command has to read a clock. */
const tickMs = 1_000;

/** The lines of each database of a frontend, by their names. */
const linesOf = new WeakMap<ServerView, RenewedMap<string, Line>>();

/** Whether changes of a line are under way. */
export function isBusy(server: ServerView, line: string): boolean {
  return linesOf.get(server)?.has(line) === true;
}

/** Changes keys together with all that has come to a line until its step is decided. Later arrivals are the next step. */
export function changeInLine(
  session: Session,
  name: string,
  { keys, work }: Pick<WantedStep, 'keys' | 'work'>,
): Promise<Reply> {
  const { server } = session;
  const lines = linesOf.get(server) ?? new RenewedMap();
  if (lines.size === 0) linesOf.set(server, lines);
  return new Promise((settle) => {
    const present = lines.get(name);
    const line = present ?? new Line(server);
    const span = server.isTraced ? currentSpan() : undefined;
    line.waiting.push({ session, keys, work, settle, span, queuedAtMs: line.ageMs });
    if (present === undefined) void line.run(lines, name);
    else line.watchWaits();
  });
}

class Line {
  readonly waiting: Part[] = [];
  /** Time since a second part came. */
  ageMs = 0;
  #cancelTick: (() => void) | undefined;
  readonly #server: ServerView;
  /** The clients of the present step. Their parts are the first that wait. */
  #sessions: Session[] = [];
  #joinUntilMs = 0;

  constructor(server: ServerView) {
    this.#server = server;
  }

  /** Leaves the lines in the same turn as its last look, or a part that comes in between would wait for ever. */
  async run(lines: RenewedMap<string, Line>, name: string): Promise<void> {
    lines.set(name, this);
    while (this.waiting.length > 0) {
      await this.#next();
      this.#sessions = [];
      this.#refuseLate();
    }
    this.#cancelTick?.();
    lines.delete(name);
  }

  watchWaits(): void {
    this.#cancelTick ??= this.#server.after(tickMs, () => {
      this.ageMs += tickMs;
      this.#cancelTick = undefined;
      this.#refuseLate();
      this.watchWaits();
    });
  }

  /** The parts of the present step stay: they may have run. */
  #refuseLate(): void {
    const from = this.#sessions.length;
    let end = from;
    while (this.#isLate(this.waiting[end])) end++;
    if (end > from) for (const part of this.waiting.splice(from, end - from)) part.settle(this.#timeOut());
  }

  #isLate(part: Part | undefined): boolean {
    return part !== undefined && this.ageMs - part.queuedAtMs >= limits.queueWaitMsMax;
  }

  #timeOut(): Reply {
    this.#server.observer.count('key-queue.timeouts');
    return waitedTooLong;
  }

  async #next(): Promise<void> {
    const { waiting } = this;
    this.#joinUntilMs = this.#server.wallNow() + joinMsMax;
    this.#join();
    const answer = await runStep(this.#server, this.#sessions, {
      way: 'change',
      keys: waiting.flatMap(({ keys }, at) => (at === 0 ? keys : keys.slice(1))),
      work: (cell) => this.#runAll(cell),
      join: () => this.#join(),
      // Their common work belongs to the trace of one of them.
      span: waiting.find((part) => part.span !== undefined)?.span,
    }).catch(replyOfThrown);
    if (!('kind' in answer)) {
      // Parts that had no time left come first in the next step.
      for (const reply of answer) waiting.shift()?.settle(reply);
      return;
    }
    const failed = waiting.splice(0, this.#sessions.length);
    this.#sessions = [];
    // One part may have failed the batch: its script was stopped, it exceeded a limit, or its user lost a right.
    const mayBeOfOne = failed.length > 1 && !isTemporary(answer) && !answer.text.startsWith('UNKNOWN ');
    for (const part of failed) part.settle(mayBeOfOne ? await this.#runAlone(part) : answer);
  }

  #join(): void {
    const sessions = this.#sessions;
    if (sessions.length > 0 && this.#server.wallNow() > this.#joinUntilMs) return;
    const isBegun = sessions.length > 0;
    for (const { session } of this.waiting.slice(sessions.length)) {
      // After a stall a batch waits until closed connections show. A request that joins later would skip that wait.
      const { sentAfterStalls } = session;
      if (isBegun && this.#server.node.isLeftBehind({ isGone: true, sentAfterStalls })) return;
      sessions.push(session);
    }
  }

  /** Runs as many of the parts as there is time for. */
  #runAll(cell: KeyCell): MaybeParts<readonly Reply[]> {
    const parts = this.waiting.slice(0, this.#sessions.length);
    const first = parts[0];
    // The error of a lone part ends its step, so that it leaves nothing behind.
    if (first !== undefined && parts.length === 1) return afterParts(first.work(cell), (reply) => [reply]);
    const { wallNow, node } = this.#server;
    const endMs = wallNow() + turnMsMax;
    return runInOrder(
      parts,
      // The node itself drops a batch only if all its clients have gone.
      (part) => (node.isLeftBehind(part.session) ? leftBehind : part.work(cell)),
      () => (wallNow() > endMs ? 'end' : 'go on'),
    );
  }

  /** A part that fails with others may succeed alone. */
  #runAlone(part: Part): Promise<Reply> {
    if (this.#isLate(part)) return Promise.resolve(this.#timeOut());
    return runStep(this.#server, [part.session], { ...part, way: 'change' }).catch(replyOfThrown);
  }
}
