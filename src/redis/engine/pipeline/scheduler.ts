/**
 * Decides when each request of a connection starts, by the rules in order-rules.ts. The scheduler does no I/O and reads no clock.
 *
 * A request that waits holds up only the requests that must follow it. Writes that would wait for each other, at a round trip each, run as
 * one transaction instead: a *merge*. None of its *members* becomes visible before another, so a merge keeps every order among them.
 *
 * A merge is planned when its first member is the oldest unfinished write, and could start. Requests that arrive later do not join it
 * (select-merge.ts). It starts once all earlier non-members have finished, except the reads that it overtakes.
 *
 * Where nothing can merge, simple writes run in *waves*, each of which waits for the one before it. A write that has waited for too many waves
 * is *released*: it starts with the next wave, and may overtake writes to other keys. So a pipeline of any shape takes few round trips.
 */

import { findWait, hasSameToken, isWaveWait, requestKinds } from './order-rules.ts';
import { selectMerge, type Merge, type MergeableRequest, type MergePolicy } from './select-merge.ts';

/** A request, with the fields that the scheduler writes. They are part of the request so that scheduling allocates nothing. */
export interface ScheduledRequest extends MergeableRequest {
  kind: MergeableRequest['kind'];
  stage: MergeableRequest['stage'];
  /** The earlier request that this one was last found waiting for. */
  blocker: ScheduledRequest | undefined;
  mergeLengthMax: number;
  /** The refused merges in which the request has run. */
  mergeCount: number;
  wavesLeft: number;
}

export interface SchedulingPolicy<Request> extends MergePolicy<Request> {
  /** Whether a `SET` would now take a Paxos round. */
  takesRound(request: Request): boolean;
}

/** A request or a merge that may start now. */
export type Start<Request> = Request | Merge<Request>;

/** A refused merge is split into this many, so that one member that cannot merge does not cost every other member a round trip. */
const refusedMergeParts = 8;

const { read, plainWrite, blindUpdate, barrier, publish, queuing } = requestKinds;
const none: readonly never[] = [];

export class Scheduler<Request extends ScheduledRequest> {
  readonly #policy: SchedulingPolicy<Request> | undefined;
  /** The unfinished requests that later ones may have to wait for, oldest first. */
  readonly #requests: Request[] = [];
  /** The merge that is waiting for non-members. */
  #plannedMerge: Merge<Request> | undefined;
  #unstartedCount = 0;
  #barrierCount = 0;
  /** The number of requests other than reads of one key. While it is 0, such a read starts without a search. */
  #nonReadCount = 0;
  /** The number of small plain writes. They wait only for each other's start. */
  #smallWriteCount = 0;
  /** Whether a waiting request may have become ready since the last `takeReady`. */
  #hasChanged = false;
  /** Whether a write has finished since then that may have put keys under consensus. */
  #hasUpdated = false;

  /** Without a `policy`, nothing is merged. */
  constructor(policy?: SchedulingPolicy<Request>) {
    this.#policy = policy;
  }

  /** Whether the connection's next request would start at once. */
  canStart(next: Request): boolean {
    return this.#findNextBlocker(next) === undefined;
  }

