/**
 * An explicit-state model checker: a breadth-first search of every reachable state, so the first violation found has the shortest possible
 * trace.
 *
 * Like TLC, it stores only a fingerprint of each visited state. With 53 bits, the chance that two of a million states collide is below 1 in
 * 10,000.
 */

export interface Model<State> {
  readonly initial: State;
  /** Returns every transition that is enabled in a state, always in the same order. */
  steps(state: State): readonly Step<State>[];
  /** Hashes a state. Equivalent states have the same fingerprint. */
  fingerprint(state: State): number;
  /** Describes the invariant that a state violates; undefined if all invariants hold. */
  violation(state: State): string | undefined;
}

export interface Step<State> {
  readonly next: State;
  /** Formats this step as one line of a counter-example whose final state is `last`. */
  readonly describe: (last: State) => string;
}

export interface SearchResult {
  /** The number of distinct states visited. This covers all reachable states, unless a counter-example ended the search. */
  readonly states: number;
  /** The numbered steps that lead to a violation, followed by the violation; undefined if there is no violation. */
  readonly counterExample: string | undefined;
}

/** A trace as a linked list, from the latest step back to the initial state. `position` is the step's index in `Model.steps`. */
interface Path {
  readonly position: number;
  readonly before: Path | undefined;
}

export function search<State>(model: Model<State>): SearchResult {
  const seen = new FingerprintSet();
  seen.add(model.fingerprint(model.initial));
  let frontier: { readonly state: State; readonly path?: Path }[] = [{ state: model.initial }];
  while (frontier.length > 0) {
    const nextFrontier: typeof frontier = [];
    for (const { state, path: before } of frontier) {
      let position = -1;
      for (const { next } of model.steps(state)) {
        position++;
        if (!seen.add(model.fingerprint(next))) continue;
        const path = { position, before };
        if (model.violation(next) !== undefined)
          return { states: seen.size, counterExample: describePath(model, path) };
        nextFrontier.push({ state: next, path });
      }
    }
    frontier = nextFrontier;
  }
  return { states: seen.size, counterExample: undefined };
}

/**
 * Follows random transitions from the initial state until none leads to a state that is new on this walk, `walkCount` times. `below` draws an
 * integer below its argument. `states` counts the distinct states of all walks.
 */
export function walk<State>(
  model: Model<State>,
  walkCount: number,
  below: (limit: number) => number,
): SearchResult {
  const seen = new FingerprintSet();
  for (let count = 0; count < walkCount; count++) {
    const visited = new Set<number>();
    let path: Path | undefined;
    for (let state = model.initial; ;) {
      visited.add(model.fingerprint(state));
      seen.add(model.fingerprint(state));
      const steps = [...model.steps(state).entries()].filter(
        ([, { next }]) => !visited.has(model.fingerprint(next)),
      );
      const chosen = steps.length === 0 ? undefined : steps[below(steps.length)];
      if (chosen === undefined) break;
      [state, path] = [chosen[1].next, { position: chosen[0], before: path }];
      if (model.violation(state) !== undefined)
        return { states: seen.size, counterExample: describePath(model, path) };
    }
  }
  return { states: seen.size, counterExample: undefined };
}

function describePath<State>(model: Model<State>, path: Path): string {
  const positions: number[] = [];
  for (let at: Path | undefined = path; at !== undefined; at = at.before) positions.unshift(at.position);
  let state = model.initial;
  const steps = positions.map((position) => {
    const step = model.steps(state)[position];
    if (step === undefined) throw new Error('the steps of the model are not deterministic');
    state = step.next;
    return step;
  });
  const lines = steps.map((step, at) => `${String(at + 1).padStart(2)}. ${step.describe(state)}`);
  return [...lines, `Violation: ${model.violation(state) ?? ''}`].join('\n');
}

/** Hashes a sequence of 32-bit integers to 53 bits. */
export class Fingerprint {
  low = 0x1b873593;
  high = 0x3c6ef372;

  add(value: number): this {
    const low = Math.imul(this.low ^ value, 0x85ebca6b);
    const high = Math.imul(this.high + value, 0xc2b2ae35);
    this.low = low ^ (low >>> 15);
    this.high = ((high ^ (high >>> 13)) + low) | 0;
    return this;
  }

  addText(text: string): this {
    for (let at = 0; at < text.length; at++) this.add(text.charCodeAt(at));
    return this.add(text.length);
  }

  /** The 53-bit hash. It is never 0, because 0 marks an empty slot in `FingerprintSet`. */
  get value(): number {
    return (this.high >>> 11) * 2 ** 32 + (this.low >>> 0) || 1;
  }
}

/** An open-addressing hash set in a typed array. A built-in `Set` holds at most 2^24 entries, and would allocate each on the heap. */
class FingerprintSet {
  size = 0;
  #slots = new Float64Array(1024);

  /** Returns false if the fingerprint was already in the set. */
  add(fingerprint: number): boolean {
    if (!insert(this.#slots, fingerprint)) return false;
    if (++this.size * 2 > this.#slots.length) {
      const larger = new Float64Array(this.#slots.length * 4);
      for (const each of this.#slots) if (each !== 0) insert(larger, each);
      this.#slots = larger;
    }
    return true;
  }
}

function insert(slots: Float64Array, fingerprint: number): boolean {
  const mask = slots.length - 1;
  let at = fingerprint & mask;
  for (; slots[at] !== 0; at = (at + 1) & mask) if (slots[at] === fingerprint) return false;
  slots[at] = fingerprint;
  return true;
}
