/**
 * A step: work on the cells of keys, for one client, for several, or for none. It takes effect as a whole, and then its
 * clients, its events and its messages are told.
 *
 * The work may run several times, each time on fresh cells (`step-cells.ts`), and only the last run counts.
 */

import { MissingPages } from '../../core/pages/page-tree.ts';
import { afterParts, isInParts, type MaybeParts, type Parts } from '../../core/parts.ts';
import type { Dot } from '../../core/record/dot.ts';
import { keyBytes, keyText } from '../../core/record/key-bytes.ts';
import type { Span } from '../../ports/tracing.ts';
import type { WaitingClient } from '../../replica/requests/admission-gate.ts';
import type { DecisionOnKeys, KeyChange, KeysToChange } from '../../replica/requests/change-request.ts';
import type { ReadOutcome } from '../../replica/requests/request-outcomes.ts';
import { carryOut, type Outcome, type Way, type Work } from '../carry-out.ts';
import { currentSpan } from './command-span.ts';
import { storedKeyOf } from './database.ts';
import type { Repeated } from './key-cell.ts';
import { LongStep } from './long-step.ts';
import { StoppedStep, type ErrorReply, type Reply } from './reply.ts';
import { seedsMax } from './seeded-random.ts';
import type { ServerView, Session } from './session.ts';
import { KeyWanted, StepCells, type StepOfClients, type StepWay } from './step-cells.ts';
import { replyOfFailure, replyOfThrown } from './store-replies.ts';

export interface WantedStep<Answer = Reply> extends Pick<Work<Answer>, 'patienceMs' | 'options' | 'onRead'> {
  readonly way: StepWay;
  /** The keys that the work is known to want. It gets the cell of the first. */
  readonly keys: readonly Buffer[];
  readonly work: Repeated<Answer>;
  /** Called before each run: adds clients that take part by now. */
  readonly join?: () => void;
  /** By default that of the running command. */
  readonly span?: Span | undefined;
}

const noKey = Buffer.alloc(0);

/**
 * Carries a step out. Nothing is done if all clients have gone; with none it is done in any case. Rejects with `KeyWanted`
 * if the work wants a key that its way can't have.
 */
export async function runStep<Answer>(
  server: ServerView,
  sessions: readonly Session[],
  wanted: WantedStep<Answer>,
): Promise<Answer | ErrorReply> {
  const step = new Step(server, sessions, wanted);
  const way: Way = step.way === 'look' ? 'plain read' : step.way;
  const outcome = await carryOut(server, {
    way,
    key: step.stored,
    keys: wanted.keys.slice(1).map((other) => storedKeyOf(server.database, other)),
    client: (way === 'change' ? undefined : sessions[0]) ?? step,
    decide: step.decide,
    patienceMs: wanted.patienceMs,
    options: wanted.options,
    onRead: step.onRead,
  });
  step.onOutcome(outcome);
  return outcome.kind === 'done' ? outcome.answer : replyOfFailure(outcome, way);
}

type StepDecision<Answer> = DecisionOnKeys<Answer | ErrorReply>;

class Step<Answer> implements StepOfClients, WaitingClient {
  readonly server: ServerView;
  readonly sessions: readonly Session[];
  readonly way: StepWay;
  readonly key: Buffer;
  readonly stored: Uint8Array;
  readonly seed: number;
  readonly span: Span | undefined;
  readonly #wanted: WantedStep<Answer>;
  readonly #work = new LongStep<StepDecision<Answer>>();
  /** The cells and changes of the last run; no cells if it has failed. */
  #cells: StepCells | undefined;
  #changes: readonly KeyChange[] = [];

  constructor(server: ServerView, sessions: readonly Session[], wanted: WantedStep<Answer>) {
    const [key = noKey] = wanted.keys;
    this.server = server;
    this.sessions = sessions;
    this.way = wanted.keys.length === 0 ? 'no key' : wanted.way;
    this.key = key;
    this.stored = server.database.index === 0 ? key : storedKeyOf(server.database, key);
    this.seed = server.random.below(seedsMax);
    this.span = server.isTraced ? (wanted.span ?? currentSpan()) : undefined;
    this.#wanted = wanted;
  }

  /** The clients have gone when all of them have. */
  get isGone(): boolean {
    return this.sessions.length > 0 && this.sessions.every((session) => session.isGone);
  }

  readonly onRead = (read: ReadOutcome): void => {
    if (this.way === 'plain read') this.sessions[0]?.onRead(read);
    this.#wanted.onRead?.(read);
  };

  readonly decide = (held: KeysToChange, nowMs: number): StepDecision<Answer> | 'unfinished' => {
    try {
      return this.#work.goOn(held.versionOf, () => this.#run(held, nowMs));
    } catch (error) {
      if (error instanceof MissingPages || error instanceof KeyWanted) throw error;
      this.#cells = undefined;
      return { changes: [], answer: replyOfThrown(error) };
    }
  };

  #run(held: KeysToChange, nowMs: number): MaybeParts<StepDecision<Answer>> {
    this.#cells = undefined;
    this.#wanted.join?.();
    const cells = new StepCells(this, held, nowMs);
    return afterParts(this.#wanted.work(cells.first), (answer) => {
      this.#changes = cells.changes;
      this.#cells = cells;
      return { changes: this.#changes, answer };
    });
  }

  onOutcome(outcome: Outcome<unknown>): void {
    const { acknowledged } = outcome;
    const cells = this.#cells;
    if (cells === undefined) return;
    if (this.#changes.length > 0 && acknowledged !== undefined) {
      for (const session of this.sessions) {
        session.countHolders(acknowledged);
        if (session.changed !== undefined && outcome.kind === 'done')
          this.#note(session.changed, outcome.dot);
      }
    }
    if (outcome.kind !== 'done') return;
    if (this.#changes.length > 0 && this.server.keyEvents.isOn) cells.tellEvents();
    void cells.messages?.send();
  }

  #note(changed: Map<string, Dot>, dot = noVersion): void {
    for (const { key, change } of this.#changes) {
      const isGone = change.kind === 'delete' && this.server.node.groupOf(key) !== undefined;
      changed.set(keyText(keyBytes(key)), isGone ? noVersion : dot);
    }
  }
}

/** The version of a key that has gone from its group. */
const noVersion: Dot = { wallMs: 0, counter: 0, actor: '' };

/**
 * Runs several parts of a step, one after the other. The error of one is a reply in its place, unless it is a
 * `StoppedStep`, which ends all. `afterEach` tells how to go on.
 */
export function* runInOrder<Part>(
  parts: readonly Part[],
  run: (part: Part) => MaybeParts<Reply>,
  afterEach: (reply: Reply) => 'go on' | 'pause' | 'end',
): Parts<readonly Reply[]> {
  const replies: Reply[] = [];
  let missing: MissingPages | undefined;
  for (const part of parts) {
    let reply: Reply;
    try {
      const work = run(part);
      reply = isInParts(work) ? yield* work : work;
    } catch (error) {
      if (error instanceof StoppedStep || error instanceof KeyWanted) throw error;
      // Later parts tell what they lack, too, so that all of it can be fetched at once.
      if (error instanceof MissingPages) missing ??= error;
      reply = replyOfThrown(error);
    }
    replies.push(reply);
    const next = afterEach(reply);
    if (next === 'end') break;
    if (next === 'pause') yield;
  }
  if (missing !== undefined) throw missing;
  return replies;
}
