/**
 * Executes operations on the values of keys. Redis commands, transactions and scripts, blocking commands, and conditional HTTP writes all
 * reach the store through this file. The only exception is simple quorum reads and writes, which a frontend passes straight from its parser
 * to `RequestGathering`.
 *
 * An operation (`Work`) has one function that computes a result from the values. The operation's mode (`Way`) selects how the values are
 * read and how the result is written.
 */

import { equalBytes } from '../../core/bytes/bytes.ts';
import { assert, StoreError } from '../../core/errors.ts';
import { noDot } from '../../core/record/dot.ts';
import { exactTime, type TimeBounds } from '../../core/clock/time-bounds.ts';
import type { Partitioner } from '../../core/ring/partitioner.ts';
import type { NodeApi } from '../../replica/node-api.ts';
import { PagesBehind, restIsAway, withPages, type LoadedPages } from '../../replica/pages/tree-pages.ts';
import {
  heldOf,
  type ChangeOutcome,
  type ChangeTogetherRequest,
  type DecisionOnKeys,
  type HeldKeys,
  type HeldValue,
  type KeyChange,
  type KeysToChange,
} from '../../replica/requests/api/update-request.ts';
import {
  deleteFor,
  readFor,
  writeFor,
  type WriteRequest,
} from '../../replica/requests/api/client-request.ts';
import {
  newestVersionOf,
  type ReadOutcome,
  type RequestOptions,
  type WriteOutcome,
} from '../../replica/requests/api/request-outcomes.ts';
import { toRefusal } from '../../replica/requests/api/write-validation.ts';
import { RequestGathering } from './request-batcher.ts';
import { nextSlice } from './time-slices.ts';

/**
 * The execution mode. The `plain` modes use quorum reads and writes without consensus. These modes access each key separately, so an
 * operation can use only the keys that it declares.
 */
export type Way =
  /** An atomic update of all keys, under consensus. */
  | 'change'
  /** Reads all keys at one point in time. */
  | 'read'
  /** Reads from R replicas. */
  | 'plain read'
  /** A blind write to W replicas: the current values are not read. */
  | 'plain write'
  /**
   * Reads the keys, then deletes them with quorum writes that supersede the versions that were read. A key's siblings are treated as one
   * value.
   */
  | 'plain delete'
  /**
   * Reads a value and rewrites it with a new expiry. Used for active-active keys, which every region may write (core/ring/homes.ts). The
   * write is backdated by a few seconds, so that it does not overwrite a concurrent write.
   */
  | 'touch'
  /** Accesses no key. */
  | 'no key';

export interface Work<Answer> extends Omit<ChangeTogetherRequest<Answer>, 'decide'> {
  readonly way: Way;
  /** Computes the reply and the writes. It may be called more than once; see `RepeatedDecision`. */
  readonly decide: (held: KeysToChange, time: TimeBounds) => DecisionOnKeys<Answer> | 'unfinished';
  /** Request options for reads and blind writes. */
  readonly options?: Pick<RequestOptions, 'quorumMode' | 'context' | 'memory'> | undefined;
  /** Called with the outcome of each quorum read. It returns that outcome, or a refusal that replaces it. */
  onRead?(read: ReadOutcome): ReadOutcome;
  /** Called with the outcome of each quorum write and its index in `changes`. Some writes may succeed while others fail. */
  onWritten?(outcome: WriteOutcome, at: number): void;
}

/** A frontend's access to the node. */
export interface Store {
  readonly node: NodeApi;
  readonly gathering: RequestGathering;
  /** Returns the wall-clock time in milliseconds. */
  readonly wallNow: () => number;
  /** Calls `callback` after at least `delayMs`, which is at most 2^31 - 1; returns a function that cancels the timer. */
  readonly after: (delayMs: number, callback: () => void) => () => void;
  /** Resolves when a long-running read may run its next time slice. The default is a timer without delay. */
  readonly nextSlice?: () => Promise<void>;
}

/** Creates a `Store` that uses real timers. Quorum reads and writes are sent to `requests`. */
export function storeOf(node: NodeApi, wallNow: () => number, requests = node.requests): Store {
  const after: Store['after'] = (delayMs, callback) => {
    // The timer must not keep the process alive.
    const timer = setTimeout(callback, delayMs).unref();
    return () => clearTimeout(timer);
  };
  return { node, gathering: new RequestGathering(requests, node.partitioner), wallNow, after, nextSlice };
}

