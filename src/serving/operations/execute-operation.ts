/**
 * Executes operations on the values of keys. Redis commands, transactions and scripts, blocking commands, and conditional HTTP writes all
 * reach the store through this file. The only exception is simple quorum reads and writes, which a frontend passes straight from its parser
 * to `RequestBatcher`.
 *
 * An operation has one function that computes a result from the values. The operation's mode selects how the values are
 * read and how the result is written.
 *
 * So a command behaves the same on its own, in a transaction, in a script and on a key group. A second implementation for plain reads and
 * writes would make a large `MGET` or `MSET` somewhat faster, but would repeat each command's rules for expiries and errors.
 */

import { equalBytes } from '../../core/bytes/bytes.ts';
import { assert, StoreError } from '../../core/errors.ts';
import { noDot, type Dot } from '../../core/record/dot.ts';
import { computeExpiryUpdateTimes } from '../../core/record/expiry-update.ts';
import { findSiblingTime } from '../../core/siblings/sibling-record.ts';
import { exactTime, type TimeBounds } from '../../core/clock/time-bounds.ts';
import type { FrontendNodeApi } from '../../node/node-api.ts';
import {
  DelegatingPageLoader,
  pagesUnavailableRefusal,
  withPages,
  type PageLoader,
} from '../../node/pages/tree-pages.ts';
import {
  createCurrentValue,
  type UpdateOutcome,
  type MultiKeyUpdateRequest,
  type MultiKeyDecision,
  type KeyValues,
  type CurrentValue,
  type KeyMutation,
  type UpdateInput,
} from '../../node/requests/api/update-request.ts';
import {
  createDelete,
  createRead,
  createWrite,
  type WriteRequest,
} from '../../node/requests/api/client-request.ts';
import {
  newestVersionOf,
  type ReadOutcome,
  type RequestOptions,
  type WriteOutcome,
} from '../../node/requests/api/request-outcomes.ts';
import { toRefusal } from '../../node/requests/api/write-validation.ts';
import { RequestBatcher } from './request-batcher.ts';
import { processEventLoop, type EventLoop } from './event-loop.ts';

/**
 * The execution mode. The `plain` modes use quorum reads and writes without consensus. These modes access each key separately, so an
 * operation can use only the keys that it declares.
 */
export type AccessMode =
  /** An atomic update of all keys, under consensus. */
  | 'update'
  /** Reads all keys at one point in time. */
  | 'read'
  /** Reads from R replicas. */
  | 'plain read'
  /** A plain write to W replicas: the current values are not read. */
  | 'plain write'
  /**
   * Reads the keys, then deletes them with quorum writes that supersede the versions that were read. A key's siblings are treated as one
   * value.
   */
  | 'plain delete'
  /**
   * Reads a value and rewrites it with a new expiry. Used for active-active keys. The write loses to every write that it has not seen
   * (core/record/expiry-update.ts). It is also backdated by a few seconds, so that it never hides a write in flight, even briefly.
   */
  | 'touch'
  /** Accesses no key. */
  | 'no key';

export interface Operation<Result> extends Omit<MultiKeyUpdateRequest<Result>, 'decide'> {
  readonly mode: AccessMode;
  /** Computes the reply and the writes. It may be called more than once; see `UpdateFunction`. Only an atomic update has a `dot`. */
  readonly decide: (
    current: UpdateInput,
    time: TimeBounds,
    dot?: Dot,
  ) => MultiKeyDecision<Result> | 'unfinished';
  /** Request options for reads and plain writes. */
  readonly options?:
    | Pick<RequestOptions, 'quorumMode' | 'context' | 'memory' | 'isolation' | 'readBytesMax'>
    | undefined;
  /** Called with the outcome of each quorum read. It returns that outcome, or a refusal that replaces it. */
  onRead?(read: ReadOutcome): ReadOutcome;
  /** Called with the outcome of each quorum write and its index in `mutations`. Some writes may succeed while others fail. */
  onWritten?(outcome: WriteOutcome, index: number): void;
}

