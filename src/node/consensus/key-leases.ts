/**
 * Advisory leases on contended records, which prevent duelling Paxos proposers. A record's lease is granted by its first live replica that
 * is not suspect, the "keeper" (replica/lease-keeper.ts). Leases are only an optimisation: a Paxos round is safe without a lease. So nodes
 * may disagree on the keeper, which costs them retries while it lasts.
 *
 * A suspect replica is passed over only if a majority of the replicas is responsive.
 *
 * A batch sends one request to each keeper, for all its records there. It asks all keepers at once, and so needs one round trip if no lease
 * is taken. It waits for only one keeper at a time, in the order of their ids, and holds no lease of a later keeper meanwhile. So batches
 * cannot deadlock, and each keeper serves them in order of arrival.
 */

import { featureLevels } from '../../core/cluster/cluster-level.ts';
import type { NodeId } from '../../core/config.ts';
import type { ReplicaSet } from '../../core/ring/quorum.ts';
import type { Token } from '../../core/ring/token.ts';
import { sleep } from '../../ports/clock.ts';
import type { LeaseResult, Request } from '../../protocol/messages.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import type { CallResult } from '../peers/rpc/remote-calls.ts';
import { ContendedRecords } from './contended-records.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { NamedKey } from './pending-update.ts';

/** A lease that this node holds or awaits at one keeper. */
export interface Lease {
  readonly keeperId: NodeId;
  readonly keys: readonly NamedKey[];
  readonly id: number;
  /** See `LeaseRequest`. */
  readonly extraMs: number;
  /** compat(0.12.0): below level 8, a lease has only one key. This is that key. */
  readonly soleKey?: NamedKey;
}

/** Called about twice per lease term while a batch waits. `extended` means that the holder's update is slow. */
type OnWait = (cause: 'taken' | 'extended') => void;

/** compat(0.12.0): the maximum number of leases of single keys. They are acquired one by one, and the first must not expire meanwhile. */
const soleKeyLeasesMax = 64;

export class KeyLeases {
  readonly #getNodeContext: () => NodeContext;
  readonly #replicaSetOf: (token: Token) => ReplicaSet;
  readonly #contended: ContendedRecords;
  readonly #awaited: ContendedRecords;
  #lastId = 0;

  constructor(nodeContext: () => NodeContext, replicaSetOf: (token: Token) => ReplicaSet) {
    this.#getNodeContext = nodeContext;
    this.#replicaSetOf = replicaSetOf;
    this.#contended = new ContendedRecords(nodeContext().clock);
    this.#awaited = new ContendedRecords(nodeContext().clock);
  }

  markContended(key: NamedKey): void {
    this.#contended.add(key);
  }

  readonly isContended = (key: NamedKey): boolean => this.#contended.has(key);

  /** Whether this node has recently waited for another node's lease. `isContended` is weaker: a round without a quorum sets it too. */
  hasWaitedFor(key: NamedKey): boolean {
    return this.#awaited.has(key);
  }

