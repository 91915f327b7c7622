/** Builds the next state of the register model, and the line that describes the transition in a counter-example. */

import type { Dot } from '../../src/core/record/dot.ts';
import { maskOf } from './linearizable.ts';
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
  shownAt: number;
  #phrases: ((show: Show) => string)[] = [];

  constructor(state: State) {
    this.replicas = state.replicas;
    this.actors = state.actors;
    this.messages = state.messages;
    this.times = state.times;
    this.cutoffMs = state.cutoffMs;
    this.shownAt = state.shownAt;
  }

  say(phrase: (show: Show) => string): this {
    this.#phrases.push(phrase);
    return this;
  }

  setReplica(to: number, changes: Partial<Replica>): this {
    this.replicas = this.replicas.with(to, { ...at(this.replicas, to), ...changes });
    return this;
  }

  setActor(who: number, changes: Partial<Actor>): this {
    this.actors = this.actors.with(who, { ...at(this.actors, who), ...changes });
    return this;
  }

  addTime(time: number): this {
    this.times = [...this.times, time].sort((left, right) => left - right);
    return this;
  }

  count(mark: Mark, who: number): number {
    let count = 0;
    for (const replica of this.replicas) if (has(replica[mark], who)) count++;
    return count;
  }

  mark(mark: Mark, who: number, to: number): this {
    return this.setReplica(to, { [mark]: at(this.replicas, to)[mark] | (1 << who) });
  }

  forget(mark: Mark, who: number): this {
    this.replicas.forEach((replica, to) => {
      if (has(replica[mark], who)) this.setReplica(to, { [mark]: replica[mark] & ~(1 << who) });
    });
    return this;
  }

  begin(who: number): this {
    const { after, holdsFor, name, command } = at(this.actors, who);
    if (after !== undefined || holdsFor !== undefined) return this;
    this.setActor(who, { after: maskOf(this.actors, ({ answer }) => answer !== undefined) });
    return this.say(() => `${name} begins ${command}`);
  }

  send(path: Message['path'], version: Version, sender: number): this {
    const message = { path, version, sender, wasStored: false };
    const { name } = at(this.actors, sender);
    this.messages = [...this.messages, message].sort(
      (left, right) => left.version.wallMs - right.version.wallMs,
    );
    return this.say((show) => `${name} sends ${show.version(version)}`);
  }

  /**
   * Stores a version on a replica if it is above the stored version and the eviction cutoff. Clears promises up to the version's ballot.
   */
  store(to: number, version: Version): this {
    const { stored, promised, promisedOnDisk, cutoffMs } = at(this.replicas, to);
    if (version.wallMs <= Math.max(stored?.wallMs ?? 0, cutoffMs)) return this;
    const standing = (promise: Dot | undefined): Dot | undefined =>
      promise && promise.wallMs > version.wallMs ? promise : undefined;
    this.messages = this.messages.map((each) =>
      each.version === version && !each.wasStored ? { ...each, wasStored: true } : each,
    );
    return this.setReplica(to, {
      stored: version,
      promised: standing(promised),
      promisedOnDisk: standing(promisedOnDisk),
    });
  }

  end(who: number): this {
    return this.setActor(who, { phase: 'done' }).forget('granted', who);
  }

  /** Replies to a client. If `answer` is undefined, the reply is `unknown`. */
  answer(who: number, answer: string | undefined, version: Version | undefined): void {
    const { name, write } = at(this.actors, who);
    this.end(who).setActor(who, { answer });
    if (answer === undefined) return void this.say(() => `${name} is answered "unknown"`);
    if (write !== undefined) this.setActor(who, { isAcknowledged: true });
    this.shownAt = Math.max(this.shownAt, version?.changedAt ?? 0);
    this.say(() =>
      write === undefined ? `${name} is answered, having seen "${answer}"` : `${name} is acknowledged`,
    );
  }

  deleteHint(who: number): this {
    const { holdsHint, name } = at(this.actors, who);
    return holdsHint ? this.setActor(who, { holdsHint: false }).say(() => `${name} deletes the hint`) : this;
  }

  keepLatestHint(): void {
    const latestMs = Math.max(
      ...this.actors.map(({ holdsHint, write }) => (holdsHint ? (write?.wallMs ?? 0) : 0)),
    );
    for (const [who, { write }] of this.actors.entries())
      if (write !== undefined && write.wallMs < latestMs) this.deleteHint(who);
  }

  /** Returns the transition built so far, but with the reply lost, so that the actor times out and may retry. The draft remains usable. */
  stepWithoutReply(): Step<State> {
    const copy = new Draft(this);
    copy.#phrases = [...this.#phrases, () => 'the reply is lost'];
    return copy.step();
  }

  step(): Step<State> {
    // Forget which replicas stored a plain write once neither its coordinator nor its hint's holder is waiting for a quorum.
    this.actors.forEach(({ phase, write, holdsFor }, who) => {
      if (write === undefined || holdsFor !== undefined || phase === 'plain') return;
      if (!this.actors.some((other) => other.holdsFor === who && other.holdsHint))
        this.forget('took', who).forget('evicted', who);
    });
    const { replicas, actors, times, cutoffMs, shownAt } = this;
    const phrases = this.#phrases;
    const next = { replicas, actors, messages: this.messages, times, cutoffMs, shownAt };
    return { next, describe: (last) => phrases.map((phrase) => phrase(new Show(last))).join('; ') };
  }
}

/** Formats timestamps as t1, t2 and so on, by their rank in the last state of a counter-example. */
class Show {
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

export function has(mask: number, who: number): boolean {
  return (mask & (1 << who)) !== 0;
}

export function at<Item>(items: readonly Item[], position: number): Item {
  const item = items[position];
  if (item === undefined) throw new Error(`the model has no item ${position}`);
  return item;
}
