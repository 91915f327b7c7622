/**
 * Collects the values that several records had at one moment (rule T7 in docs/internals/consensus.md).
 *
 * Records whose versions are equal in two passes were all current at every moment between the passes (the double collect of Afek et al.
 * 1993). Writers can starve such a read. So the records that keep changing, the *busy* records, are read atomically between two passes over
 * the others: one busy record by a majority read, several by a Paxos round that changes nothing (P3). Quiet records are never written.
 *
 * One pass is enough if all its reads share a moment (T8). A read that needs only whole transactions avoids the round (T9), unless this
 * node's own transactions are queuing up on its records. It then starts with the round.
 *
 * The read is admitted once, and only its own deadline ends it: a record whose read has timed out is read again.
 */

import { countFitting } from '../../core/bytes/bytes.ts';
import { valueByteLength } from '../../core/record/record-value.ts';
import { formatSize } from '../../core/text/format-size.ts';
import { estimateWork } from '../requests/admission/work-limiter.ts';
import { hasSameValueAs } from '../../core/record/history.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { ReadOutcome, RequestOptions } from '../requests/api/request-outcomes.ts';
import type { CurrentValue } from '../requests/api/update-request.ts';
import type { RecordRequests } from './record-requests.ts';
import { ReadAtomicCut } from './read-atomic-cut.ts';

export type UnavailableOutcome = Extract<ReadOutcome, { readonly kind: 'unavailable' }>;
type SuccessfulRead = Exclude<ReadOutcome, UnavailableOutcome>;

/** A record's state in the snapshot, from a quorum read or from a Paxos round. */
export type CollectedRecord =
  | SuccessfulRead
  | { readonly kind: 'chosen'; readonly value: CurrentValue | undefined };

/** What this node knows of the records without reading them. */
export interface LocalKnowledge {
  /** Whether reads of a record are isolated only per key: it keeps siblings, or its versions arrive one by one from another region. */
  readonly isIsolatedPerKey: (recordKey: Uint8Array) => boolean;
  /** See `AtomicUpdates.hasBacklog`. */
  readonly hasBacklog: (recordKeys: readonly Uint8Array[]) => boolean;
  /** See `Replica.recordBytes`. */
  readonly localRecordBytes: (recordKey: Uint8Array) => number | undefined;
  /** The size of this node's copy of a record; undefined unless that copy is a consensus version. */
  readonly localConsensusBytes: (recordKey: Uint8Array) => number | undefined;
}

export interface CollectOptions {
  readonly records: Pick<RecordRequests, 'wallNow' | 'updateRecords' | 'runWideRead'> & LocalKnowledge;
  /** Reads the only record. If the request may span several records, this function must read from a majority of the replicas. */
  readonly read: (record: Uint8Array) => Promise<ReadOutcome>;
  /** Reads records of an admitted read from a majority of their replicas, in as few messages as possible. */
  readonly readMany: (records: readonly Uint8Array[]) => Promise<readonly ReadOutcome[]>;
  readonly command: Pick<RequestOptions, 'client' | 'timeline' | 'timeoutMs' | 'isolation' | 'readBytesMax'>;
  /** Yields to other requests between the batches of a large read. */
  readonly yieldToEventLoop: () => Promise<void>;
}

/** A collection that has been admitted. */
interface Collection extends CollectOptions {
  /** In wall-clock time. */
  readonly deadlineMs: number;
  /** The likely size of a record of which this node has no copy. */
  readonly averageBytes: number;
}

const defaultTimeoutMs = 5_000;
/** A round costs an fsync and delays writers, so it runs only after this many passes have found changes. */
const failuresBeforeRound = 2;
/** After this many, the changes are spread over too many records to find them one by one. The round then takes all that are under consensus. */
const failuresBeforeFullRound = 5;
/** After this many, changes are ignored in records for which only per-key isolation is guaranteed. No round can read such records. */
const failuresBeforePerKey = 8;
/** A round puts its keys under consensus. So it takes keys with plain writes only once this share of the timeout has passed. */
const plainKeyTimeoutShare = 0.2;
/** If more records than this change between two passes, another pass is unlikely to find them quiet. */
const changesWorthAnotherPassMax = 4;
/** A read atomic cut is found in a few passes, unless large transactions keep overlapping. A round then reads their records. */
const cutPassesMax = 6;
/** A larger record enters a round only once reads have found it changing. */
const eagerRoundRecordBytesMax = 4_096;

const keptChangingOutcome: UnavailableOutcome = {
  kind: 'unavailable',
  code: 'QUORUM_NOT_MET',
  answered: 0,
  required: 0,
  message: 'the keys kept changing during the atomic read. Try again later',
};

interface TrackedRecord {
  readonly key: Uint8Array;
  readonly localBytes: number | undefined;
  /** The latest quorum read, and whether it lacks an earlier read that found the same value. */
  read: SuccessfulRead | undefined;
  hasChanged: boolean;
}

