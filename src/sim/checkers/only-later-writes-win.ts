/**
 * Checks these guarantees for plain writes and atomic updates on the same keys (`clients/mixed-history.ts`):
 *
 * - A write takes effect at most once.
 * - An acknowledged plain write or delete is overwritten only by a client write that may have a later timestamp. That excludes any write
 *   that finished before the overwritten write began; unless the keys are linearizable, clock skew is allowed for. Failed conditions, reads
 *   and recovery do not count as client writes. Nor does the rewrite that protects a cached value from eviction.
 * - A weak write (acknowledged at `w=1`, or possibly only by hints) can take effect late. It can lose to an atomic update that never saw
 *   it. It can also overwrite a later atomic update, if the two are no further apart than the clock skew. Neither happens to a write that a
 *   quorum acknowledged. A weak delete wins over later updates that only set an expiry.
 * - Atomic updates and quorum reads are linearizable.
 * - A key may disappear once its TTL has passed. A key in a cache may be evicted at any time. Neither expiry nor eviction brings a deleted
 *   value back.
 *
 * Each value is a list of the ids of the writes that produced it, so no search is needed: every reply is compared with every write that had
 * taken effect before its request. A set or replace starts a new list, and appends extend it. Once one list has replaced another, the old
 * list must not be observed again (the zones of Gibbons and Korach, 1997).
 */

import type { MixedOperation } from '../clients/mixed-history.ts';
import { groupByKey, type Violation } from './violation.ts';

export interface MixedCheckInput {
  readonly operations: readonly MixedOperation[];
  /** The maximum clock skew between two nodes; `Infinity` if the run steps clocks. */
  readonly skewMicros: number;
  /** Whether the quorums order all but the weak writes by real time, whatever the clocks. */
  readonly isLinearizable: boolean;
  /** Whether a key belongs to a cache, and so may be evicted. */
  readonly isEvictable: (key: string) => boolean;
}

export function checkOnlyLaterWritesWin(input: MixedCheckInput): Violation[] {
  return [...groupByKey(input.operations)].flatMap(([key, operations]) => {
    const history = new KeyHistory(operations, input, input.isEvictable(key));
    const impossibleValues = history.findImpossibleValues();
    const messages =
      impossibleValues.length > 0 ? impossibleValues : [...history.findForks(), ...history.findLostWrites()];
    return messages.map((message) => ({ guarantee: 'only-later-writes-win', key, message }));
  });
}

/** A value that the key had at some moment during a linearizable operation. */
interface Observation {
  readonly observer: MixedOperation;
  readonly list: readonly number[];
}

class KeyHistory {
  /** All operations that may have had an effect. */
  readonly #operations: ReadonlyMap<number, MixedOperation>;
  readonly #writes: readonly MixedOperation[];
  readonly #observations: readonly Observation[];
  readonly #skewMicros: number;
  readonly #isLinearizable: boolean;
  readonly #isEvictable: boolean;
  /**
   * For each observed write: `observedByMicros` is the earliest end time of an operation that observed it, and `head` is the first id of the list
   * that contained it.
   */
  readonly #observedWrites = new Map<number, { readonly observedByMicros: number; readonly head: number }>();
  /** For each list, keyed by its first id: the latest start time of an operation that observed the list. */
  readonly #lastObservedMicros = new Map<number, number>();

  constructor(
    operations: readonly MixedOperation[],
    { skewMicros, isLinearizable }: MixedCheckInput,
    isEvictable: boolean,
  ) {
    const effectiveOperations = operations.filter(({ outcome }) => outcome !== 'refused');
    this.#operations = new Map(effectiveOperations.map((operation) => [operation.id, operation]));
    this.#writes = effectiveOperations.filter(({ kind }) => kind !== 'read' && kind !== 'check');
    this.#observations = effectiveOperations.flatMap(extractObservations);
    this.#skewMicros = skewMicros;
    this.#isLinearizable = isLinearizable;
    this.#isEvictable = isEvictable;
    for (const { observer, list } of this.#observations) {
      const [head] = list;
      if (head === undefined) continue;
      this.#lastObservedMicros.set(
        head,
        Math.max(observer.startMicros, this.#lastObservedMicros.get(head) ?? -Infinity),
      );
      for (const id of list) {
        const observedByMicros = Math.min(
          observer.endMicros,
          this.#observedWrites.get(id)?.observedByMicros ?? Infinity,
        );
        this.#observedWrites.set(id, { observedByMicros, head });
      }
    }
  }