  /**
   * Acquires leases on these records, which are sorted by name. A rival on any of them would abort the round, even if this node has not met
   * it yet. The caller must `release` the leases.
   */
  async acquire(recordKeys: readonly NamedKey[], onWait: OnWait): Promise<readonly Lease[]> {
    const leases = this.#planLeases(recordKeys);
    // After a recent wait, asking all keepers would only disturb the node whose turn it is.
    let shouldAskAll = !recordKeys.some((key) => this.hasWaitedFor(key));
    for (let heldCount = 0; ; heldCount++, shouldAskAll = true) {
      if (shouldAskAll) heldCount += await this.#acquireFree(leases.slice(heldCount));
      const next = leases[heldCount];
      if (next === undefined) return leases;
      for (let result; (result = await this.#request(next, 'may wait')) !== 'granted'; onWait(result))
        if (!this.#hasOutdatedOrder(next)) this.extend(leases.slice(0, heldCount));
    }
  }

  /** Makes the leases last for several terms from now. It does not wait for the keepers. */
  extend(leases: readonly Lease[]): void {
    for (const lease of leases) void this.#request(lease, 'at once');
  }

  release(leases: readonly Lease[]): void {
    const { rpc, config, leases: localKeeper } = this.#getNodeContext();
    const timeoutMs = computeTimeoutMs(config);
    for (const { keeperId, id, soleKey: key } of leases) {
      const request: Request =
        key === undefined ? { kind: 'end-lease', id } : { kind: 'end-turn', timeoutMs, key };
      if (keeperId === config.id) localKeeper.release(config.id, id);
      else rpc.call([keeperId], request, timeoutMs, () => undefined);
    }
  }

  /**
   * compat(0.12.0): whether the level has risen since the lease was planned. Newer batches wait in another order, so the leases that this one
   * holds must be left to expire, or both could wait for ever.
   */
  #hasOutdatedOrder({ soleKey }: Lease): boolean {
    return soleKey !== undefined && this.#getNodeContext().placement.level >= featureLevels.jointLeases;
  }

  /** Returns the leases in the order in which every node waits for them. */
  #planLeases(keys: readonly NamedKey[]): readonly Lease[] {
    const nodeContext = this.#getNodeContext();
    const keeperOf = ({ token }: NamedKey): NodeId | undefined =>
      chooseKeeper(nodeContext, this.#replicaSetOf(token).replicaIds);
    const extraMs =
      keys[0] === undefined ? 0 : computeExtraMs(nodeContext, this.#replicaSetOf(keys[0].token));
    if (nodeContext.placement.level < featureLevels.jointLeases) {
      return keys
        .filter(this.isContended)
        .slice(0, soleKeyLeasesMax)
        .flatMap((soleKey) => {
          const keeperId = keeperOf(soleKey);
          return keeperId === undefined
            ? []
            : { keeperId, keys: [soleKey], id: soleKey.token.low, extraMs: 0, soleKey };
        });
    }
    const id = (this.#lastId = (this.#lastId + 1) >>> 0);
    return [...Map.groupBy(keys, keeperOf)]
      .flatMap(([keeperId, keptKeys]) =>
        keeperId === undefined ? [] : { keeperId, keys: keptKeys, id, extraMs },
      )
      .toSorted((left, right) => (left.keeperId < right.keeperId ? -1 : 1));
  }

  /** Asks all keepers at once, and keeps the leases before the first that is taken. Resolves to their number. */
  async #acquireFree(leases: readonly Lease[]): Promise<number> {
    if (leases.length < 2 || leases[0]?.soleKey !== undefined) return 0;
    const results = await Promise.all(leases.map((lease) => this.#request(lease, 'at once')));
    const takenIndex = results.findIndex((result) => result !== 'granted');
    if (takenIndex < 0) return leases.length;
    this.release(leases.filter((_, index) => index > takenIndex && results[index] === 'granted'));
    return takenIndex;
  }

  async #request(
    lease: Lease,
    mode: 'may wait' | 'at once',
  ): Promise<Exclude<LeaseResult, 'granted-after-wait'>> {
    const result = await requestLease(this.#getNodeContext(), lease, mode);
    if (result !== 'granted-after-wait') return result;
    for (const key of lease.keys) {
      this.markContended(key);
      this.#awaited.add(key);
    }
    return 'granted';
  }
}

/**
 * A suspect is passed over only if a majority of the replicas is responsive. Otherwise the fault is more likely this node's, or all nodes are
 * overloaded, and each would make itself the keeper just when duels cost most.
 */
export function chooseKeeper(
  {
    isUp,
    suspicion,
    leases,
    clock,
  }: Pick<NodeContext, 'isUp' | 'leases' | 'clock'> & {
    readonly suspicion: Pick<NodeContext['suspicion'], 'isSuspect'>;
  },
  replicaIds: readonly NodeId[],
): NodeId | undefined {
  const nowMs = clock.monotonicNow();
  const liveIds = replicaIds.filter((replicaId) => isUp(replicaId));
  const responsiveIds = liveIds.filter((replicaId) => !suspicion.isSuspect(replicaId));
  const candidates = 2 * responsiveIds.length > replicaIds.length ? responsiveIds : liveIds;
  return candidates.find((replicaId) => (leases.skippedKeepers.get(replicaId) ?? 0) <= nowMs);
}

/** Between distant nodes, a round takes longer than a lease term. */
function computeExtraMs({ suspicion, config }: NodeContext, { replicaIds }: ReplicaSet): number {
  const latenciesMs = replicaIds.map((id) => (suspicion.isSuspect(id) ? 0 : (suspicion.latencyMs(id) ?? 0)));
  const extraMs = replicaLimits.leaseRoundTrips * Math.max(0, ...latenciesMs);
  return Math.ceil(Math.min(extraMs, config.timing.requestTimeoutMs / 2));
}

function computeTimeoutMs({ timing }: NodeContext['config']): number {
  return Math.min(timing.requestTimeoutMs / 2, replicaLimits.leaseWaitMsMax);
}

async function requestLease(
  nodeContext: NodeContext,
  { keeperId, keys, id, extraMs, soleKey: key }: Lease,
  mode: 'may wait' | 'at once',
): Promise<LeaseResult> {
  const { rpc, config, leases, clock } = nodeContext;
  const timeoutMs = computeTimeoutMs(config);
  const keyHashes = keys.map(({ token }) => token.low);
  const request = {
    kind: 'take-lease',
    timeoutMs,
    id,
    mayWait: mode === 'may wait',
    extraMs,
    keyHashes,
  } as const;
  if (keeperId === config.id) return await leases.acquire(config.id, request);
  const call = rpc.callOne(
    keeperId,
    key === undefined ? request : { kind: 'take-turn', timeoutMs, key },
    timeoutMs,
  );
  const result = await awaitReplyOrSilence(nodeContext, keeperId, call);
  if (result.kind === 'lease') return result.result;
  if (result.kind === 'turn') return result.isContended ? 'granted-after-wait' : 'granted';
  if (result.kind === 'refused' && result.code === 'OVERLOADED') return 'extended';
  // The keeper did not grant the lease. Skip it for `peerDownAfterMs`, by which time it has either recovered or been marked down. The
  // keeper is not skipped if the RPC was cancelled by a membership or settings change.
  if (!rpc.isStopped)
    leases.skippedKeepers.set(keeperId, clock.monotonicNow() + config.timing.peerDownAfterMs);
  return 'granted';
}

/**
 * Waits for the keeper's reply, which is delayed while another node holds the lease. Times out once the keeper has sent no traffic at all
 * for `keyLeaseMsMax`.
 */
async function awaitReplyOrSilence(
  { silentMs, clock }: NodeContext,
  keeperId: NodeId,
  reply: Promise<CallResult>,
): Promise<CallResult> {
  const { keyLeaseMsMax } = replicaLimits;
  for (;;) {
    const waitMs = Math.max(keyLeaseMsMax / 2, keyLeaseMsMax - silentMs(keeperId));
    const result = await Promise.race([reply, sleep(clock, waitMs)]);
    if (result !== undefined) return result;
    if (silentMs(keeperId) >= keyLeaseMsMax) return { kind: 'timeout' };
  }
}