/** Resolves to the state of each record, in order. */
export async function collectAtomically(
  keys: readonly Uint8Array[],
  options: CollectOptions,
): Promise<readonly CollectedRecord[] | UnavailableOutcome> {
  const { records, read, command } = options;
  if (keys[0] !== undefined && keys.length === 1) {
    const outcome = await read(keys[0]);
    return outcome.kind === 'unavailable' ? outcome : [outcome];
  }
  const all = keys.map((key): TrackedRecord => ({
    key,
    localBytes: records.localRecordBytes(key),
    read: undefined,
    hasChanged: false,
  }));
  const work = estimateWork(all, ({ localBytes }) => localBytes);
  return await records.runWideRead(work, command, () => {
    const deadlineMs = records.wallNow() + (command.timeoutMs ?? defaultTimeoutMs);
    return collect(all, { ...options, deadlineMs, averageBytes: work.bytes / work.records });
  });
}

async function collect(
  all: readonly TrackedRecord[],
  options: Collection,
): Promise<readonly CollectedRecord[] | UnavailableOutcome> {
  const { records, deadlineMs } = options;
  const startedAtMs = records.wallNow();
  const isReadAtomic = options.command.isolation === 'read atomic';
  let busy: readonly TrackedRecord[] = isBacklogged(all, options)
    ? all.filter((record) => isCheapInRound(record, options))
    : [];
  const backlogged = new Set(busy);
  const firstFailure = await readPass(
    all.filter((record) => !backlogged.has(record)),
    options,
  );
  if (firstFailure !== undefined) return firstFailure;
  if (busy.length === 0) {
    if (shareMoment(all)) return listReads(all);
    const cut = isReadAtomic ? await findCut(all, options) : undefined;
    if (cut !== undefined) return cut;
    if (isReadAtomic) busy = all.filter(hasHadTransaction);
  }
  for (let failureCount = 1; ; failureCount++) {
    const busyStates = await readAtomically(busy, options);
    const quiet = all.filter((record) => !busyStates.has(record));
    const failure = await readPass(quiet, options);
    if (failure !== undefined) return failure;
    const isIgnored = (record: TrackedRecord): boolean =>
      (isReadAtomic && !hasHadTransaction(record)) ||
      (failureCount > failuresBeforePerKey && records.isIsolatedPerKey(record.key));
    const changed = quiet.filter((record) => record.hasChanged && !isIgnored(record));
    if (changed.length === 0) return all.flatMap((record) => busyStates.get(record) ?? record.read ?? []);
    const nowMs = records.wallNow();
    if (nowMs >= deadlineMs) return keptChangingOutcome;
    busy = [...busyStates.keys(), ...changed];
    if (busy.length === 1) continue;
    const takesPlainKeys = nowMs - startedAtMs >= plainKeyTimeoutShare * (deadlineMs - startedAtMs);
    const candidates = chooseRoundRecords({ all, busy, failureCount, takesPlainKeys });
    busy = candidates.filter(({ key }) => !records.isIsolatedPerKey(key));
  }
}

/** Whether this node's own transactions would spoil every pass. A read can then share their round, which needs no leases. */
function isBacklogged(all: readonly TrackedRecord[], { records, command }: CollectOptions): boolean {
  return command.isolation === 'read atomic' && records.hasBacklog(all.map(({ key }) => key));
}

/** A round rewrites its records, and puts them under consensus. */
function isCheapInRound({ key }: TrackedRecord, { records }: CollectOptions): boolean {
  return (records.localConsensusBytes(key) ?? Infinity) <= eagerRoundRecordBytesMax;
}

function listReads(tracked: readonly TrackedRecord[]): readonly SuccessfulRead[] {
  return tracked.flatMap(({ read }) => read ?? []);
}

function shareMoment(tracked: readonly TrackedRecord[]): boolean {
  const moment = tracked[0]?.read?.moment;
  return moment !== undefined && tracked.every(({ read }) => read?.moment === moment);
}

/** Prefers a snapshot, and settles for whole transactions if the records keep changing. Resolves to undefined if it finds neither. */
async function findCut(
  all: readonly TrackedRecord[],
  options: Collection,
): Promise<readonly SuccessfulRead[] | UnavailableOutcome | undefined> {
  const { records, deadlineMs } = options;
  const firstPass = listReads(all);
  let cut: ReadAtomicCut<SuccessfulRead> | undefined;
  for (let passCount = 2; passCount <= cutPassesMax && records.wallNow() < deadlineMs; passCount++) {
    if (isBacklogged(all, options)) break;
    const failure = await readPass(all, options);
    if (failure !== undefined) return failure;
    const changedCount = all.filter(({ hasChanged }) => hasChanged).length;
    if (changedCount === 0 || shareMoment(all)) return listReads(all);
    cut ??= new ReadAtomicCut(firstPass, ({ record }) => record);
    const reads = cut.add(listReads(all));
    if (reads !== undefined && (passCount > 2 || changedCount > changesWorthAnotherPassMax)) return reads;
  }
  return undefined;
}

