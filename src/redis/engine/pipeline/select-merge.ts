/**
 * Chooses the members of a merge (scheduler.ts) among the unfinished requests of a connection.
 *
 * - A merge reaches past the reads that wait for it, which then run after it. A read becomes a member only if a later member writes its key,
 *   since a member's key comes under consensus.
 * - It ends at any other non-member that must follow a member. In `LPUSH a; PUBLISH; LPUSH b`, a merge of both pushes would wait for the
 *   message, and the message for the merge.
 * - It ends before a record that other clients are updating, which it would hold for too long. If that would leave many writes to run
 *   one by one, it competes for such records instead.
 */

import { findWait, isKeyRead, requestKinds, type OrderedRequest } from './order-rules.ts';

export interface MergeableRequest extends OrderedRequest {
  /** `unscheduled` outside the scheduler. A member of a planned or running merge is `merged`. */
  readonly stage: 'unscheduled' | 'waiting' | 'merged' | 'running';
  /** The most writes in a merge that includes this request, or reaches past it. */
  readonly mergeLengthMax: number;
  /** For a read: whether a script in a merge is known to use its key, without declaring it. */
  readonly isUsedByScript: boolean;
}

/** What a request adds to a merge. */
export interface MergeCandidate {
  /** The names of the records that hold its declared keys. */
  readonly records: readonly string[];
  readonly bytes: number;
}

export interface MergePolicy<Request> {
  readonly bytesMax: number;
  readonly recordsMax: number;
  /** Returns undefined for a request that cannot be a member. */
  describe(request: Request): MergeCandidate | undefined;
  /** Whether other clients are updating a record. */
  isContended(record: string): boolean;
}

export interface Merge<Request> {
  /** In the order of the connection. */
  readonly members: readonly Request[];
  /** The number of reads between the members that run after the merge. */
  readonly laterReadCount: number;
  /** Those of them that precede a script. The merge must be refused if it uses their keys. */
  readonly guardedReads: readonly Request[];
}

/**
 * Up to this many writes of contended records run on their own, at about two round trips each. Competing merges take turns across the
 * whole cluster, so shorter ones are slower than that.
 */
const yieldingWritesMax = 6;
/** A merge that begins with a plain `SET` puts keys under consensus. That pays only if this many `SET`s would wait for their own keys. */
const keyWaitsMin = 2;

const { plainWrite, script } = requestKinds;

/** Returns the longest merge that begins with the first of `requests`; undefined if it would save no wait. */
export function selectMerge<Request extends MergeableRequest>(
  requests: readonly Request[],
  policy: MergePolicy<Request>,
): Merge<Request> | undefined {
  // Requests that can all start together, such as the scripts on one key group, gain nothing from a merge.
  if (!waitForEachOther(requests)) return undefined;
  const draft = new MergeDraft(requests, policy);
  for (const request of requests) if (!draft.offer(request)) break;
  const merge = draft.finish();
  if (!waitForEachOther(merge.members)) return undefined;
  return requests[0]?.kind === plainWrite && draft.keyWaitCount < keyWaitsMin ? undefined : merge;
}

function waitForEachOther(requests: readonly MergeableRequest[]): boolean {
  return requests.some((later, end) =>
    requests.some((earlier, index) => index < end && findWait(earlier, later) === 'finish'),
  );
}

class MergeDraft<Request extends MergeableRequest> {
  /** The number of plain writes among the members that would wait for an earlier request on their key. */
  keyWaitCount = 0;
  readonly #requests: readonly Request[];
  readonly #policy: MergePolicy<Request>;
  readonly #writes: Request[] = [];
  /** The reads that wait for a member, and what becomes of each. */
  readonly #reads = new Map<Request, 'later' | 'guarded' | 'member'>();
  readonly #records = new Set<string>();
  #bytes = 0;
  #lengthMax = Infinity;
  #isContended = false;
  #competes: boolean | undefined;
  /** Plain writes after this one can run together afterwards, which keeps their keys out of consensus. */
  #lastMember: Request | undefined;

