/**
 * Chooses one version of each record, from repeated reads, such that no transaction is visible in part (rule T9 in
 * docs/internals/consensus.md). This is read atomic isolation (Bailis et al. 2014). It needs neither a moment at which all records are
 * quiet, nor a write.
 *
 * A transaction that is visible in one pass has committed, so the next pass finds it in the history of every record that it wrote. A record
 * whose chosen version lacks a visible transaction *advances* to its next version, which can make further transactions visible. The cut is
 * complete when no record has to advance, and a later pass has checked every chosen version.
 *
 * The versions of one round have its proposer and its millisecond, and counters up to that of its ballot. A record stores only the ballot of
 * its last transaction. So an earlier round can be taken for another, which only advances more records than necessary.
 */

import { compareTimes, type HlcTime } from '../../core/clock/hybrid-logical-clock.ts';
import { toAncestor, type Ancestor, type VersionWithHistory } from '../../core/record/history.ts';

/** The round that wrote a version. The counter of its ballot lies in this range. */
interface Round {
  readonly wallMs: number;
  readonly actorSum: number;
  readonly counterMin: number;
  readonly counterMax: number;
}

/** A record as it is between two transactions. */
interface State<Read> {
  /** The latest read that found this state. */
  read: Read;
  /** Whether a later pass than the one that first found this state has read the record. */
  isChecked: boolean;
  /** The rounds that led to this state, after the previous one. */
  readonly rounds: readonly Round[];
  /** Set if the history is too short to list them all: the time of the latest round that may be missing. */
  readonly unlistedUntilMs: number | undefined;
}

export class ReadAtomicCut<Read> {
  readonly #versionOf: (read: Read) => VersionWithHistory | undefined;
  /** For each record, its chosen state, followed by the later ones. */
  readonly #states: State<Read>[][];
  /** By their millisecond. */
  readonly #visibleRounds = new Map<number, Round[]>();
  /** Any round up to this time may be visible. */
  #visibleUntilMs = 0;

  constructor(firstPass: readonly Read[], versionOf: (read: Read) => VersionWithHistory | undefined) {
    this.#versionOf = versionOf;
    this.#states = firstPass.map((read) => [this.#toState(read, undefined)]);
    for (const [state] of this.#states) if (state !== undefined) this.#show(state);
  }

  /** Takes a pass that began after the previous one had ended. Returns the chosen read of each record, or undefined if it needs another. */
  add(pass: readonly Read[]): readonly Read[] | undefined {
    for (const [index, read] of pass.entries()) this.#append(this.#states[index] ?? [], read);
    let hasAdvanced = true;
    while (hasAdvanced) hasAdvanced = this.#states.filter((states) => this.#tryAdvance(states)).length > 0;
    const chosen = this.#states.flatMap(([state]) => state ?? []);
    return chosen.every(({ isChecked }) => isChecked) ? chosen.map(({ read }) => read) : undefined;
  }

  #append(states: State<Read>[], read: Read): void {
    const last = states.at(-1);
    if (last === undefined) return;
    last.isChecked = true;
    const state = this.#toState(read, this.#versionOf(last.read));
    if (state.rounds.length === 0 && state.unlistedUntilMs === undefined) last.read = read;
    else states.push(state);
  }

  #tryAdvance(states: State<Read>[]): boolean {
    const [, next] = states;
    if (next === undefined || !states.slice(1).some((later) => this.#mayBeVisible(later))) return false;
    states.shift();
    this.#show(next);
    return true;
  }

  #mayBeVisible({ rounds, unlistedUntilMs }: State<Read>): boolean {
    if (unlistedUntilMs !== undefined) return true;
    return rounds.some(
      (round) =>
        round.wallMs <= this.#visibleUntilMs ||
        this.#visibleRounds.get(round.wallMs)?.some((visible) => mayBeSame(round, visible)) === true,
    );
  }

  #show({ rounds, unlistedUntilMs = 0 }: State<Read>): void {
    for (const round of rounds) {
      const others = this.#visibleRounds.get(round.wallMs);
      if (others === undefined) this.#visibleRounds.set(round.wallMs, [round]);
      else others.push(round);
    }
    this.#visibleUntilMs = Math.max(this.#visibleUntilMs, unlistedUntilMs);
  }

  #toState(read: Read, previous: VersionWithHistory | undefined): State<Read> {
    return { read, isChecked: false, ...listRounds(this.#versionOf(read), previous && toAncestor(previous)) };
  }
}

/** Lists the rounds after `previous`, up to the last transaction. Two proposers can use the same timestamp. */
function listRounds(
  version: VersionWithHistory | undefined,
  previous: Ancestor | undefined,
): Pick<State<unknown>, 'rounds' | 'unlistedUntilMs'> {
  const { lastTransaction, ancestors = [], isComplete = false } = version?.history ?? {};
  const compareToPrevious = (time: HlcTime): number =>
    previous === undefined ? 1 : compareTimes(time, previous);
  if (version === undefined || lastTransaction === undefined || compareToPrevious(lastTransaction) < 0)
    return { rounds: [], unlistedUntilMs: undefined };
  const versions = [toAncestor(version), ...ancestors];
  const isNew = (each: Ancestor): boolean =>
    compareToPrevious(each) > 0 || (compareToPrevious(each) === 0 && each.actorSum !== previous?.actorSum);
  const isListed = isComplete || !versions.every(isNew);
  const listed = versions.filter((each) => isNew(each) && compareTimes(each, lastTransaction) <= 0);
  const toRound = (each: Ancestor): Round => {
    const isLast = listed.every((other) => other === each || compareTimes(other, each) < 0);
    const [counterMin, counterMax] = isLast
      ? [lastTransaction.counter, lastTransaction.counter]
      : [each.counter, Infinity];
    return { wallMs: each.wallMs, actorSum: each.actorSum, counterMin, counterMax };
  };
  return {
    rounds: listed.map(toRound),
    unlistedUntilMs: isListed
      ? undefined
      : Math.min(lastTransaction.wallMs, ...versions.map(({ wallMs }) => wallMs)),
  };
}

function mayBeSame(left: Round, right: Round): boolean {
  return (
    left.actorSum === right.actorSum &&
    left.counterMin <= right.counterMax &&
    right.counterMin <= left.counterMax
  );
}