  #findNextBlocker(next: Request): Request | undefined {
    if (next.kind === read && this.#nonReadCount === 0) return undefined;
    const areAllSmallWrites = isSmallWrite(next) && this.#smallWriteCount === this.#requests.length;
    if (areAllSmallWrites && this.#unstartedCount === 0) return undefined;
    return this.#findBlocker(next, this.#requests.length);
  }

  /**
   * Whether the connection's next request may be added. If not, it holds up all later requests. A forwarded request is added only when it
   * can start, since its key's home region may change while it waits.
   */
  canAdd(next: Request): boolean {
    const { kind, needsForwarding } = next;
    if (this.#barrierCount > 0) return this.canStart(next);
    if (kind === queuing) return true;
    return (kind !== barrier && !needsForwarding) || this.canStart(next);
  }

  /** Adds a request that `canAdd` allows. Returns true if the caller must start it now. Otherwise `takeReady` returns it later. */
  add(request: Request): boolean {
    if (request.kind === queuing) return true;
    if (isOrderedPlainWrite(request) && this.#followsUpdateOfKey(request)) request.kind = blindUpdate;
    request.blocker = this.#findNextBlocker(request);
    const canStart = request.blocker === undefined;
    if (canStart && request.kind === publish) return true;
    request.stage = canStart ? 'running' : 'waiting';
    if (!canStart) this.#unstartedCount++;
    this.#requests.push(request);
    this.#count(request, 1);
    return canStart;
  }

  #followsUpdateOfKey(next: Request): boolean {
    return (
      this.#nonReadCount > this.#smallWriteCount &&
      this.#requests.some((earlier) => isUpdate(earlier) && hasSameToken(earlier, next))
    );
  }

  /** Called when a request has its reply. */
  finish(request: Request): void {
    if (request.stage === 'unscheduled') return;
    this.#hasUpdated ||= isUpdate(request) || request.stage === 'merged';
    request.stage = 'unscheduled';
    if (this.#requests[0] === request) this.#requests.shift();
    else this.#requests.splice(this.#requests.indexOf(request), 1);
    this.#count(request, -1);
    this.#hasChanged = true;
  }

  /** Called when a merge is known to have changed nothing. Its members wait again, and start singly or in other merges. */
  onMergeRefused({ members, guardedReads }: Merge<Request>): void {
    // A merge that has yielded competes the next time, and one that lacked reads gets them.
    const mayHaveYielded = members.length >= refusedMergeParts && members[0]?.mergeCount === 0;
    const staysWhole = mayHaveYielded || guardedReads.some(({ isUsedByScript }) => isUsedByScript);
    for (const member of members) {
      member.stage = 'waiting';
      member.mergeCount++;
      if (!staysWhole) member.mergeLengthMax = Math.floor(members.length / refusedMergeParts);
    }
    this.#unstartedCount += members.length;
    this.#hasChanged = true;
  }

  /**
   * Called when a running request cannot finish before all earlier requests have, because it has to wait for reply memory. A merge of
   * requests on both sides of it would wait for it in turn.
   */
  onWaitForEarlier(request: Request): void {
    request.mergeLengthMax = 0;
    for (const member of this.#plannedMerge?.members ?? none) member.stage = 'waiting';
    this.#plannedMerge = undefined;
    this.#hasChanged = true;
  }

  get mayHaveReady(): boolean {
    return this.#hasChanged && this.#unstartedCount > 0;
  }

  /** Returns what has become ready. The caller must start all of it, in order, before it adds another request. */
  takeReady(): readonly Start<Request>[] {
    this.#hasChanged = false;
    if (this.#hasUpdated) this.#reclassifyWaitingWrites();
    const ready: Start<Request>[] = [];
    const oldestWrite = this.#requests.find(({ kind }) => kind.isWrite);
    let isWave = false;
    for (const [index, request] of this.#requests.entries()) {
      if (request.stage !== 'waiting') continue;
      if (isWave) request.wavesLeft--;
      const { blocker } = request;
      if (this.#isBlocked(request, index)) continue;
      isWave ||= blocker !== undefined && isWaveWait(blocker, request);
      if (request === oldestWrite && this.#tryPlanMerge(index)) continue;
      request.stage = 'running';
      this.#unstartedCount--;
      ready.push(request);
    }
    // Nothing waits for the delivery of a message, not even a merge.
    for (const start of ready) if (!('members' in start) && start.kind === publish) this.finish(start);
    const merge = this.#plannedMerge;
    if (
      merge !== undefined &&
      this.#requests[merge.members.length + merge.laterReadCount - 1] === merge.members.at(-1)
    ) {
      this.#plannedMerge = undefined;
      this.#unstartedCount -= merge.members.length;
      ready.push(merge);
    }
    return ready;
  }

  /** A script or a transaction may have updated the key of a `SET` that was plain when it arrived. */
  #reclassifyWaitingWrites(): void {
    this.#hasUpdated = false;
    for (const request of this.#requests) {
      if (request.stage !== 'waiting' || !isOrderedPlainWrite(request)) continue;
      if (this.#policy?.takesRound(request) !== true) continue;
      this.#count(request, -1);
      request.kind = blindUpdate;
      this.#count(request, 1);
    }
  }

  #count(request: Request, change: 1 | -1): void {
    const { kind } = request;
    if (isSmallWrite(request)) this.#smallWriteCount += change;
    if (kind !== read) this.#nonReadCount += change;
    if (kind === barrier) this.#barrierCount += change;
  }

  #isBlocked(request: Request, index: number): boolean {
    if (request.blocker === undefined || !blocks(request.blocker, request))
      request.blocker = this.#findBlocker(request, index);
    return request.blocker !== undefined;
  }

  /** Searches backwards from `end`, since the nearest blocker usually finishes last. */
  #findBlocker(request: Request, end: number): Request | undefined {
    for (let index = end - 1; index >= 0; index--) {
      const earlier = this.#requests[index];
      if (earlier !== undefined && blocks(earlier, request)) return earlier;
    }
    return undefined;
  }

  #tryPlanMerge(firstIndex: number): boolean {
    const merge = this.#policy && selectMerge(this.#requests.slice(firstIndex), this.#policy);
    if (merge === undefined) return false;
    for (const member of merge.members) {
      member.stage = 'merged';
      member.blocker = undefined;
    }
    this.#plannedMerge = merge;
    return true;
  }
}

function isSmallWrite({ kind, lane }: ScheduledRequest): boolean {
  return kind === plainWrite && lane === 'timestamps';
}

function isOrderedPlainWrite({ kind, allowsMerges, isUnordered }: ScheduledRequest): boolean {
  return kind === plainWrite && allowsMerges && isUnordered !== true;
}

function isUpdate({ kind }: ScheduledRequest): boolean {
  return kind.isWrite && kind !== plainWrite;
}

/** A merge takes no lane, so a request that waits for the start of a member waits until the merge has finished. */
function blocks(earlier: ScheduledRequest, later: ScheduledRequest): boolean {
  const dependency = findWait(earlier, later);
  if (dependency === 'none' || earlier.stage === 'unscheduled') return false;
  return dependency === 'finish' || earlier.stage !== 'running';
}
