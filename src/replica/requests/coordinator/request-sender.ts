/**
 * Sends admitted requests to the replicas of their keys. Requests with the same replicas are coordinated as a batch, and share one RPC to
 * each peer.
 *
 * Each write gets a version id ("dot") that is later than both the client's causal context and every version that this node has seen. A
 * write that is refused before it gets its id was not applied anywhere.
 *
 * Replicas refuse a plain (non-Paxos) write to a key whose current version was written through Paxos. If this node holds such a version, it
 * skips the plain write and runs a Paxos round directly (rule W6 in docs/internals/consensus.md).
 *
 * When the placement changes, requests in flight restart on the new replicas (`moveTo`). A restarted write keeps its version id, so it
 * takes effect only once.
 *
 * If a key's home region (the region that executes its writes) changes while a write is in flight, the write waits for the move to finish.
 * It restarts only if this region is the new home region.
 *
 * A key group is a set of keys that are stored and updated as one unit. A key may join a new group while a request for the key is waiting.
 * The request then has no effect here, and is passed to the group.
 */

import type { Holders } from '../../../core/ring/quorum.ts';
import { compareDots, type Dot } from '../../../core/record/dot.ts';
import { encodeRun, entryBytes } from '../../../core/record/entry-run.ts';
import { formerDot, underWayMs } from '../../../core/record/former-dot.ts';
import type { GroupKeys } from '../../../core/groups/group-keys.ts';
import type { Token } from '../../../core/ring/token.ts';
import { siblingsType } from '../../../core/siblings/sibling-bytes.ts';
import { LargeFetches } from '../admission/large-fetch-limiter.ts';
import { ReadRepair } from '../../repair/read-repair.ts';
import type {
  ReadOutcome,
  RequestOptions,
  ScanOutcome,
  ScanRequest,
  WriteOutcome,
} from '../api/request-outcomes.ts';
import type { ClientRequest, ReadRequest, WriteRequest } from '../api/client-request.ts';
import { coordinateReads } from './coordinate-read.ts';
import { coordinateScan, type OwnShare } from './coordinate-scan.ts';
import { coordinateWrites } from './coordinate-write.ts';
import { contextFor, type NodeContext } from '../../node-context.ts';
import { RequestGroups, RequestRoutes, type Route } from './request-routes.ts';
import { clockIsAhead, problemWithHome, tooLate } from '../api/write-validation.ts';
import { WriteOrder } from './write-order.ts';

type RefusedWrite = WriteOutcome & { readonly kind: 'refused' };

/**
 * Called once for each request, with its outcome. The outcome is undefined if the request was not executed because its key has joined a key
 * group.
 */
export type EndOfRequest<Request, Outcome> = (request: Request, outcome: Outcome | undefined) => void;

export class RequestSender {
  #nodeContext: NodeContext;
  #readRepair: ReadRepair;
  readonly #largeFetches = new LargeFetches();
  readonly #actor: string;
  readonly #groupKeys: Pick<GroupKeys, 'has'>;
  #routes: RequestRoutes;
  /** Callbacks of the requests that are waiting for a new placement. */
  readonly #onMoved: (() => void)[] = [];
  readonly #order = new WriteOrder();
  #stopping = false;

  constructor(nodeContext: NodeContext, actor: string, groupKeys: Pick<GroupKeys, 'has'>) {
    this.#nodeContext = nodeContext;
    this.#groupKeys = groupKeys;
    this.#readRepair = new ReadRepair(nodeContext);
    this.#actor = actor;
    this.#routes = new RequestRoutes(nodeContext);
  }

  holdersOf(token: Token): Holders {
    return this.#routes.holdersOf(token);
  }

