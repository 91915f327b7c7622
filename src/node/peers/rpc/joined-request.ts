/**
 * Joins several requests for one peer into one request, and splits the reply into one reply for each original request. A replica handles
 * each key of a request independently, so joining changes no result, with one exception: the requests share the space of one reply. A
 * request for records is therefore joined only if its caller fetches the omitted records again, as the caller of a prepare always does.
 */

import { appendAll } from '../../../core/append.ts';
import type { Checksum } from '../../../core/bytes/crc32.ts';
import { limits } from '../../../core/limits.ts';
import { buildRun, type RunPage } from '../../../core/record/entry-run.ts';
import { Fingerprints, fingerprintWords, tokenWords } from '../../../core/record/fingerprint.ts';
import type { TokenKey } from '../../../core/record/key-bytes.ts';
import type { StoredRecord } from '../../../core/record/record.ts';
import type {
  ReplicaRecords,
  RefusedRecord,
  Reply,
  Request,
  TraceContext,
} from '../../../protocol/messages.ts';
import { hasTrait, type RequestWith } from '../../../protocol/request-traits.ts';
import { replicaLimits } from '../../base/replica-limits.ts';
import type { CallResult } from './remote-calls.ts';

export type JoinableRequest = RequestWith<'joinable'>;

export interface JoinOptions {
  readonly checksum: Checksum;
}

/**
 * Timeouts and age limits count as equal if they differ by at most this much. Requests that are created together read the clock at slightly
 * different times.
 */
const toleranceMs = 2;

/** Whether a request can be joined with others. Traced requests are never joined, because each needs its own span. */
export function isJoinable(request: Request & TraceContext): request is JoinableRequest {
  if (request.traceparent !== undefined || !hasTrait(request, 'joinable')) return false;
  return request.kind !== 'get' || request.isJoinable === true;
}

export class JoinedRequest {
  readonly #firstRequest: JoinableRequest;
  readonly #timeoutMs: number;
  readonly #options: JoinOptions;
  readonly #parts: JoinableRequest[];
  #keyCount: number;
  #bytes: number;

  constructor(
    first: { readonly request: JoinableRequest; readonly timeoutMs: number },
    options: JoinOptions,
  ) {
    this.#firstRequest = first.request;
    this.#timeoutMs = first.timeoutMs;
    this.#options = options;
    this.#parts = [first.request];
    this.#keyCount = countKeys(first.request);
    this.#bytes = countBytes(first.request);
  }