/** Executes an operation. If `decide` throws during an atomic update, the outcome is `refused`. In any other mode, the promise rejects. */
export function carryOut<Answer>(store: Store, work: Work<Answer>): Promise<ChangeOutcome<Answer>> {
  switch (work.way) {
    case 'change':
      return (work.retryOf?.length ?? 0) > 0 ? changeAgain(store, work) : store.node.changeTogether(work);
    case 'read':
      return readTogether(store, work);
    default:
      return plainly(store, work);
  }
}

async function changeAgain<Answer>({ node }: Store, work: Work<Answer>): Promise<ChangeOutcome<Answer>> {
  let isDecided = false;
  const decide: typeof work.decide = (held, time) => {
    isDecided = true;
    return work.decide(held, time);
  };
  const outcome = await node.changeTogether({ ...work, decide });
  // If the retry was refused before it could check for earlier attempts, the outcome of those attempts is still unknown.
  const mayBeApplied = outcome.kind === 'refused' && !isDecided;
  return mayBeApplied ? { ...outcome, kind: 'unknown', attempts: work.retryOf ?? [] } : outcome;
}

const withoutPages = { kind: 'refused', ...restIsAway } as const;

async function readTogether<Answer>(store: Store, work: Work<Answer>): Promise<ChangeOutcome<Answer>> {
  const { key, keys = [], client } = work;
  const read = await store.node.readTogether({ key, keys, client, memory: work.options?.memory });
  if (read.kind === 'unavailable') return { ...read, kind: 'refused' };
  const decision = await decided(store, work, read);
  return decision === undefined ? withoutPages : done(decision);
}

async function plainly<Answer>(store: Store, work: Work<Answer>, tries = 2): Promise<ChangeOutcome<Answer>> {
  const { way, key, keys: others = [] } = work;
  const keys = way === 'plain write' || way === 'no key' ? [] : [key, ...others];
  const reads = keys.length === 0 ? [] : await readEach(store, work, keys);
  const failed = reads.find(
    (read) => read.kind === 'unavailable' && !(read.code === 'SIBLINGS' && way === 'plain delete'),
  );
  if (failed?.kind === 'unavailable') return { ...failed, kind: 'refused' };
  const trees = reads.map((read) => store.node.pagesOf(read));
  // `decide` usually passes the same array objects that the operation declared, so compare by identity before comparing bytes.
  const placeOf = (each: Uint8Array): number =>
    keys.includes(each) ? keys.indexOf(each) : keys.findIndex((named) => equalBytes(named, each));
  const held = (each: Uint8Array): HeldValue | undefined => {
    const at = placeOf(each);
    const read = reads[at];
    if (read?.kind === 'unavailable') return several;
    return read?.kind === 'found' ? heldOf(read.version, trees[at]?.trees) : undefined;
  };
  const pages = trees.filter((tree) => tree !== undefined);
  const decision = await decided(store, work, { held, pages: pages[0] && PagesBehind.all(pages) });
  // A page of a large collection could not be fetched, so retry once. A membership change may have aborted the RPC. Or a write may have
  // replaced the version that was read, and freed that version's pages.
  if (decision === undefined) return tries > 1 ? await plainly(store, work, tries - 1) : withoutPages;
  if (decision.changes.length === 0) return done(decision);
  if (way === 'touch' && pages.length > 0) return notTouched;
  const failure = await writeEach(store, work, decision.changes, (each) => reads[placeOf(each)]);
  return failure ?? done(decision);
}

/** A placeholder value for a key with siblings. */
const several = heldOf({ value: new Uint8Array(0), contentType: '', expiresAtMs: 0, dot: noDot });

const notTouched = {
  kind: 'refused',
  code: 'NOT_SUPPORTED',
  message: 'this key is active-active, and active-active keys cannot hold large collections',
} as const;

function readEach(
  { node, gathering }: Store,
  work: Work<unknown>,
  keys: readonly Uint8Array[],
): Promise<readonly ReadOutcome[]> {
  const { client, options } = work;
  const reads = new Array<ReadOutcome>(keys.length);
  let missing = keys.length;
  return new Promise((resolve, onThrown) => {
    for (const [at, key] of keys.entries()) {
      const read = readFor(node.partitioner, { key, client, ...options }, (outcome) => {
        reads[at] = work.onRead?.(outcome) ?? outcome;
        if (--missing === 0) resolve(reads);
      });
      gathering.read(Object.assign(read, { onThrown }));
    }
  });
}