  /**
   * Switches to a new placement. Requests that were waiting for replies from the former replicas restart. The caller must already have
   * cancelled their RPCs.
   */
  moveTo(nodeContext: NodeContext): void {
    this.#nodeContext = nodeContext;
    this.#readRepair = new ReadRepair(nodeContext);
    this.#routes = new RequestRoutes(nodeContext);
    for (const go of this.#onMoved.splice(0)) go();
  }

  /**
   * Reads one page of a cluster-wide scan. `untilMs` is the deadline, in monotonic time. `own` serves the scan requests that are addressed
   * to this node.
   */
  async scan(
    { from, limit, filter, r, client }: ScanRequest & { readonly r: number },
    own: () => OwnShare,
    untilMs: number,
  ): Promise<ScanOutcome> {
    for (;;) {
      const nodeContext = this.#nodeContext;
      const leftMs = (): number => Math.max(1, Math.ceil(untilMs - nodeContext.clock.monotonicNow()));
      const question = { from, limit, filter, r, timeoutMs: leftMs() };
      const page = await coordinateScan(contextFor(nodeContext, client?.span), own(), question);
      if (!this.#isVoid(nodeContext, page.kind === 'unavailable')) return page;
      if (!(await this.#moved(nodeContext, leftMs()))) return page;
    }
  }

  /** Prevents any further restarts of requests. */
  stop(): void {
    this.#stopping = true;
  }

  /** Sends reads that have already spent `waitedMs` of their timeout. Calls `end` once for each. */
  sendReads(
    reads: readonly ReadRequest[],
    waitedMs: number,
    end: EndOfRequest<ReadRequest, ReadOutcome>,
  ): void {
    const nodeContext = this.#nodeContext;
    const sinceMs = nodeContext.clock.monotonicNow() - waitedMs;
    const onOutcome = (read: ReadRequest, outcome: ReadOutcome): void => {
      if (!this.#isVoid(nodeContext, outcome.kind === 'unavailable')) end(read, outcome);
      else
        this.#again(nodeContext, read, sinceMs, (spentMs) => {
          if (spentMs === undefined) end(read, outcome);
          else this.sendReads([read], spentMs, end);
        });
    };
    this.#routes.look();
    const begin = (route: Route, together: readonly ReadRequest[]): void => {
      const { r, strict, timeoutMs } = this.#settingsOf(together[0]?.options, waitedMs);
      coordinateReads(contextFor(nodeContext, together[0]?.span), this.#readRepair, {
        reads: together,
        largeFetches: this.#largeFetches,
        nodes: this.#routes.takeOrder(route),
        holders: route.holders,
        r,
        strict,
        timeoutMs,
        onOutcome,
      });
    };
    const groups = new RequestGroups(begin);
    nodeContext.calls.together(() => {
      for (const read of reads) {
        if (this.#isInGroup(read)) {
          end(read, undefined);
          continue;
        }
        const route = this.#routes.routeOf(read.token);
        if (goesAlone(read)) begin(route, [read]);
        else groups.add(route, read, read.keyLength);
      }
      groups.finish();
    });
  }

  /** Sends writes, like `sendReads`. */
  sendWrites(
    writes: readonly WriteRequest[],
    waitedMs: number,
    end: EndOfRequest<WriteRequest, WriteOutcome>,
  ): void {
    const plain: WriteRequest[] = [];
    const order = this.#order;
    for (const write of writes) {
      if (this.#needsRound(write)) this.#sendToRound(write, waitedMs, end);
      else {
        order.begin(write.token);
        plain.push(write);
      }
    }
    const endPlain: typeof end = (write, outcome) => {
      order.end(write.token);
      end(write, outcome);
    };
    this.#nodeContext.calls.together(() => this.#sendPlain(plain, waitedMs, endPlain));
  }

  /**
   * Whether a write goes straight to a Paxos round, because this node holds a Paxos-written version of its key. Always false if the plain
   * write path would refuse the write or treat it specially.
   */
  #needsRound(write: WriteRequest): boolean {
    const { replica, siblingKeys, homes, nodeClock } = this.#nodeContext;
    if (!replica.holdsAgreed(write.token)) return false;
    const { writtenAs, onStamped, context } = write.options ?? {};
    if (
      writtenAs !== undefined ||
      onStamped !== undefined ||
      this.#isInGroup(write) ||
      siblingKeys.has(write)
    )
      return false;
    const isAtHome = homes?.isAgreedHere(write) !== false && problemWithHome(homes?.of(write)) === undefined;
    return isAtHome && (context === undefined || nodeClock.observe(context));
  }

  #sendToRound(write: WriteRequest, waitedMs: number, end: EndOfRequest<WriteRequest, WriteOutcome>): void {
    const { clock, agreement, observer } = this.#nodeContext;
    const sinceMs = clock.monotonicNow() - waitedMs;
    observer.count('puts.agreed');
    this.#order.after(write.token, () => {
      const { timeoutMs } = this.#settingsOf(write.options, clock.monotonicNow() - sinceMs);
      void agreement.finish(write, undefined, timeoutMs).then((outcome) => end(write, outcome));
    });
  }

  /** Sends plain writes. `stamped` is the original version id of a restarted write. */
  #sendPlain(
    writes: readonly WriteRequest[],
    waitedMs: number,
    end: EndOfRequest<WriteRequest, WriteOutcome>,
    stamped?: Dot,
  ): void {
    const nodeContext = this.#nodeContext;
    const { nodeClock, config, checksum, clock, siblingKeys, homes } = nodeContext;
    const sinceMs = clock.monotonicNow() - waitedMs;
    const onOutcome = (write: WriteRequest, outcome: WriteOutcome): void => {
      if (outcome.kind === 'refused' || !this.#isVoid(nodeContext, outcome.kind === 'unknown')) {
        end(write, outcome);
        return;
      }
      const again = (spentMs: number | undefined): void => {
        const home = this.#nodeContext.homes?.of(write).kind;
        if (spentMs === undefined || home === 'away') end(write, outcome);
        else if (home === 'moving') this.#again(this.#nodeContext, write, sinceMs, again);
        else if (!this.#isInGroup(write)) this.#sendPlain([write], spentMs, end, outcome.dot);
        else {
          // The key has joined a key group in the meantime, but a replica may already hold the write outside the group. So complete the
          // write with a Paxos round.
          const { timeoutMs } = this.#settingsOf(write.options, spentMs);
          void this.#nodeContext.agreement
            .finish(write, outcome.dot, timeoutMs)
            .then((finished) => end(write, finished));
        }
      };
      this.#again(nodeContext, write, sinceMs, again);
    };
    const begin = (holders: Holders, together: readonly WriteRequest[]): void => {
      const isFormer = together[0]?.options?.writtenAs !== undefined;
      const dot = stamped ?? this.#mintDot(together);
      if ('code' in dot) {
        for (const write of together) onOutcome(write, dot);
        return;
      }
      if (stamped === undefined) together[0]?.options?.onStamped?.(dot);
      const isPlain = ({ contentType }: WriteRequest): boolean => contentType !== siblingsType;
      if (together.some((write) => siblingKeys.has(write) && isPlain(write))) siblingKeys.writtenPlainly();
      coordinateWrites(contextFor(nodeContext, together[0]?.span), {
        run: encodeRun(together, dot, checksum),
        writes: together,
        holders,
        ...this.#settingsOf(together[0]?.options, waitedMs),
        timestampAgeMs: isFormer
          ? Math.max(0, nodeClock.wallNow - dot.wallMs)
          : stamped === undefined
            ? 0
            : waitedMs,
        onOutcome,
        onAgreed: end,
      });
    };
    const groups = new RequestGroups(begin);
    const isLate = ({ client }: WriteRequest): boolean =>
      client?.waitsUntilMs !== undefined && nodeClock.nextMs > client.waitsUntilMs;
    for (const write of writes) {
      if (this.#isInGroup(write)) {
        end(write, undefined);
        continue;
      }
      const problem = stamped === undefined ? problemWithHome(homes?.of(write)) : undefined;
      if (problem !== undefined) {
        onOutcome(write, { kind: 'refused', ...problem });
        continue;
      }
      const context = write.options?.context;
      const holders = this.#routes.holdersOf(write.token);
      if (context !== undefined && !nodeClock.observe(context)) {
        const message = `the causal context's timestamp is more than ${config.timing.clockSkewMsMax} ms ahead of this node's clock`;
        onOutcome(write, { kind: 'refused', code: 'CLOCK_SKEW', message });
      } else if (stamped === undefined && isLate(write)) {
        onOutcome(write, { kind: 'refused', ...tooLate });
      } else if (goesAlone(write)) {
        begin(holders, [write]);
      } else {
        groups.add(holders, write, entryBytes(write, this.#actor));
      }
    }
    groups.finish();
  }

  /** True if a client's key has joined a key group since the request arrived. */
  #isInGroup(request: ClientRequest<never>): boolean {
    return this.#groupKeys.has(request) && request.options?.ofRecord !== true;
  }

  /** True if an outcome must be discarded: the placement has changed, or the request failed and a peer has a newer placement. */
  #isVoid({ calls }: NodeContext, isFailure: boolean): boolean {
    return !this.#stopping && (calls.isOver || (calls.isBehind && isFailure));
  }

  /**
   * Calls `go` once this node has the new placement, passing the time elapsed since `sinceMs` (monotonic). Passes undefined if the request
   * times out first.
   */
  #again(
    former: NodeContext,
    { options }: { readonly options?: RequestOptions | undefined },
    sinceMs: number,
    go: (spentMs: number | undefined) => void,
  ): void {
    const { clock, config, observer } = former;
    const timeoutMs = options?.timeoutMs ?? config.timing.requestTimeoutMs;
    const spentMs = (): number => clock.monotonicNow() - sinceMs;
    observer.count('requests.repeated');
    void this.#moved(former, timeoutMs - spentMs()).then((hasMoved) =>
      go(hasMoved && spentMs() < timeoutMs ? spentMs() : undefined),
    );
  }

  /** Resolves to true once this node has a placement newer than that of `former`, or to false after `withinMs`. */
  #moved(former: NodeContext, withinMs: number): Promise<boolean> {
    if (this.#nodeContext !== former) return Promise.resolve(true);
    return new Promise((resolve) => {
      const cancel = former.clock.startTimer(Math.max(0, withinMs), () => resolve(false));
      this.#onMoved.push(() => {
        cancel();
        resolve(true);
      });
    });
  }

  /** The settings that all requests of a batch share. A request that overrides a setting is always in a batch of its own. */
  #settingsOf(
    options: RequestOptions | undefined,
    waitedMs: number,
  ): { readonly r: number; readonly w: number; readonly strict: boolean; readonly timeoutMs: number } {
    const { quorum, quorumMode, timing } = this.#nodeContext.config;
    return {
      r: options?.r ?? quorum.r,
      w: options?.w ?? quorum.w,
      strict: (options?.quorumMode ?? quorumMode) === 'strict',
      timeoutMs: Math.max(1, Math.ceil((options?.timeoutMs ?? timing.requestTimeoutMs) - waitedMs)),
    };
  }

  /**
   * Allocates consecutive version ids for the writes, later than every timestamp that this node has seen, and returns the first id. Returns
   * a refusal if the timestamps would be so far ahead that most members would reject them. An imported version (`writtenAs`) gets an id in
   * the past, unless its original time is in the future. A rewrite of the version that was read always follows that version.
   */
  #mintDot(writes: readonly WriteRequest[]): Dot | RefusedWrite {
    const { nodeClock, config } = this.#nodeContext;
    const { writtenAs, context: held } = writes[0]?.options ?? {};
    const nowMs = nodeClock.wallNow;
    const isRewrite = writtenAs !== undefined && held !== undefined && compareDots(writtenAs, held) === 0;
    if (writtenAs !== undefined && (isRewrite || writtenAs.wallMs <= nowMs)) {
      const beforeMs = nowMs - underWayMs(config.timing);
      return formerDot(writtenAs, { held, beforeMs, actor: this.#actor });
    }
    const time = nodeClock.mint(writes.length);
    if (time === undefined) return { kind: 'refused', ...clockIsAhead(config.id) };
    return { wallMs: time.wallMs, counter: time.counter, actor: this.#actor };
  }
}

/** True if a request needs its own RPCs: it overrides the cluster's settings, or is traced. */
function goesAlone({ options, span }: Pick<ReadRequest, 'options' | 'span'>): boolean {
  if (span !== undefined) return true;
  if (options === undefined) return false;
  const { r, w, quorumMode, timeoutMs, writtenAs, onStamped } = options;
  if (writtenAs !== undefined || onStamped !== undefined) return true;
  return r !== undefined || w !== undefined || quorumMode !== undefined || timeoutMs !== undefined;
}