  constructor(requests: readonly Request[], policy: MergePolicy<Request>) {
    this.#requests = requests;
    this.#policy = policy;
  }

  /** Takes in the connection's next request, or reaches past it. Returns false if the merge must end before it. */
  offer(request: Request): boolean {
    this.#lengthMax = Math.min(this.#lengthMax, request.mergeLengthMax);
    if (this.#writes.length >= this.#lengthMax) return false;
    const isWaiting = request.stage === 'waiting';
    const candidate = isWaiting && request.kind.isWrite ? this.#policy.describe(request) : undefined;
    if (candidate !== undefined) return this.#addWrite(request, candidate);
    const isBefore = (earlier: Request): boolean => findWait(earlier, request) !== 'none';
    if (!this.#writes.some(isBefore)) return this.#writes.length > 0 && !this.#reads.keys().some(isBefore);
    if (!isWaiting || !isKeyRead(request)) return false;
    this.#reads.set(request, 'later');
    return true;
  }

  finish(): Merge<Request> {
    const end = this.#lastMember === undefined ? 0 : this.#requests.indexOf(this.#lastMember) + 1;
    const span = this.#requests.slice(0, end);
    const writes = new Set(this.#writes);
    const members = span.filter((request) => writes.has(request) || this.#reads.get(request) === 'member');
    const laterReads = span.filter((request) => (this.#reads.get(request) ?? 'member') !== 'member');
    const guardedReads = laterReads.filter((request) => this.#reads.get(request) === 'guarded');
    return { members, laterReadCount: laterReads.length, guardedReads };
  }

  #addWrite(write: Request, candidate: MergeCandidate): boolean {
    if (!this.#addRecords(candidate)) return false;
    const [joining, guarded]: [Request[], Request[]] = [[], []];
    for (const [read, role] of this.#reads) {
      if (role === 'member' || findWait(read, write) === 'none') continue;
      const readCandidate = this.#policy.describe(read);
      if (readCandidate === undefined) return false;
      if (read.isUsedByScript || readCandidate.records.every((record) => this.#records.has(record))) {
        if (!this.#addRecords(readCandidate)) return false;
        joining.push(read);
      } else if (write.kind === script) guarded.push(read);
      else return false;
    }
    const isPlain = write.kind === plainWrite;
    if (isPlain && !write.allowsMerges && joining.length > 0) return false;
    const repeatsKey = (earlier: Request): boolean =>
      earlier.kind === plainWrite && findWait(earlier, write) === 'finish';
    const waitsForKey =
      isPlain && write.allowsMerges && (joining.length > 0 || this.#writes.some(repeatsKey));
    if (waitsForKey) this.keyWaitCount++;
    for (const read of joining) this.#reads.set(read, 'member');
    for (const read of guarded) this.#reads.set(read, 'guarded');
    this.#writes.push(write);
    if (!isPlain || waitsForKey) this.#lastMember = write;
    return true;
  }

  /** Returns whether the merge may grow by these records. */
  #addRecords({ records, bytes }: MergeCandidate): boolean {
    const policy = this.#policy;
    this.#bytes += bytes;
    for (const record of records) {
      this.#isContended ||= !this.#records.has(record) && policy.isContended(record);
      this.#records.add(record);
    }
    const { size } = this.#records;
    // A first member with several records is a transaction even on its own, so leaving it unmerged would protect no other client.
    if (this.#writes.length === 0 && size > 1) this.#isContended = false;
    if (this.#bytes > policy.bytesMax || size > policy.recordsMax) return false;
    return !this.#isContended || size === 1 || (this.#competes ??= this.#hasManyContendedWrites());
  }

  #hasManyContendedWrites(): boolean {
    const policy = this.#policy;
    const isContended = (request: Request): boolean =>
      request.stage === 'waiting' &&
      request.kind.isWrite &&
      policy.describe(request)?.records.some((record) => policy.isContended(record)) === true;
    return this.#requests.values().filter(isContended).drop(yieldingWritesMax).some(Boolean);
  }
}