function chooseRoundRecords(progress: {
  readonly all: readonly TrackedRecord[];
  readonly busy: readonly TrackedRecord[];
  readonly failureCount: number;
  readonly takesPlainKeys: boolean;
}): readonly TrackedRecord[] {
  const { all, busy, failureCount, takesPlainKeys } = progress;
  if (failureCount < failuresBeforeRound) return [];
  const chosen = takesPlainKeys ? busy : busy.filter(isUnderConsensus);
  const isFullRound =
    failureCount >= failuresBeforeFullRound &&
    chosen.length > 1 &&
    all.length <= replicaLimits.recordsPerTransaction;
  return isFullRound ? [...new Set([...chosen, ...all.filter(isUnderConsensus)])] : chosen;
}

function hasHadTransaction({ read }: TrackedRecord): boolean {
  return read?.record?.history?.lastTransaction !== undefined;
}

function isUnderConsensus({ read }: TrackedRecord): boolean {
  return read?.record?.isConsensus === true;
}

/** Reads the records at one moment. If that fails, the result is empty, so the next pass reads them like the others. */
async function readAtomically(
  busy: readonly TrackedRecord[],
  { records, readMany }: CollectOptions,
): Promise<ReadonlyMap<TrackedRecord, CollectedRecord>> {
  const [first, ...others] = busy;
  if (first === undefined || busy.length > replicaLimits.recordsPerTransaction) return new Map();
  if (others.length === 0) {
    const [outcome] = await readMany([first.key]);
    return new Map(outcome === undefined || outcome.kind === 'unavailable' ? [] : [[first, outcome]]);
  }
  const outcome = await records.updateRecords({
    key: first.key,
    keys: others.map(({ key }) => key),
    // Reads cannot confirm busy records, so the round must not try that first.
    isRewrite: true,
    decide: (getValue) => ({
      mutations: [],
      result: busy.map((record) => [record, { kind: 'chosen', value: getValue(record.key) }] as const),
    }),
    client: undefined,
  });
  return new Map(outcome.kind === 'done' ? outcome.result : []);
}

/** Reads each record once, and compares it with its previous read. Resolves to the first failure, if any. */
async function readPass(
  tracked: readonly TrackedRecord[],
  options: Collection,
): Promise<UnavailableOutcome | undefined> {
  const {
    averageBytes,
    yieldToEventLoop,
    command: { readBytesMax = Infinity },
  } = options;
  const { snapshotBatchRecords, snapshotBatchBytes } = replicaLimits;
  let readBytes = 0;
  for (let start = 0; start < tracked.length;) {
    if (start > 0) await yieldToEventLoop();
    const next = tracked.slice(start, start + snapshotBatchRecords);
    const batch = next.slice(
      0,
      countFitting(next, snapshotBatchBytes, ({ localBytes }) => localBytes ?? averageBytes),
    );
    start += batch.length;
    const failure = await readBatch(batch, options);
    if (failure !== undefined) return failure;
    for (const { read } of batch)
      if (read?.kind === 'found' && read.record !== undefined) readBytes += valueByteLength(read.record);
    if (readBytes > readBytesMax) return createTooLargeOutcome(readBytesMax);
  }
  return undefined;
}

/** Repeats the reads that time out, until the deadline. On a busy key, a read may wait for a Paxos round behind many transactions. */
async function readBatch(
  batch: readonly TrackedRecord[],
  { records, readMany, deadlineMs }: Collection,
): Promise<UnavailableOutcome | undefined> {
  for (let unread = batch; ;) {
    const outcomes = await readMany(unread.map(({ key }) => key));
    const failures = unread.map((record, index) => track(record, outcomes[index]));
    const timeout = failures.find((failure) => failure !== undefined);
    const lastingFailure = failures.find((failure) => failure !== undefined && failure.isTimeout !== true);
    if (timeout === undefined || lastingFailure !== undefined || records.wallNow() >= deadlineMs)
      return lastingFailure ?? timeout;
    unread = unread.filter((_, index) => failures[index] !== undefined);
  }
}

function createTooLargeOutcome(bytesMax: number): UnavailableOutcome {
  const message = `the values exceed ${formatSize(bytesMax)} in total. Split the read into commands of fewer keys`;
  return { kind: 'unavailable', code: 'BAD_REQUEST', answered: 0, required: 0, message };
}

/** Notes the outcome of a read, and returns it if it is a failure. */
function track(record: TrackedRecord, outcome: ReadOutcome | undefined): UnavailableOutcome | undefined {
  if (outcome === undefined || outcome.kind === 'unavailable') return outcome;
  record.hasChanged = record.read === undefined || !hasSameValue(record.read, outcome);
  record.read = outcome;
  return undefined;
}

/** A Paxos round that rewrites the same value does not count as a change. */
function hasSameValue(previous: SuccessfulRead, current: SuccessfulRead): boolean {
  if (previous.record === undefined || current.record === undefined)
    return previous.record === current.record;
  return hasSameValueAs(current.record, previous.record.version.dot);
}
