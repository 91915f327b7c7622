/**
 * A model of a read of two keys, x and y, in one pass: rule T8 in docs/internals/consensus.md. The reader's coordinator is replica 1, and its
 * peer is replica 2.
 *
 * Unlike the model of transactions, this one has replicas, since T8 is about what two of them hold. The versions of a key form one chain, and
 * any version may reach any replica at any time. A key's current version is the latest that a majority has reached.
 *
 * The invariant: the two values that the pass returns were current together, at some moment during the pass. A pass that does not satisfy
 * T8 returns nothing, because T7 takes over.
 */

import { outOfRange } from '../../src/core/errors.ts';
import { Fingerprint, type Model, type Step } from './search.ts';

export type OnePassRule = 'T8 one step' | 'T8 before' | 'T8 after' | 'T8 quorum' | 'T8 intent';

export interface OnePassConfiguration {
  readonly replicas: number;
  /** The keys of each writer. A writer of both keys is a transaction. */
  readonly writers: readonly (readonly Key[])[];
}

type Key = 0 | 1;
const keys = [0, 1] as const;
const keyNames = ['x', 'y'] as const;

interface Version {
  /** The value, or the before-image of an intent. */
  readonly value: string;
  /** Set for an intent: the index of its writer, whose name the after-image appends. */
  readonly intentOf?: number;
}

interface Register {
  readonly chain: readonly Version[];
  /** For each replica, the position in `chain` of the version that it holds. */
  readonly held: readonly number[];
}

interface Writer {
  /** The keys for which it has yet to propose a version. */
  readonly unwritten: readonly Key[];
  readonly isCommitted: boolean;
}

interface State {
  readonly registers: readonly Register[];
  readonly writers: readonly Writer[];
  /** The positions that the reader has found so far, by key: its own, then the peer's, then its own again. */
  readonly found: readonly (readonly (number | undefined)[])[];
  /** The pairs of values that have been current since the pass began, sorted. */
  readonly moments: readonly string[];
  readonly answer: string | undefined;
}

type Change = readonly [text: string, changes: Partial<State>];

export function onePassModel(
  { replicas, writers }: OnePassConfiguration,
  removed?: OnePassRule,
): Model<State> {
  const register = { chain: [{ value: '0' }], held: Array.from({ length: replicas }, () => 0) };
  const toStep = (state: State, [text, changes]: Change): Step<State> => {
    const next = { ...state, ...changes };
    const moments = next.found.length === 0 ? [] : [...new Set([...next.moments, currentValues(next)])];
    return { next: { ...next, moments: moments.toSorted() }, describe: () => text };
  };
  return {
    initial: {
      registers: [register, register],
      writers: writers.map((unwritten) => ({ unwritten, isCommitted: false })),
      found: [],
      moments: [],
      answer: undefined,
    },
    steps: (state) => {
      if (state.answer !== undefined) return [];
      return [
        ...writers.flatMap((written, at) => writerSteps(state, written, at)),
        ...keys.flatMap((key) => replicaSteps(state, key)),
        ...readerSteps(state, removed),
      ].map((change) => toStep(state, change));
    },
    fingerprint: (state) => new Fingerprint().addText(JSON.stringify(state)).value,
    violation: ({ answer, moments }) =>
      answer === undefined || moments.includes(answer)
        ? undefined
        : `x,y was never ${answer} during the read, only ${moments.join(' and ')}`,
  };
}