  /** Finds values that no sequence of writes can have produced. This is the only check for weak reads. */
  findImpossibleValues(): string[] {
    return [...this.#operations.values()].flatMap((reader) => {
      const { observedList = [] } = reader;
      const invalidId = observedList.find((id, index) => {
        const write = this.#operations.get(id);
        if (write === undefined || write === reader || write.startMicros > reader.endMicros) return true;
        const mayStartList = index === 0 && (write.kind === 'set' || write.kind === 'replace');
        return !(mayStartList || write.kind === 'append') || observedList.indexOf(id) !== index;
      });
      return invalidId === undefined
        ? []
        : [
            `${describeOperation(reader)} saw ${formatList(observedList)}, but #${invalidId} cannot appear at that position`,
          ];
    });
  }

  /** Finds writes that were applied twice, and values that two different updates both used as their input. */
  findForks(): string[] {
    const predecessors = new Map<number, number | undefined>();
    const successors = new Map<number, number>();
    const messages = new Set<string>();
    const recordSuccessor = (id: number, successor: number): void => {
      const knownSuccessor = successors.get(id) ?? successor;
      if (knownSuccessor !== successor)
        messages.add(`both #${knownSuccessor} and #${successor} updated the value written by #${id}`);
      successors.set(id, knownSuccessor);
    };
    for (const { list } of this.#observations) {
      for (const [index, id] of list.entries()) {
        const predecessor = list[index - 1];
        if (predecessors.has(id) && predecessors.get(id) !== predecessor)
          messages.add(`#${id} took effect twice`);
        predecessors.set(id, predecessor);
        if (predecessor !== undefined) recordSuccessor(predecessor, id);
      }
    }
    for (const { id, kind, outcome, observedList } of this.#writes) {
      const lastId = observedList?.at(-1);
      const endsList = outcome === 'acknowledged' && (kind === 'replace' || kind === 'remove');
      if (endsList && lastId !== undefined) recordSuccessor(lastId, id);
    }
    return [...messages];
  }

  /** Finds lost writes: a reply lacks a write that had taken effect, and no later write can have overwritten that write. */
  findLostWrites(): string[] {
    return this.#observations.flatMap((observation) => {
      const { observer, list } = observation;
      const lostWrite =
        this.#writes.find((write) => this.#isLost(write, observation)) ??
        this.#findEarlierAbsence(observation);
      if (lostWrite === undefined) return [];
      return [
        `${describeOperation(observer)} saw ${formatList(list)}, but no later write explains the loss of ${describeOperation(lostWrite)}`,
      ];
    });
  }

  #isLost(write: MixedOperation, { observer, list }: Observation): boolean {
    if (write.kind === 'expire' || list.includes(write.id)) return false;
    // Removing an absent key may write nothing.
    if (write.kind === 'remove' && write.observedList?.length === 0) return false;
    const hadTakenEffect = this.#effectiveByMicros(write) < observer.startMicros;
    if (!hadTakenEffect && !(observer.isSettled === true && isAcknowledgedBefore(write, observer)))
      return false;
    const headWrite = this.#operations.get(list[0] ?? 0);
    if (headWrite === undefined) return !this.#mayBeAbsent(write, observer);
    if (hadTakenEffect) return !this.#mayReplace(headWrite, write);
    // A weak write that no request has observed loses to any write with a later timestamp. The exception is a weak delete, which does not
    // lose to an update that only sets an expiry.
    const updates = this.#writes.filter(
      ({ id, kind }) => list.includes(id) || (kind === 'expire' && write.kind === 'set'),
    );
    return !updates.some(
      (update) => update.startMicros <= observer.endMicros && this.#mayBeLater(update, write),
    );
  }

  /** Finds a request that saw the key as absent after this list was created and before this observation of it. */
  #findEarlierAbsence({ observer, list }: Observation): MixedOperation | undefined {
    const headWrite = this.#operations.get(list[0] ?? 0);
    if (headWrite === undefined) return undefined;
    return this.#observations.find(({ observer: earlier, list: earlierList }) => {
      if (earlierList.length > 0 || earlier.endMicros >= observer.startMicros) return false;
      // An eviction or expiry does not take effect on all nodes simultaneously, so the key may be absent on only some of them.
      if (this.#isEvictable || this.#writes.some((write) => this.#mayHaveExpired(write, earlier)))
        return false;
      return this.#effectiveByMicros(headWrite) < earlier.startMicros;
    })?.observer;
  }

  /** Whether `reader` may legitimately find the key absent, although `write` preceded it. */
  #mayBeAbsent(write: MixedOperation, reader: MixedOperation): boolean {
    if (this.#isEvictable || isDeletion(write)) return true;
    const startedWrites = this.#writes.filter(({ startMicros }) => startMicros <= reader.endMicros);
    const hasExpiry = startedWrites.some((other) => this.#mayHaveExpired(other, reader));
    return startedWrites.some((other) => {
      if (isDeletion(other)) return this.#mayReplace(other, write);
      // An append keeps the TTL of its key.
      const mayExpire = this.#mayHaveExpired(other, reader) || (other.kind === 'append' && hasExpiry);
      return mayExpire && this.#mayBeLater(other, write);
    });
  }

  #mayHaveExpired({ startMicros, ttlMs }: MixedOperation, reader: MixedOperation): boolean {
    return ttlMs !== undefined && startMicros + ttlMs * 1_000 <= reader.endMicros + this.#skewMicros;
  }

  /**
   * Whether `winner`, an overwrite or a delete, may have taken effect after `write` and after the last observation of the value that
   * contains `write`.
   */
  #mayReplace(winner: MixedOperation, write: MixedOperation): boolean {
    const headId = this.#observedWrites.get(write.id)?.head;
    if (headId === winner.id || write.observedList?.[0] === winner.id) return false;
    const lastObservedMicros = Math.max(
      this.#lastObservedMicros.get(headId ?? 0) ?? -Infinity,
      isPlain(write) ? -Infinity : write.startMicros,
    );
    return this.#effectiveByMicros(winner) >= lastObservedMicros && this.#mayBeLater(winner, write);
  }

  /** Whether `winner` may have a later timestamp than `write`. */
  #mayBeLater(winner: MixedOperation, write: MixedOperation): boolean {
    const acknowledgedMicros = winner.outcome === 'acknowledged' ? winner.endMicros : Infinity;
    const isOrdered = this.#isLinearizable && winner.isWeak !== true && write.isWeak !== true;
    const skewMicros = isOrdered ? 0 : this.#skewMicros;
    return Math.min(acknowledgedMicros, this.#effectiveByMicros(winner)) + skewMicros >= write.startMicros;
  }

  /** The time by which this write, or a later write, had definitely reached a quorum. */
  #effectiveByMicros({ id, outcome, isWeak, endMicros }: MixedOperation): number {
    const acknowledgedMicros = outcome === 'acknowledged' && isWeak !== true ? endMicros : Infinity;
    return Math.min(acknowledgedMicros, this.#observedWrites.get(id)?.observedByMicros ?? Infinity);
  }
}

