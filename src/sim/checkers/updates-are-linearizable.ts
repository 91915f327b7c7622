/**
 * Checks that atomic updates are linearizable: they take effect one after the other, in real-time order, and each applies to the result of
 * the previous update. So no update is lost or applied twice.
 *
 * Every update appends its id to the list under its key, or starts a new list, so each list shows its own history. The checker verifies two
 * rules. First, when versions are sorted by dot, each list extends the previous list. Second, once a version has been
 * returned, no later request returns an older version. Both rules take linear time to check, and together they give an order that explains
 * every reply.
 *
 * The reply to a retry may confirm that the update was already applied without returning the list. Later lists must contain that update.
 */

import { compareDots, formatDot, type Dot } from '../../core/record/dot.ts';
import { groupByKey, type Violation } from './violation.ts';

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
  /** True if the operation was sent as a plain write. */
  isBlind?: boolean;
  /** True for a plain write into a key group whose keys are still being migrated. Its dot may be lower than that of the value it replaces. */
  mayLowerDot?: boolean;
  /** The version and the list after the operation, from its reply. Undefined if the reply only confirmed the update. */
  result?: { readonly dot: Dot; readonly list: readonly number[] };
}

const guarantee = 'changes-form-one-line';

export function checkUpdatesLinearizable(operations: readonly ListOperation[]): Violation[] {
  return [...groupByKey(operations)].flatMap(([key, keyOperations]) =>
    [
      ...findForks(omitReplacedOutsideVersions(keyOperations)),
      ...findStaleReplies(omitReplacedOutsideVersions(keyOperations)),
      ...findImpossibleUpdates(keyOperations),
      ...findLostUpdates(keyOperations),
    ].map((message) => ({
      guarantee,
      key,
      message,
    })),
  );
}

type ObservedOperation = ListOperation & Required<Pick<ListOperation, 'result' | 'endMicros'>>;

function filterObserved(operations: readonly ListOperation[]): ObservedOperation[] {
  return operations.filter((operation): operation is ObservedOperation => operation.result !== undefined);
}

/** Omits the results that a write with `mayLowerDot` may have replaced although their dots are higher. */
function omitReplacedOutsideVersions(operations: readonly ListOperation[]): readonly ListOperation[] {
  const byEnd = filterObserved(operations).toSorted((left, right) => left.endMicros - right.endMicros);
  const replacedIds = new Set<number>();
  for (const write of operations.filter(({ mayLowerDot }) => mayLowerDot === true)) {
    const firstSeen = byEnd.find(({ result }) => result.list[0] === write.id);
    if (firstSeen === undefined) continue;
    for (const { id, startMicros, result } of byEnd) {
      const mayPrecede = startMicros < firstSeen.endMicros && result.list[0] !== write.id;
      if (mayPrecede && compareDots(result.dot, firstSeen.result.dot) > 0) replacedIds.add(id);
    }
  }
  return operations.map(({ result, ...operation }) =>
    result === undefined || replacedIds.has(operation.id) ? operation : { ...operation, result },
  );
}

/** Finds versions whose list does not extend the previous version's list, although no operation can have started a new list in between. */
function findForks(operations: readonly ListOperation[]): string[] {
  const observed = filterObserved(operations).toSorted((left, right) =>
    compareDots(left.result.dot, right.result.dot),
  );
  const byId = new Map(operations.map((operation) => [operation.id, operation]));
  const messages: string[] = [];
  let previous: ObservedOperation | undefined;
  for (const operation of observed) {
    const { list, dot } = operation.result;
    const previousList = previous?.result.list ?? [];
    const extendsPrevious = previousList.every((id, index) => list[index] === id);
    const firstUpdate = byId.get(list[0] ?? -1);
    // A list need not extend the previous list if it is new: either empty, or started by an operation that is not in the previous list.
    const isNewList =
      list.length === 0 || (firstUpdate !== undefined && !previousList.includes(firstUpdate.id));
    if (!extendsPrevious && !isNewList) {
      messages.push(
        `#${operation.id} returned [${list.join(' ')}] at ${formatDot(dot)}, which does not extend the previous list [${previousList.join(' ')}] ` +
          `(#${previous?.id} at ${previous === undefined ? '' : formatDot(previous.result.dot)})`,
      );
    }
    previous = operation;
  }
  return messages;
}

/** Finds stale replies: a request returned an older version than an earlier, already finished request had returned. */
function findStaleReplies(operations: readonly ListOperation[]): string[] {
  const observed = filterObserved(operations);
  const byStart = observed.toSorted((left, right) => left.startMicros - right.startMicros);
  const byEnd = observed.toSorted((left, right) => left.endMicros - right.endMicros);
  const messages: string[] = [];
  let newest: ObservedOperation | undefined;
  let endedCount = 0;
  for (const operation of byStart) {
    for (
      let next = byEnd[endedCount];
      next !== undefined && next.endMicros < operation.startMicros;
      next = byEnd[++endedCount]
    ) {
      if (newest === undefined || compareDots(next.result.dot, newest.result.dot) > 0) newest = next;
    }
    if (newest === undefined || compareDots(operation.result.dot, newest.result.dot) >= 0) continue;
    messages.push(
      `#${operation.id} (${operation.kind}) returned ${formatDot(operation.result.dot)} although #${newest.id} had returned ` +
        `${formatDot(newest.result.dot)} before #${operation.id} started`,
    );
  }
  return messages;
}

/**
 * Finds confirmed updates that are missing from a list that existed both before and after the update. A deleted or replaced list never
 * reappears, so such an update cannot have been applied to another list in between.
 */
function findLostUpdates(operations: readonly ListOperation[]): string[] {
  const observed = filterObserved(operations);
  /** The time at which each list was first seen; a list is identified by its first update. */
  const firstSeenMicros = new Map<number, number>();
  for (const { result, endMicros } of observed) {
    const [firstId] = result.list;
    if (firstId !== undefined)
      firstSeenMicros.set(firstId, Math.min(endMicros, firstSeenMicros.get(firstId) ?? Infinity));
  }
  return operations.flatMap(({ id, kind, startMicros, endMicros, result }) => {
    if (kind === 'read' || endMicros === undefined || result !== undefined) return [];
    const laterRead = observed.find(({ startMicros: requestedMicros, result: { list } }) => {
      const listExisted = (firstSeenMicros.get(list[0] ?? 0) ?? Infinity) < startMicros;
      return requestedMicros > endMicros && listExisted && !list.includes(id);
    });
    if (laterRead === undefined) return [];
    return [
      `#${id} (${kind}) was confirmed, but the later #${laterRead.id} returned [${laterRead.result.list.join(' ')}]`,
    ];
  });
}

/** Finds updates that appear in a list twice, appear although they were refused, or appear before they were requested. */
function findImpossibleUpdates(operations: readonly ListOperation[]): string[] {
  const byId = new Map(operations.map((operation) => [operation.id, operation]));
  return filterObserved(operations).flatMap(({ id, endMicros, result: { list } }) => {
    if (new Set(list).size !== list.length)
      return [`#${id} returned an update that was applied twice: [${list.join(' ')}]`];
    const invalidId = list.find((listedId) => {
      const update = byId.get(listedId);
      return update === undefined || update.isRefused === true || update.startMicros > endMicros;
    });
    return invalidId === undefined
      ? []
      : [`#${id} returned a list with #${invalidId}, which cannot have taken effect`];
  });
}
