/**
 * Checks that atomic updates are linearizable: they take effect one after the other, in real-time order, and each applies to the result of
 * the previous update. So no update is lost or applied twice.
 *
 * Every update appends its id to the list under its key, or starts a new list, so each list shows its own history. The checker verifies two
 * rules. First, when versions are sorted by dot (version id), each list extends the previous list. Second, once a version has been
 * returned, no later request returns an older version. Both rules take linear time to check, and together they give an order that explains
 * every reply.
 *
 * The reply to a retry may confirm that the update was already applied without returning the list. Later lists must contain that update.
 */

import { compareDots, formatDot, type Dot } from '../../core/record/dot.ts';
import { byKey, type Violation } from './broken-promise.ts';

export interface ListOperation {
  readonly id: number;
  readonly key: string;
  /** `append` adds to an existing list. `begin` starts a list if the key has no value. `replace` starts a new list unconditionally. */
  readonly kind: 'append' | 'begin' | 'replace' | 'delete' | 'read';
  readonly startMicros: number;
  /** When the reply arrived. Undefined if the outcome is unknown: the operation may take effect later, or never. */
  endMicros?: number;
  /** True if the operation definitely had no effect. */
  isRefused?: boolean;
  /** The version and the list after the operation, from its reply. Undefined if the reply only confirmed the update. */
  shown?: { readonly dot: Dot; readonly list: readonly number[] };
}

const guarantee = 'changes-form-one-line';

export function changesFormOneLine(operations: readonly ListOperation[]): Violation[] {
  return [...byKey(operations)].flatMap(([key, ofKey]) =>
    [...forks(ofKey), ...goesBack(ofKey), ...impossible(ofKey), ...lost(ofKey)].map((message) => ({
      guarantee,
      key,
      message,
    })),
  );
}

type Told = ListOperation & Required<Pick<ListOperation, 'shown' | 'endMicros'>>;

function toldOf(operations: readonly ListOperation[]): Told[] {
  return operations.filter((operation): operation is Told => operation.shown !== undefined);
}

/** Finds versions whose list does not extend the previous version's list, although no operation can have started a new list in between. */
function forks(operations: readonly ListOperation[]): string[] {
  const told = toldOf(operations).toSorted((left, right) => compareDots(left.shown.dot, right.shown.dot));
  const beginners = new Map(operations.map((operation) => [operation.id, operation]));
  const messages: string[] = [];
  let before: Told | undefined;
  for (const operation of told) {
    const { list, dot } = operation.shown;
    const earlier = before?.shown.list ?? [];
    const isExtended = earlier.every((id, index) => list[index] === id);
    const first = beginners.get(list[0] ?? -1);
    // A list need not extend the previous list if it is new: either empty, or started by an operation that is not in the previous list.
    const isNew = list.length === 0 || (first !== undefined && !earlier.includes(first.id));
    if (!isExtended && !isNew) {
      messages.push(
        `#${operation.id} returned [${list.join(' ')}] at ${formatDot(dot)}, which does not extend the previous list [${earlier.join(' ')}] ` +
          `(#${before?.id} at ${before === undefined ? '' : formatDot(before.shown.dot)})`,
      );
    }
    before = operation;
  }
  return messages;
}

/** Finds stale replies: a request returned an older version than an earlier, already finished request had returned. */
function goesBack(operations: readonly ListOperation[]): string[] {
  const told = toldOf(operations);
  const byStart = told.toSorted((left, right) => left.startMicros - right.startMicros);
  const byEnd = told.toSorted((left, right) => left.endMicros - right.endMicros);
  const messages: string[] = [];
  let newest: Told | undefined;
  let ended = 0;
  for (const operation of byStart) {
    for (
      let next = byEnd[ended];
      next !== undefined && next.endMicros < operation.startMicros;
      next = byEnd[++ended]
    ) {
      if (newest === undefined || compareDots(next.shown.dot, newest.shown.dot) > 0) newest = next;
    }
    if (newest === undefined || compareDots(operation.shown.dot, newest.shown.dot) >= 0) continue;
    messages.push(
      `#${operation.id} (${operation.kind}) returned ${formatDot(operation.shown.dot)} although #${newest.id} had returned ` +
        `${formatDot(newest.shown.dot)} before #${operation.id} started`,
    );
  }
  return messages;
}

/**
 * Finds confirmed updates that are missing from a list that existed both before and after the update. A deleted or replaced list never
 * reappears, so such an update cannot have been applied to another list in between.
 */
function lost(operations: readonly ListOperation[]): string[] {
  const told = toldOf(operations);
  /** The time at which each list was first seen; a list is identified by its first update. */
  const seenMicros = new Map<number, number>();
  for (const { shown, endMicros } of told) {
    const [first] = shown.list;
    if (first !== undefined) seenMicros.set(first, Math.min(endMicros, seenMicros.get(first) ?? Infinity));
  }
  return operations.flatMap(({ id, kind, startMicros, endMicros, shown }) => {
    if (kind === 'read' || endMicros === undefined || shown !== undefined) return [];
    const witness = told.find(({ startMicros: askedMicros, shown: { list } }) => {
      const wasThere = (seenMicros.get(list[0] ?? 0) ?? Infinity) < startMicros;
      return askedMicros > endMicros && wasThere && !list.includes(id);
    });
    if (witness === undefined) return [];
    return [
      `#${id} (${kind}) was confirmed, but the later #${witness.id} returned [${witness.shown.list.join(' ')}]`,
    ];
  });
}

/** Finds updates that appear in a list twice, appear although they were refused, or appear before they were requested. */
function impossible(operations: readonly ListOperation[]): string[] {
  const byId = new Map(operations.map((operation) => [operation.id, operation]));
  return toldOf(operations).flatMap(({ id, endMicros, shown: { list } }) => {
    if (new Set(list).size !== list.length)
      return [`#${id} returned an update that was applied twice: [${list.join(' ')}]`];
    const wrong = list.find((listed) => {
      const change = byId.get(listed);
      return change === undefined || change.isRefused === true || change.startMicros > endMicros;
    });
    return wrong === undefined
      ? []
      : [`#${id} returned a list with #${wrong}, which cannot have taken effect`];
  });
}
