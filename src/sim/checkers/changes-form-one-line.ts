/**
 * Checks that atomic updates are linearizable: they take effect one after the other, in real-time order, and each applies to the result of
 * the previous update. So no update is lost or applied twice.
 *
 * Every update appends its id to the list under its key, or starts a new list, so each list shows its own history. The checker verifies two
 * rules. First, when versions are sorted by dot (version id), each list extends the previous list. Second, no reply returns a version older
 * than one that was returned before its request began. Both rules take linear time to check, and together they give an order that explains
 * every reply.
 *
 * A client that retries may only learn that its update was already applied. Later lists must contain that update.
 */

import { compareDots, formatDot, type Dot } from '../../core/record/dot.ts';
import { byKey, type Violation } from './broken-promise.ts';

export interface ListOperation {
  readonly id: number;
  readonly key: string;
  /**
   * `append` adds to an existing list, `begin` needs a key without a value, and `replace` begins a new list
   * in any case.
   */
  readonly kind: 'append' | 'begin' | 'replace' | 'delete' | 'read';
  readonly startMicros: number;
  /** Undefined for an operation that may take effect later, or never. */
  endMicros?: number;
  /** True if it certainly had no effect. */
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

/** Finds versions that don't extend the previous version, although no operation can have begun a new list in between. */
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
    // A new list is legitimate: it is empty, or starts with an operation that replaced the value or found the key deleted.
    const isNew = list.length === 0 || (first !== undefined && !earlier.includes(first.id));
    if (!isExtended && !isNew) {
      messages.push(
        `#${operation.id} returned [${list.join(' ')}] at ${formatDot(dot)}, and before there was [${earlier.join(' ')}] ` +
          `(#${before?.id} at ${before === undefined ? '' : formatDot(before.shown.dot)})`,
      );
    }
    before = operation;
  }
  return messages;
}

/** Finds stale replies: their version is older than one that had been returned before their request began. */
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
        `${formatDot(newest.shown.dot)} before it started`,
    );
  }
  return messages;
}

/**
 * Finds confirmed updates that are missing from a list that existed before and after them. A deleted or replaced list never comes back, so
 * these updates cannot have applied to another list in between.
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

/** Finds updates that appear in a list twice, or although they were refused, or before they were requested. */
function impossible(operations: readonly ListOperation[]): string[] {
  const byId = new Map(operations.map((operation) => [operation.id, operation]));
  return toldOf(operations).flatMap(({ id, endMicros, shown: { list } }) => {
    if (new Set(list).size !== list.length)
      return [`#${id} returned an update that was applied twice: [${list.join(' ')}]`];
    const wrong = list.find((listed) => {
      const change = byId.get(listed);
      return change === undefined || change.isRefused === true || change.startMicros > endMicros;
    });
    return wrong === undefined ? [] : [`#${id} returned #${wrong}, which had no effect`];
  });
}