/** The values before and after an operation, as far as its reply reveals them. */
function extractObservations(observer: MixedOperation): Observation[] {
  const { id, kind, outcome, observedList, isWeak } = observer;
  if (outcome !== 'acknowledged' || isWeak === true) return [];
  const priorObservations = observedList === undefined ? [] : [{ observer, list: observedList }];
  if (kind === 'replace') return [...priorObservations, { observer, list: [id] }];
  return kind === 'append' && observedList !== undefined
    ? [...priorObservations, { observer, list: [...observedList, id] }]
    : priorObservations;
}

function isAcknowledgedBefore(write: MixedOperation, reader: MixedOperation): boolean {
  return write.outcome === 'acknowledged' && write.endMicros < reader.startMicros;
}

function isPlain({ kind }: MixedOperation): boolean {
  return kind === 'set' || kind === 'delete';
}

function isDeletion({ kind }: MixedOperation): boolean {
  return kind === 'delete' || kind === 'remove';
}

function formatList(list: readonly number[]): string {
  return list.length === 0 ? 'no value' : `[${list.join(' ')}]`;
}

/** Formats an operation as one line, for violation messages and the human-readable run log. */
export function describeOperation({
  id,
  kind,
  isWeak,
  outcome,
  startMicros,
  endMicros,
}: MixedOperation): string {
  const [startMs, endMs] = [startMicros, endMicros].map((micros) => (micros / 1_000).toFixed(1));
  return `#${id} (${isWeak === true ? 'weak ' : ''}${kind}, ${startMs} to ${endMs} ms, ${outcome})`;
}