  /** Whether a request differs from the first one only in its keys. */
  isCompatible(request: JoinableRequest, timeoutMs: number): boolean {
    const first = this.#firstRequest;
    if (Math.abs(timeoutMs - this.#timeoutMs) > toleranceMs) return false;
    if (first.kind === 'put' && request.kind === 'put') {
      const isSameAge = Math.abs((first.ageMsMax ?? -1_000) - (request.ageMsMax ?? -1_000)) <= toleranceMs;
      return first.path === request.path && first.hintFor === request.hintFor && isSameAge;
    }
    const areReads = !('run' in first) && !('run' in request);
    return first.kind === request.kind || areReads;
  }

  /** Adds a request for which `isCompatible` is true. Returns false if the message would be too large. */
  add(request: JoinableRequest): boolean {
    const keyCount = this.#keyCount + countKeys(request);
    const bytes = this.#bytes + countBytes(request);
    if (keyCount > limits.keysPerMessageMax || bytes > replicaLimits.batchedCallBytesMax) return false;
    this.#parts.push(request);
    this.#keyCount = keyCount;
    this.#bytes = bytes;
    return true;
  }

  build(): Request {
    const first = this.#firstRequest;
    const records: StoredRecord[] = [];
    const pages: RunPage[] = [];
    const keys: TokenKey[] = [];
    const tokens: number[] = [];
    for (const part of this.#parts) {
      if (part.kind === 'get') appendAll(keys, part.keys);
      else if (part.kind === 'get-fingerprints') appendAll(tokens, part.tokens);
      else {
        appendAll(records, part.run.records);
        if (part.run.pages !== undefined) appendAll(pages, part.run.pages);
      }
    }
    if ('run' in first) return { ...first, run: buildRun(records, this.#options.checksum, pages) };
    const { timeoutMs } = first;
    const omitsLargeValues = this.#parts.some(
      (part) => part.kind === 'get' && part.omitsLargeValues === true,
    );
    const readFields = omitsLargeValues ? { timeoutMs, keys, omitsLargeValues } : { timeoutMs, keys };
    if (tokens.length === 0) return { kind: 'get', ...readFields };
    return keys.length === 0
      ? { kind: 'get-fingerprints', timeoutMs, tokens }
      : { kind: 'get-mixed', ...readFields, tokens };
  }

  /** Splits the result into one result per original request, in order. If the joined request failed, every request gets that failure. */
  split(result: Reply): Reply[];
  split(result: CallResult): CallResult[];
  split(result: CallResult): CallResult[] {
    const resultCount = countResults(result);
    if (resultCount !== this.#keyCount)
      return this.#parts.map(() => (resultCount === undefined ? result : mismatchedReply));
    let [recordOffset, fingerprintOffset] = [0, 0];
    return this.#parts.map((part) => {
      const count = countKeys(part);
      return part.kind === 'get-fingerprints'
        ? sliceFingerprints(result, fingerprintOffset, (fingerprintOffset += count))
        : sliceReply(result, recordOffset, (recordOffset += count));
    });
  }
}

const mismatchedReply = {
  kind: 'refused',
  code: 'FRAME_INVALID',
  message: 'the reply does not match its request',
} as const;

function countKeys(request: JoinableRequest): number {
  if (request.kind === 'get') return request.keys.length;
  return request.kind === 'get-fingerprints'
    ? request.tokens.length / tokenWords
    : request.run.records.length;
}

function countBytes(request: JoinableRequest): number {
  if (request.kind === 'get') return request.keys.reduce((sum, { keyLength }) => sum + keyLength, 0);
  return request.kind === 'get-fingerprints'
    ? 4 * request.tokens.length
    : request.run.end - request.run.start;
}

/** The number of per-key results in a reply; undefined if it has none. */
function countResults(result: CallResult): number | undefined {
  if (result.kind === 'stored') return result.count;
  if (result.kind === 'claimed' || result.kind === 'got') return result.records.length;
  if (result.kind === 'got-mixed') return result.records.length + result.fingerprints.count;
  return result.kind === 'fingerprints' ? result.fingerprints.count : undefined;
}

function sliceFingerprints(result: CallResult, start: number, end: number): Reply {
  if (result.kind !== 'fingerprints' && result.kind !== 'got-mixed') return mismatchedReply;
  const words = result.fingerprints.words.slice(start * fingerprintWords, end * fingerprintWords);
  return { kind: 'fingerprints', fingerprints: new Fingerprints(words) };
}

function sliceReply(result: CallResult, start: number, end: number): Reply {
  if (result.kind === 'stored')
    return { kind: 'stored', count: end - start, refusals: sliceRefusals(result.refusals, start, end) };
  if (result.kind === 'got' || result.kind === 'got-mixed')
    return { kind: 'got', ...sliceRecords(result, start, end) };
  if (result.kind !== 'claimed') return mismatchedReply;
  const reply = {
    kind: 'claimed',
    ...sliceRecords(result, start, end),
    refusals: sliceRefusals(result.refusals, start, end),
    tombstoneFloorsMs: result.tombstoneFloorsMs.slice(start, end),
  } as const;
  return result.cutoffsMs === undefined ? reply : { ...reply, cutoffsMs: result.cutoffsMs.slice(start, end) };
}

function sliceRecords(
  { records, nonAuthoritativeIndexes, omittedSizes }: ReplicaRecords,
  start: number,
  end: number,
): ReplicaRecords {
  const rebase = (index: number): readonly number[] => (index >= start && index < end ? [index - start] : []);
  const sliced = {
    records: records.slice(start, end),
    nonAuthoritativeIndexes:
      nonAuthoritativeIndexes.size === 0
        ? nonAuthoritativeIndexes
        : new Set([...nonAuthoritativeIndexes].flatMap(rebase)),
  };
  const sizes = [...(omittedSizes ?? [])].flatMap(([index, bytes]) =>
    rebase(index).map((rebased) => [rebased, bytes] as const),
  );
  return sizes.length === 0 ? sliced : { ...sliced, omittedSizes: new Map(sizes) };
}

function sliceRefusals(
  refusals: readonly RefusedRecord[],
  start: number,
  end: number,
): readonly RefusedRecord[] {
  if (refusals.length === 0) return refusals;
  return refusals
    .filter(({ index }) => index >= start && index < end)
    .map((refusal) => ({ ...refusal, index: refusal.index - start }));
}
