/** Builds the next state of the register model, and the line that describes the transition in a counter-example. */

import type { Dot } from '../../src/core/record/dot.ts';
import { toMask } from './linearizable.ts';
import type { Actor, Mark, Message, Replica, State } from './register-state.ts';
import type { Step } from './search.ts';
import type { Version } from './versions.ts';

/** A state under construction. Its methods replace parts of the state and never mutate them, because other states share these parts. */
export class Draft implements State {
  replicas: readonly Replica[];
  actors: readonly Actor[];
  messages: readonly Message[];
  times: readonly number[];
  cutoffMs: number;
  observedAt: number;
  #phrases: ((format: Formatter) => string)[] = [];

  constructor(state: State) {
    this.replicas = state.replicas;
    this.actors = state.actors;
    this.messages = state.messages;
    this.times = state.times;
    this.cutoffMs = state.cutoffMs;
    this.observedAt = state.observedAt;
  }

  describe(phrase: (format: Formatter) => string): this {
    this.#phrases.push(phrase);
    return this;
  }

  setReplica(to: number, changes: Partial<Replica>): this {
    this.replicas = this.replicas.with(to, { ...at(this.replicas, to), ...changes });
    return this;
  }

  setActor(actorIndex: number, changes: Partial<Actor>): this {
    this.actors = this.actors.with(actorIndex, { ...at(this.actors, actorIndex), ...changes });
    return this;
  }

  addTime(time: number): this {
    this.times = [...this.times, time].sort((left, right) => left - right);
    return this;
  }

  count(mark: Mark, actorIndex: number): number {
    let count = 0;
    for (const replica of this.replicas) if (hasFilterBit(replica[mark], actorIndex)) count++;
    return count;
  }

  mark(mark: Mark, actorIndex: number, to: number): this {
    return this.setReplica(to, { [mark]: at(this.replicas, to)[mark] | (1 << actorIndex) });
  }

  clearMark(mark: Mark, actorIndex: number): this {
    this.replicas.forEach((replica, to) => {
      if (hasFilterBit(replica[mark], actorIndex))
        this.setReplica(to, { [mark]: replica[mark] & ~(1 << actorIndex) });
    });
    return this;
  }

  begin(actorIndex: number): this {
    const { after, writerIndex, name, command } = at(this.actors, actorIndex);
    if (after !== undefined || writerIndex !== undefined) return this;
    this.setActor(actorIndex, { after: toMask(this.actors, ({ answer }) => answer !== undefined) });
    return this.describe(() => `${name} begins ${command}`);
  }

  send(path: Message['path'], version: Version, sender: number): this {
    const message = { path, version, sender, wasStored: false };
    const { name } = at(this.actors, sender);
    this.messages = [...this.messages, message].sort(
      (left, right) => left.version.wallMs - right.version.wallMs,
    );
    return this.describe((format) => `${name} sends ${format.version(version)}`);
  }

  /**
   * Stores a version on a replica if it is above the stored version and the eviction cutoff. Clears promises up to the version's ballot.
   */
  store(to: number, version: Version): this {
    const { stored, promised, promisedOnDisk, cutoffMs } = at(this.replicas, to);
    if (version.wallMs <= Math.max(stored?.wallMs ?? 0, cutoffMs)) return this;
    const outstanding = (promise: Dot | undefined): Dot | undefined =>
      promise && promise.wallMs > version.wallMs ? promise : undefined;
    this.messages = this.messages.map((each) =>
      each.version === version && !each.wasStored ? { ...each, wasStored: true } : each,
    );
    return this.setReplica(to, {
      stored: version,
      promised: outstanding(promised),
      promisedOnDisk: outstanding(promisedOnDisk),
    });
  }

  end(actorIndex: number): this {
    return this.setActor(actorIndex, { phase: 'done' }).clearMark('granted', actorIndex);
  }

  /** Replies to a client. If `answer` is undefined, the reply is `unknown`. */
  answer(actorIndex: number, answer: string | undefined, version: Version | undefined): void {
    const { name, write } = at(this.actors, actorIndex);
    this.end(actorIndex).setActor(actorIndex, { answer });
    if (answer === undefined) return void this.describe(() => `${name} is answered "unknown"`);
    if (write !== undefined) this.setActor(actorIndex, { isAcknowledged: true });
    this.observedAt = Math.max(this.observedAt, version?.changedAt ?? 0);
    this.describe(() =>
      write === undefined ? `${name} is answered, having seen "${answer}"` : `${name} is acknowledged`,
    );
  }

  deleteHint(actorIndex: number): this {
    const { holdsHint, name } = at(this.actors, actorIndex);
    return holdsHint
      ? this.setActor(actorIndex, { holdsHint: false }).describe(() => `${name} deletes the hint`)
      : this;
  }

  keepLatestHint(): void {
    const latestMs = Math.max(
      ...this.actors.map(({ holdsHint, write }) => (holdsHint ? (write?.wallMs ?? 0) : 0)),
    );
    for (const [actorIndex, { write }] of this.actors.entries())
      if (write !== undefined && write.wallMs < latestMs) this.deleteHint(actorIndex);
  }

  /** Returns the transition built so far, but with the reply lost, so that the actor times out and may retry. The draft remains usable. */
  stepWithoutReply(): Step<State> {
    const copy = new Draft(this);
    copy.#phrases = [...this.#phrases, () => 'the reply is lost'];
    return copy.step();
  }

  step(): Step<State> {
    // Forget which replicas stored a plain write once neither its coordinator nor its hint's holder is waiting for a quorum.
    this.actors.forEach(({ phase, write, writerIndex }, actorIndex) => {
      if (write === undefined || writerIndex !== undefined || phase === 'plain') return;
      if (!this.actors.some((other) => other.writerIndex === actorIndex && other.holdsHint))
        this.clearMark('took', actorIndex).clearMark('evicted', actorIndex);
    });
    const { replicas, actors, times, cutoffMs, observedAt } = this;
    const phrases = this.#phrases;
    const next = { replicas, actors, messages: this.messages, times, cutoffMs, observedAt };
    return { next, describe: (last) => phrases.map((phrase) => phrase(new Formatter(last))).join('; ') };
  }
}

/** Formats timestamps as t1, t2 and so on, by their rank in the last state of a counter-example. */
class Formatter {
  readonly #times: readonly number[];

  constructor({ times }: State) {
    this.#times = times;
  }

  time({ wallMs }: Pick<Dot, 'wallMs'>): string {
    return `t${this.#times.indexOf(wallMs) + 1}`;
  }

  version(version: Version | undefined): string {
    if (version === undefined) return 'nothing';
    const { value, writtenMs, wallMs } = version;
    const kept =
      writtenMs === wallMs || writtenMs === 0 ? '' : ` (written ${this.time({ wallMs: writtenMs })})`;
    return `${value === '' ? 'a tombstone' : `"${value}"`} at ${this.time(version)}${kept}`;
  }
}

export function hasFilterBit(mask: number, actorIndex: number): boolean {
  return (mask & (1 << actorIndex)) !== 0;
}

export function at<Item>(items: readonly Item[], position: number): Item {
  const item = items[position];
  if (item === undefined) throw new Error(`the model has no item ${position}`);
  return item;
}
