/**
 * A model of a read of keys that keep changing: rule T9 in docs/internals/consensus.md. It runs the production code that builds histories
 * and that chooses versions from them (`ReadAtomicCut`).
 *
 * The model of transactions shows that a transaction takes effect at one moment, and that a read of one key is linearizable. So here each
 * key is an atomic register, and each writer takes one step. Its timestamp is in the millisecond of its newest base or in the next one, so
 * that writers of different keys come in any order of time, or share a timestamp. In each pass, the reader reads the keys in any order.
 *
 * The invariant: the read shows each transaction in all of the keys that it has written, or in none.
 */

import { outOfRange } from '../../src/core/errors.ts';
import { compareDots, type Dot } from '../../src/core/record/dot.ts';
import { hasSameValueAs, nextHistory, type VersionWithHistory } from '../../src/core/record/history.ts';
import { ReadAtomicCut } from '../../src/node/transactions/read-atomic-cut.ts';
import { Fingerprint, type Model, type Step } from './search.ts';

export type ReadAtomicRule = 'T9 check' | 'T9 ancestors' | 'T9 short history' | 'T9 inherited';

export interface ReadAtomicConfiguration {
  /** The names of each writer's keys. A writer of several keys is a transaction. */
  readonly writers: readonly string[];
  /** How often a round may rewrite a key, as it does to resolve an intent. */
  readonly rewrites: number;
  /** The number of ancestors that a history keeps. */
  readonly ancestorsMax: number;
}

interface Version extends VersionWithHistory {
  /** `0`, followed by the name of each writer so far. */
  readonly value: string;
  readonly hash: number;
}

interface State {
  /** The current version of each key. */
  readonly versions: readonly Version[];
  /** The ballots that have been used. */
  readonly ballots: readonly Dot[];
  readonly rewrites: number;
  readonly passes: readonly (readonly Version[])[];
  /** The reads of the running pass. */
  readonly reads: readonly (Version | undefined)[];
  readonly answer: readonly string[] | undefined;
}

export function readAtomicModel(
  configuration: ReadAtomicConfiguration,
  removed?: ReadAtomicRule,
): Model<State> {
  const { writers, rewrites } = configuration;
  const keyNames = [...new Set(writers.join('').split(''))].toSorted();
  const first = createVersion({ wallMs: 1, counter: 0, actor: 'n0', history: undefined }, '0');
  const steps = new Steps({ ...configuration, keyNames }, removed);
  return {
    initial: {
      versions: keyNames.map(() => first),
      ballots: [],
      rewrites,
      passes: [],
      reads: keyNames.map(() => undefined),
      answer: undefined,
    },
    steps: (state) => (state.answer === undefined ? steps.all(state) : []),
    fingerprint,
    violation: ({ answer }) => {
      const isPartial = (keys: string, at: number): boolean =>
        new Set(keys.split('').map((key) => answer?.[keyNames.indexOf(key)]?.includes(nameWriter(at)))).size >
        1;
      const partial = writers.findIndex(isPartial);
      return partial < 0 ? undefined : `the read shows a part of transaction ${nameWriter(partial)}`;
    },
  };
}

class Steps {
  readonly #configuration: ReadAtomicConfiguration & { readonly keyNames: readonly string[] };
  readonly #removed: ReadAtomicRule | undefined;

  constructor(
    configuration: ReadAtomicConfiguration & { readonly keyNames: readonly string[] },
    removed: ReadAtomicRule | undefined,
  ) {
    this.#configuration = configuration;
    this.#removed = removed;
  }