/** A frontend's access to the node. */
export interface NodeAccess extends EventLoop {
  readonly node: FrontendNodeApi;
  readonly batcher: RequestBatcher;
  /** Returns the wall-clock time in milliseconds. */
  readonly wallNow: () => number;
}

/** Creates a `NodeAccess`. Quorum reads and writes are sent to `requests`. */
export function createNodeAccess(
  node: FrontendNodeApi,
  wallNow: () => number,
  requests = node.requests,
  eventLoop = processEventLoop,
): NodeAccess {
  const batcher = new RequestBatcher(requests, node.partitioner, eventLoop.setImmediate);
  return { ...eventLoop, node, batcher, wallNow };
}

/** Executes an operation. If `decide` throws during an atomic update, the outcome is `refused`. In any other mode, the promise rejects. */
export function executeOperation<Result>(
  access: NodeAccess,
  operation: Operation<Result>,
): Promise<UpdateOutcome<Result>> {
  switch (operation.mode) {
    case 'update': {
      const update = withClientTimeline(operation);
      return (update.retryOf?.length ?? 0) > 0 ? retryUpdate(access, update) : access.node.updateKeys(update);
    }
    case 'read':
      return executeSnapshotRead(access, operation);
    default:
      return executeByQuorum(access, operation);
  }
}

/** An operation with a timeline of its own counts its runs itself. Any other uses its client's timeline. */
function withClientTimeline<Result>(operation: Operation<Result>): Operation<Result> {
  const timeline = operation.timeline === undefined ? operation.client?.timeline : undefined;
  if (timeline === undefined) return operation;
  let isPaused = false;
  const decide: typeof operation.decide = (current, time, dot) => {
    if (!isPaused) timeline.runs++;
    const decision = operation.decide(current, time, dot);
    isPaused = decision === 'unfinished';
    return decision;
  };
  return { ...operation, timeline, decide };
}

async function retryUpdate<Result>(
  { node }: NodeAccess,
  operation: Operation<Result>,
): Promise<UpdateOutcome<Result>> {
  let hasCalledDecide = false;
  const decide: typeof operation.decide = (current, time, dot) => {
    hasCalledDecide = true;
    return operation.decide(current, time, dot);
  };
  const outcome = await node.updateKeys({ ...operation, decide });
  // If the retry was refused before it could check for earlier attempts, the outcome of those attempts is still unknown.
  const mayBeApplied = outcome.kind === 'refused' && !hasCalledDecide;
  return mayBeApplied ? { ...outcome, kind: 'unknown', attempts: operation.retryOf ?? [] } : outcome;
}

const pagesUnavailableOutcome = { kind: 'refused', ...pagesUnavailableRefusal } as const;

async function executeSnapshotRead<Result>(
  access: NodeAccess,
  operation: Operation<Result>,
): Promise<UpdateOutcome<Result>> {
  const { key, keys = [], client, timeline, options } = operation;
  const { memory, isolation, readBytesMax } = options ?? {};
  const read = await access.node.readSnapshot({
    key,
    keys,
    client,
    timeline,
    memory,
    isolation,
    readBytesMax,
  });
  if (read.kind === 'unavailable') return { ...read, kind: 'refused' };
  const decision = await runDecide(access, operation, read);
  return decision === undefined ? pagesUnavailableOutcome : toDoneOutcome(decision);
}

