/**
 * The invariants that are checked in every state of the register model. They formalise docs/reference/guarantees.md for one key.
 *
 * - I1: Atomic updates and majority reads are linearizable. So are plain writes stored by a quorum, except that they may lose to a plain
 *   write with a later timestamp. A write that got no reply, or was acknowledged only because of hints, may take effect later, but at
 *   most once.
 * - I2: Once its hints have been replayed, an acknowledged plain write has taken effect, or has lost to a client's write with a later
 *   timestamp. The winner may be an atomic update that never saw the plain write.
 * - I3: A delete does not lose to a later update that changes only the expiry, unless a later `SET`'s hint replaced the delete's hint
 *   (rules W3 and W5 of docs/internals/consensus.md).
 * - I4: Once a client has seen a write, no write with an earlier timestamp replaces it.
 *
 * They are stated in terms of what clients see. In any state, a new Paxos round could run uncontended on any prepare quorum, and would
 * return the highest version in that quorum. So that version must be consistent with all replies so far.
 */

import { isLinearizable, toMask, type Operation } from './linearizable.ts';
import type { Rules } from './register-rules.ts';
import type { Actor, Configuration, Replica, State } from './register-state.ts';
import type { Version } from './versions.ts';

type ReadResult = Pick<Version, 'value' | 'changedAt' | 'valueChangedAt'>;

export function createInvariantChecker(
  configuration: Configuration,
  rules: Rules,
): (state: State) => string | undefined {
  const quorums = subsets(configuration.replicas, rules.quorums(configuration.replicas).prepare);
  const first = configuration.initial === 'nothing' ? '' : '0';
  return (state) => {
    const checked: (Version | undefined)[] = [];
    for (const quorum of quorums) {
      const base = findBase(
        state.replicas.filter((_, at) => quorum.includes(at)),
        rules,
      );
      if (checked.includes(base)) continue;
      checked.push(base);
      // An absent key is treated as having superseded every write up to the eviction cutoff.
      const result = base?.value
        ? base
        : { value: '', changedAt: Math.max(base?.changedAt ?? 0, state.cutoffMs), valueChangedAt: 0 };
      const problem =
        findLostWrite(state, result, configuration) ??
        findUndoneWrite(state, result) ??
        checkLinearizability(state, { first, last: result.value });
      if (problem !== undefined)
        return `a round at ${quorum.map((at) => `R${at + 1}`).join(' and ')} would read "${result.value}". ${problem}`;
    }
    return undefined;
  };
}

function findBase(quorum: readonly Replica[], rules: Rules): Version | undefined {
  let base: Version | undefined;
  let cutoffMs = 0;
  for (const { stored, cutoffMs: replicaCutoffMs } of quorum) {
    if (stored !== undefined && (base === undefined || rules.isHigher(stored, base))) base = stored;
    cutoffMs = Math.max(cutoffMs, replicaCutoffMs);
  }
  return base !== undefined && rules.isEvicted(base, cutoffMs) ? undefined : base;
}

/**
 * Checks I1: linearizability. A write that was acknowledged only because of its hint is treated as having no reply. Once an eviction cutoff
 * is set, an eviction may occur at any point in the order.
 */
function checkLinearizability(
  { actors, cutoffMs }: State,
  values: { first: string; last: string },
): string | undefined {
  const operations = actors.map((actor) => toOperation(actor, actors));
  if (cutoffMs > 0) operations.push({ after: 0, isAnswered: false, apply: () => '' });
  return isLinearizable(operations, values)
    ? undefined
    : 'No order of the commands explains that and their answers (I1).';
}

function toOperation(
  { name, command, after, answer, write }: Actor,
  actors: readonly Actor[],
): Operation | undefined {
  if (after === undefined) return undefined;
  const isAnswered = answer !== undefined;
  if (write !== undefined) {
    const supersededBy = toMask(actors, (other) => (other.write?.wallMs ?? 0) > write.wallMs);
    return { after, isAnswered, supersededBy, apply: () => write.value };
  }
  const apply = (value: string): string | undefined =>
    isAnswered && answer !== value ? undefined : valueAfter({ name, command }, value);
  return { after, isAnswered, apply };
}

/** The value after a command is applied. */
export function valueAfter({ name, command }: Pick<Actor, 'name' | 'command'>, value: string): string {
  if (command === 'SET') return name;
  if (command === 'DEL') return '';
  return command === 'INCR' || (command === 'EXPIRE' && value !== '') ? value + name : value;
}

/**
 * Checks I2 and I3: an acknowledged write is not lost. They apply only once the write's hint has been deleted, along with any later hint
 * that replaced it.
 */
function findLostWrite(
  { actors }: State,
  result: ReadResult,
  { sharesHintSlot = false }: Configuration,
): string | undefined {
  for (const { name, command, write, isAcknowledged } of actors) {
    if (write === undefined || !isAcknowledged) continue;
    const later = actors.filter(
      (other) => other.write === write || (sharesHintSlot && (other.write?.wallMs ?? 0) > write.wallMs),
    );
    if (later.some(({ holdsHint }) => holdsHint)) continue;
    if (result.changedAt < write.wallMs)
      return `The acknowledged ${command} of ${name} is lost to an earlier write (I2).`;
    // If a later SET has replaced the DEL's hint, I3 does not apply, because that SET may itself lose to an EXPIRE.
    const isReplaced = later.some((other) => other.write !== write && other.command === 'SET');
    if (command === 'DEL' && !isReplaced && result.value !== '' && result.valueChangedAt < write.wallMs)
      return `The acknowledged DEL of ${name} is lost to an EXPIRE (I3).`;
  }
  return undefined;
}

/** Checks I4: once a client has seen a write, no write with an earlier timestamp replaces it. */
function findUndoneWrite({ observedAt }: State, result: ReadResult): string | undefined {
  return result.changedAt < observedAt
    ? 'An earlier write has replaced one that a client has seen (I4).'
    : undefined;
}

function subsets(count: number, size: number): readonly (readonly number[])[] {
  if (size === 0) return [[]];
  if (count < size) return [];
  return [...subsets(count - 1, size), ...subsets(count - 1, size - 1).map((rest) => [...rest, count - 1])];
}