  all(state: State): readonly Step<State>[] {
    const { writers, keyNames } = this.#configuration;
    return [
      ...writers.flatMap((keys, at) => this.#write(state, keys, at)),
      ...keyNames.flatMap((_, key) => (state.rewrites > 0 ? this.#rewrite(state, key) : [])),
      ...keyNames.flatMap((_, key) => (state.reads[key] === undefined ? this.#read(state, key) : [])),
    ];
  }

  /** As in `buildProposal` (decide.ts), a transaction's versions have an earlier dot than its ballot, which becomes their `lastTransaction`. */
  #write(state: State, keys: string, at: number): readonly Step<State>[] {
    const { keyNames, ancestorsMax } = this.#configuration;
    const name = nameWriter(at);
    if (state.versions.some(({ value }) => value.includes(name))) return [];
    const isWritten = (key: number): boolean => keys.includes(keyNames[key] ?? outOfRange());
    const bases = state.versions.filter((_, key) => isWritten(key));
    return listDots(state, bases, `n${1 + (at % 2)}`).map((dot) => {
      const ballot = bases.length > 1 ? { ...dot, counter: dot.counter + 1 } : dot;
      const versions = state.versions.map((base, key) => {
        if (!isWritten(key)) return base;
        const inherited = nextHistory(base, false, ancestorsMax);
        const kept = this.#removed === 'T9 inherited' ? undefined : inherited.lastTransaction;
        const history = { ...inherited, lastTransaction: bases.length > 1 ? ballot : kept };
        return createVersion({ ...dot, history }, base.value + name);
      });
      return {
        next: { ...state, versions, ballots: [...state.ballots, ballot] },
        describe: () => `${name} writes ${keys} at ${formatTime(dot)}`,
      };
    });
  }

  #rewrite(state: State, key: number): readonly Step<State>[] {
    const { keyNames, ancestorsMax } = this.#configuration;
    const base = state.versions[key] ?? outOfRange();
    const history = nextHistory(base, true, ancestorsMax);
    return listDots(state, [base], 'n1').map((dot) => ({
      next: {
        ...state,
        versions: state.versions.with(key, createVersion({ ...dot, history }, base.value)),
        ballots: [...state.ballots, dot],
        rewrites: state.rewrites - 1,
      },
      describe: () => `a round rewrites ${keyNames[key]} at ${formatTime(dot)}`,
    }));
  }

  #read(state: State, key: number): Step<State> {
    const version = state.versions[key] ?? outOfRange();
    const text = `pass ${state.passes.length + 1} reads ${this.#configuration.keyNames[key]} = ${version.value}`;
    const reads = state.reads.with(key, version);
    if (!reads.every((read) => read !== undefined))
      return { next: { ...state, reads }, describe: () => text };
    const passes = [...state.passes, reads];
    const answer = this.#chooseVersions(passes)?.map(({ value }) => value);
    return {
      next: { ...state, passes, reads: reads.map(() => undefined), answer },
      describe: () => (answer === undefined ? text : `${text}, and the read returns ${answer.join()}`),
    };
  }

  /** Follows `findCut` (atomic-collect.ts), but takes the first cut, and has no limit on the number of passes. */
  #chooseVersions([first, ...later]: readonly (readonly Version[])[]): readonly Version[] | undefined {
    const last = later.at(-1);
    if (first === undefined || last === undefined) return undefined;
    const previous = later.at(-2) ?? first;
    if (last.every((version, key) => hasSameValueAs(version, previous[key] ?? outOfRange()))) return last;
    const cut = new ReadAtomicCut(first, (version) => this.#asSeenByCut(version));
    const chosen = later.map((pass) => cut.add(pass)).at(-1);
    return chosen ?? (this.#removed === 'T9 check' ? cut.add(last) : undefined);
  }

  #asSeenByCut(version: Version): VersionWithHistory {
    const { history } = version;
    if (history === undefined) return version;
    if (this.#removed === 'T9 ancestors')
      return { ...version, history: { ...history, ancestors: [], isComplete: true } };
    return this.#removed === 'T9 short history'
      ? { ...version, history: { ...history, isComplete: true } }
      : version;
  }
}

/** The dots that a node may give to a successor of `bases`. A node never uses a timestamp twice. */
function listDots({ ballots }: State, bases: readonly Version[], actor: string): readonly Dot[] {
  const newestMs = Math.max(...bases.map(({ wallMs }) => wallMs));
  const passed = [
    ...bases,
    ...bases.flatMap(({ history }) => history?.lastTransaction ?? []),
    ...ballots.filter((ballot) => ballot.actor === actor),
  ];
  return [newestMs, newestMs + 1].map((wallMs) => {
    const counters = passed.filter((time) => time.wallMs === wallMs).map(({ counter }) => counter);
    return { wallMs, counter: Math.max(-1, ...counters) + 1, actor };
  });
}

function createVersion(version: VersionWithHistory, value: string): Version {
  return { ...version, value, hash: new Fingerprint().addText(JSON.stringify([version, value])).low };
}

function fingerprint({ versions, ballots, rewrites, passes, reads, answer }: State): number {
  const hash = new Fingerprint().add(rewrites);
  if (answer !== undefined) return hash.addText(answer.join()).value;
  for (const { wallMs, counter, actor } of ballots.toSorted(compareDots))
    hash.add(wallMs).add(counter).addText(actor);
  for (const each of [versions, reads, ...passes]) for (const version of each) hash.add(version?.hash ?? 0);
  return hash.value;
}

function formatTime({ wallMs, counter, actor }: Dot): string {
  return `${wallMs}.${counter} of ${actor}`;
}

function nameWriter(at: number): string {
  return String.fromCharCode(97 + at);
}