async function executeByQuorum<Result>(
  access: NodeAccess,
  operation: Operation<Result>,
  attemptsLeft = 2,
): Promise<UpdateOutcome<Result>> {
  const { mode, key, keys: otherKeys = [] } = operation;
  const keys = mode === 'plain write' || mode === 'no key' ? [] : [key, ...otherKeys];
  const reads = keys.length === 0 ? [] : await readEach(access, operation, keys);
  const failedRead = reads.find(
    (read) => read.kind === 'unavailable' && !(read.code === 'SIBLINGS' && mode === 'plain delete'),
  );
  if (failedRead?.kind === 'unavailable') return { ...failedRead, kind: 'refused' };
  const pagesByRead = reads.map((read) => access.node.pagesOf(read));
  // `decide` usually passes the same array objects that the operation declared, so compare by identity before comparing bytes.
  const indexOfKey = (storedKey: Uint8Array): number =>
    keys.includes(storedKey)
      ? keys.indexOf(storedKey)
      : keys.findIndex((declaredKey) => equalBytes(declaredKey, storedKey));
  const getValue = (storedKey: Uint8Array): CurrentValue | undefined => {
    const index = indexOfKey(storedKey);
    const read = reads[index];
    if (read?.kind === 'unavailable') return siblingsPlaceholder;
    return read?.kind === 'found' ? createCurrentValue(read.version, pagesByRead[index]?.trees) : undefined;
  };
  const loaders = pagesByRead.filter((readPages) => readPages !== undefined);
  const decision = await runDecide(access, operation, {
    stored: getValue,
    pages: loaders[0] && DelegatingPageLoader.all(loaders),
  });
  // A page of a large collection could not be fetched, so retry once. A membership change may have aborted the RPC. Or a write may have
  // replaced the version that was read, and freed that version's pages.
  if (decision === undefined)
    return attemptsLeft > 1
      ? await executeByQuorum(access, operation, attemptsLeft - 1)
      : pagesUnavailableOutcome;
  if (decision.mutations.length === 0) return toDoneOutcome(decision);
  if (mode === 'touch' && loaders.length > 0) return touchRefusal;
  const failure = await writeEach(
    access,
    operation,
    decision.mutations,
    (storedKey) => reads[indexOfKey(storedKey)],
  );
  return failure ?? toDoneOutcome(decision);
}

/** A placeholder value for a key with siblings. */
const siblingsPlaceholder = createCurrentValue({
  value: new Uint8Array(0),
  contentType: '',
  expiresAtMs: 0,
  dot: noDot,
});

const touchRefusal = {
  kind: 'refused',
  code: 'NOT_SUPPORTED',
  message: 'this key is active-active, and active-active keys cannot hold large collections',
} as const;

function readEach(
  { node, batcher }: NodeAccess,
  operation: Operation<unknown>,
  keys: readonly Uint8Array[],
): Promise<readonly ReadOutcome[]> {
  const { client, timeline, options } = operation;
  const reads = new Array<ReadOutcome>(keys.length);
  let pendingCount = keys.length;
  return new Promise((resolve, onThrown) => {
    for (const [index, key] of keys.entries()) {
      const read = createRead(node.partitioner, { key, client, timeline, ...options }, (outcome) => {
        reads[index] = operation.onRead?.(outcome) ?? outcome;
        if (--pendingCount === 0) resolve(reads);
      });
      batcher.read(Object.assign(read, { onThrown }));
    }
  });
}

/**
 * Applies changes as quorum writes. Resolves to the most severe failure, or undefined if all succeed. `findRead` returns the earlier read of
 * a key.
 */
function writeEach(
  access: NodeAccess,
  operation: Operation<unknown>,
  mutations: readonly KeyMutation[],
  findRead: (key: Uint8Array) => ReadOutcome | undefined,
): Promise<UpdateOutcome<never> | undefined> {
  let pendingCount = mutations.length;
  let failure: UpdateOutcome<never> | undefined;
  return new Promise((resolve) => {
    // The write had already been passed to the node when the exception was thrown, so its outcome is unknown.
    const onThrown = (error: unknown): void =>
      resolve({ kind: 'unknown', ...toRefusal(error), attempts: [] });
    for (const [index, mutation] of mutations.entries()) {
      const onOutcome = (outcome: WriteOutcome): void => {
        operation.onWritten?.(outcome, index);
        if (outcome.kind === 'unknown' && failure?.kind !== 'unknown') failure = { ...outcome, attempts: [] };
        if (outcome.kind === 'refused') failure ??= outcome;
        if (--pendingCount === 0) resolve(failure);
      };
      const write = createPlainWrite(access, operation, mutation, findRead(mutation.key), onOutcome);
      access.batcher.write(Object.assign(write, { onThrown }));
    }
  });
}