/** A writer appends its name to the values of its keys. It builds only on a chosen version, and waits for intents to be resolved. */
function writerSteps(state: State, written: readonly Key[], at: number): readonly Change[] {
  const writer = state.writers[at];
  if (writer === undefined) return [];
  const name = nameWriter(at);
  const changes: Change[] = [];
  const propose = (key: Key, version: Version): Pick<State, 'registers'> => {
    const register = registerOf(state, key);
    return { registers: state.registers.with(key, { ...register, chain: [...register.chain, version] }) };
  };
  for (const key of written) {
    const { chain } = registerOf(state, key);
    const base = currentVersion(state, key);
    if (base !== chain.at(-1)) continue;
    if (writer.unwritten.includes(key) && base.intentOf === undefined) {
      const version = written.length > 1 ? { value: base.value, intentOf: at } : { value: base.value + name };
      const unwritten = writer.unwritten.filter((other) => other !== key);
      const writers = state.writers.with(at, { ...writer, unwritten });
      changes.push([
        `${name} proposes ${formatVersion(key, version)}`,
        { ...propose(key, version), writers },
      ]);
    } else if (writer.isCommitted && base.intentOf === at) {
      const version = { value: base.value + name };
      changes.push([`${name} resolves its intent: ${formatVersion(key, version)}`, propose(key, version)]);
    }
  }
  if (!writer.isCommitted && written.every((key) => currentVersion(state, key).intentOf === at))
    changes.push([`${name} commits`, { writers: state.writers.with(at, { ...writer, isCommitted: true }) }]);
  return changes;
}

function replicaSteps(state: State, key: Key): readonly Change[] {
  const { chain, held } = registerOf(state, key);
  return held.flatMap((heldPosition, replica) =>
    chain.flatMap((version, position): Change[] => {
      if (position <= heldPosition) return [];
      const registers = state.registers.with(key, { chain, held: held.with(replica, position) });
      return [[`replica ${replica + 1} stores ${formatVersion(key, version)}`, { registers }]];
    }),
  );
}

function readerSteps(state: State, removed: OnePassRule | undefined): readonly Change[] {
  const { found } = state;
  const [before, peer, after] = found;
  const heldBy = (replica: number): readonly (number | undefined)[] =>
    keys.map((key) => registerOf(state, key).held[replica]);
  if (before === undefined) return [['replica 1 reads x and y', { found: [heldBy(0)] }]];
  if (peer === undefined && removed === 'T8 one step')
    return [['replica 2 reads x', { found: [before, heldBy(1).with(1, undefined)] }]];
  if (peer === undefined) return [['replica 2 reads x and y', { found: [before, heldBy(1)] }]];
  if (peer[1] === undefined) return [['replica 2 reads y', { found: [before, peer.with(1, heldBy(1)[1])] }]];
  if (after === undefined) return [['replica 1 reads x and y again', { found: [...found, heldBy(0)] }]];
  const versions = keys.flatMap((key) => registerOf(state, key).chain[peer[key] ?? 0] ?? []);
  const hasMoment =
    (removed === 'T8 before' || before.join() === peer.join()) &&
    (removed === 'T8 after' || after.join() === peer.join()) &&
    (removed === 'T8 quorum' || majorityOf(registerOf(state, 0)) <= 2) &&
    (removed === 'T8 intent' || versions.every(({ intentOf }) => intentOf === undefined));
  const answer = versions.map((version) => resolve(state, version)).join();
  return hasMoment ? [[`the read returns x,y = ${answer}`, { answer }]] : [];
}

function currentValues(state: State): string {
  return keys.map((key) => resolve(state, currentVersion(state, key))).join();
}

function currentVersion(state: State, key: Key): Version {
  const register = registerOf(state, key);
  const position = register.held.toSorted((left, right) => right - left)[majorityOf(register) - 1];
  return register.chain[position ?? outOfRange()] ?? outOfRange();
}

/** The value of a version, by the present state of its transaction record. */
function resolve({ writers }: State, { value, intentOf }: Version): string {
  return intentOf !== undefined && writers[intentOf]?.isCommitted === true
    ? value + nameWriter(intentOf)
    : value;
}

function registerOf({ registers }: State, key: Key): Register {
  return registers[key] ?? outOfRange();
}

function majorityOf({ held }: Register): number {
  return Math.floor(held.length / 2) + 1;
}

function formatVersion(key: Key, { value, intentOf }: Version): string {
  return `${keyNames[key]} = ${value}${intentOf === undefined ? '' : ` with an intent of ${nameWriter(intentOf)}`}`;
}

function nameWriter(at: number): string {
  return String.fromCharCode(97 + at);
}