/**
 * Applies changes as quorum writes. Resolves to the most severe failure, or undefined if all succeed. `readOf` returns the earlier read of
 * a key.
 */
function writeEach(
  { node, gathering }: Store,
  work: Work<unknown>,
  changes: readonly KeyChange[],
  readOf: (key: Uint8Array) => ReadOutcome | undefined,
): Promise<ChangeOutcome<never> | undefined> {
  let missing = changes.length;
  let failure: ChangeOutcome<never> | undefined;
  return new Promise((resolve) => {
    // The write had already been passed to the node when the exception was thrown, so its outcome is unknown.
    const onThrown = (error: unknown): void =>
      resolve({ kind: 'unknown', ...toRefusal(error), attempts: [] });
    for (const [at, changed] of changes.entries()) {
      const onOutcome = (outcome: WriteOutcome): void => {
        work.onWritten?.(outcome, at);
        if (outcome.kind === 'unknown' && failure?.kind !== 'unknown') failure = { ...outcome, attempts: [] };
        if (outcome.kind === 'refused') failure ??= outcome;
        if (--missing === 0) resolve(failure);
      };
      const write = plainWriteOf(node.partitioner, work, changed, readOf(changed.key), onOutcome);
      gathering.write(Object.assign(write, { onThrown }));
    }
  });
}

function plainWriteOf(
  partitioner: Partitioner,
  { client, options }: Work<unknown>,
  { key, change }: KeyChange,
  read: ReadOutcome | undefined,
  onOutcome: (outcome: WriteOutcome) => void,
): WriteRequest {
  // The context makes the write supersede the version that was read, even if the clocks are skewed.
  const context = options?.context ?? (read && newestVersionOf(read)?.dot);
  if (change.kind === 'delete') return deleteFor(partitioner, { key, client, context }, onOutcome);
  // Only a `touch` writes a value after a read, and it rewrites the value that it read.
  const version = read?.kind === 'found' ? read.version : undefined;
  const content = version ?? change;
  assert('value' in content && change.kind !== 'keep', 'expected an inline value in a plain write');
  const [{ value, contentType }, { expiresAtMs }, writtenAs] = [content, change, version?.dot];
  return writeFor(
    partitioner,
    { key, client, context, value, contentType, expiresAtMs, writtenAs },
    onOutcome,
  );
}

function done<Answer>({ answer }: DecisionOnKeys<Answer>): ChangeOutcome<Answer> {
  return { kind: 'done', answer, dot: undefined, acknowledged: 0, required: 0 };
}

/**
 * Returns the current time for an operation that runs without consensus: this node's wall clock. For reads, `latestMs` comes from the
 * node's time bounds, so that a read reports the same TTL as an atomic update would.
 */
function timeWithoutRound({ node, wallNow }: Store, way: Way): TimeBounds {
  const time = exactTime(wallNow());
  if (way !== 'read' && way !== 'plain read') return time;
  const { nowMs, latestMs } = node.timeBounds();
  return latestMs === nowMs || latestMs === Infinity
    ? time
    : { ...time, latestMs: Math.max(latestMs, time.nowMs) };
}

/**
 * Runs `decide` on the values that were read, yielding between time slices. Resolves to undefined if a page of a large collection cannot be
 * fetched. Throws if the request has no memory for the pages.
 */
async function decided<Answer>(
  store: Store,
  { decide, way, options }: Work<Answer>,
  { held, pages }: { readonly held: HeldKeys; readonly pages: LoadedPages | undefined },
): Promise<DecisionOnKeys<Answer> | undefined> {
  let loads = 0;
  const load = (): Promise<boolean> => {
    const refusal = options?.memory?.admit('pages', pages?.bytes ?? 0);
    if (refusal !== undefined) throw new StoreError(refusal.code, refusal.message);
    loads++;
    return pages?.load() ?? Promise.resolve(false);
  };
  const loaded = pages && new PagesBehind(() => pages.isLacking, load);
  const run = (): ReturnType<typeof decide> => {
    // Newly loaded pages may be from another point in time. Changing the version after each load makes a long-running `decide` restart.
    const version = String(loads);
    const now = Object.assign((key: Uint8Array) => held(key), {
      keysAfter: held.keysAfter,
      versionOf: () => version,
    });
    return decide(now, timeWithoutRound(store, way));
  };
  for (;;) {
    const result = (await withPages(loaded, run))?.result;
    if (result !== 'unfinished') return result;
    await (store.nextSlice?.() ?? new Promise<void>((resolve) => store.after(0, resolve)));
  }
}