function createPlainWrite(
  { node: { partitioner }, wallNow }: NodeAccess,
  { client, timeline, options }: Operation<unknown>,
  { key, mutation }: KeyMutation,
  read: ReadOutcome | undefined,
  onOutcome: (outcome: WriteOutcome) => void,
): WriteRequest {
  // The context makes the write supersede the version that was read, even if the clocks are skewed.
  const context = options?.context ?? (read && newestVersionOf(read)?.dot);
  if (mutation.kind === 'delete')
    return createDelete(partitioner, { key, client, timeline, context }, onOutcome);
  // Only a `touch` writes a value after a read, and it rewrites the value that it read.
  const { version, record } = read?.kind === 'found' ? read : {};
  const writeTimes =
    record && version && computeExpiryUpdateTimes(record, wallNow(), findSiblingTime(record, version.value));
  const content = version ?? mutation;
  assert('value' in content && mutation.kind !== 'keep', 'expected an inline value in a plain write');
  const [{ value, contentType }, { expiresAtMs }, originalVersion] = [content, mutation, version?.dot];
  return createWrite(
    partitioner,
    { key, client, timeline, context, value, contentType, expiresAtMs, originalVersion, writeTimes },
    onOutcome,
  );
}

function toDoneOutcome<Result>({ result }: MultiKeyDecision<Result>): UpdateOutcome<Result> {
  return { kind: 'done', result, dot: undefined, acknowledged: 0, required: 0 };
}

/**
 * Returns the current time for an operation that runs without consensus: this node's wall clock. For reads, `latestMs` comes from the
 * node's time bounds, so that a read reports the same TTL as an atomic update would.
 */
function getLocalTime({ node, wallNow }: NodeAccess, mode: AccessMode): TimeBounds {
  const time = exactTime(wallNow());
  if (mode !== 'read' && mode !== 'plain read') return time;
  const { nowMs, latestMs } = node.timeBounds();
  return latestMs === nowMs || latestMs === Infinity
    ? time
    : { ...time, latestMs: Math.max(latestMs, time.nowMs) };
}

/**
 * Runs `decide` on the values that were read, yielding between time slices. Resolves to undefined if a page of a large collection cannot be
 * fetched. Throws if the request has no memory for the pages.
 */
async function runDecide<Result>(
  access: NodeAccess,
  { decide, canLookAhead, mode, options, timeline }: Operation<Result>,
  { stored, pages }: { readonly stored: KeyValues; readonly pages: PageLoader | undefined },
): Promise<MultiKeyDecision<Result> | undefined> {
  let loadCount = 0;
  const load = (): Promise<boolean> => {
    const refusal = options?.memory?.admit('pages', pages?.bytes ?? 0);
    if (refusal !== undefined) throw new StoreError(refusal.code, refusal.message);
    loadCount++;
    return pages?.load() ?? Promise.resolve(false);
  };
  const loader = pages && new DelegatingPageLoader(() => pages.hasMissing && canLookAhead?.() !== true, load);
  const run = (): ReturnType<typeof decide> => {
    // Newly loaded pages may be from another point in time. Changing the version after each load makes a long-running `decide` restart.
    const version = String(loadCount);
    const versionedValues = Object.assign((key: Uint8Array) => stored(key), {
      keysAfter: stored.keysAfter,
      fingerprint: () => version,
    });
    return decide(versionedValues, getLocalTime(access, mode));
  };
  timeline?.enter('execution');
  for (;;) {
    const result = (await withPages(loader, run))?.result;
    if (result !== 'unfinished') {
      timeline?.enter('replicas');
      return result;
    }
    await access.nextSlice();
  }
}
