/**
 * Advisory leases on contended records, which prevent duelling Paxos proposers. A record's lease is granted by its first live replica, the
 * "keeper" (consensus/lease-keeper.ts). Leases are only an optimisation: a Paxos round is safe without a lease.
 */

import type { NodeId } from '../../core/config.ts';
import type { ReplicaSet } from '../../core/ring/quorum.ts';
import type { Token } from '../../core/ring/token.ts';
import { sleep } from '../../ports/clock.ts';
import type { NodeContext } from '../node-context.ts';
import type { CallResult } from '../peers/rpc/remote-calls.ts';
import type { LeaseGiven } from './lease-keeper.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { NamedKey } from './pending-update.ts';

/** The leases that this node holds: maps a record name to the function that releases its lease. */
export type Leases = Map<string, () => void>;

export class KeyLeases {
  readonly #nodeContext: () => NodeContext;
  readonly #replicaSetOf: (token: Token) => ReplicaSet;
  /** Maps a record name to the monotonic time until which the record is considered contended. Entries are in ascending order of time. */
  readonly #contended = new Map<string, number>();

  constructor(nodeContext: () => NodeContext, replicaSetOf: (token: Token) => ReplicaSet) {
    this.#nodeContext = nodeContext;
    this.#replicaSetOf = replicaSetOf;
  }

  /** Marks a record as contended. */
  note({ name }: NamedKey): void {
    const nowMs = this.#nodeContext().clock.monotonicNow();
    this.#contended.delete(name);
    this.#contended.set(name, nowMs + replicaLimits.contentionMs);
    for (const [oldest, untilMs] of this.#contended) {
      if (untilMs > nowMs) break;
      this.#contended.delete(oldest);
    }
  }

  readonly isContended = ({ name }: NamedKey): boolean => {
    const untilMs = this.#contended.get(name);
    return untilMs !== undefined && untilMs > this.#nodeContext().clock.monotonicNow();
  };

  /**
   * Acquires or extends the lease on each contended record. `records` must be sorted by name, to prevent deadlocks between nodes. `onKept`
   * is called whenever this node has to keep waiting because another node has extended its lease.
   */
  async take(records: readonly NamedKey[], leases: Leases, onKept: () => void): Promise<void> {
    for (const key of records.filter(this.isContended)) {
      const nodeContext = this.#nodeContext();
      const { calls, config, isUp, clock } = nodeContext;
      const nowMs = clock.monotonicNow();
      const isSilent = (replicaId: NodeId): boolean =>
        (nodeContext.leases.silentPeers.get(replicaId) ?? 0) > nowMs;
      const keeper = this.#replicaSetOf(key.token).replicaIds.find(
        (replicaId) => isUp(replicaId) && !isSilent(replicaId),
      );
      if (keeper === undefined) continue;
      const timeoutMs = Math.min(config.timing.requestTimeoutMs / 2, replicaLimits.leaseWaitMsMax);
      let given: LeaseGiven;
      while ((given = await ask(nodeContext, { keeper, key, timeoutMs })) === 'none') onKept();
      if (given === 'after others') this.note(key);
      leases.set(key.name, () => {
        if (keeper === config.id) nodeContext.leases.end(key, config.id);
        else calls.ask([keeper], { kind: 'end-turn', timeoutMs, key }, timeoutMs, () => undefined);
      });
    }
  }
}

async function ask(
  nodeContext: NodeContext,
  { keeper, key, timeoutMs }: { readonly keeper: NodeId; readonly key: NamedKey; readonly timeoutMs: number },
): Promise<LeaseGiven> {
  const { calls, config, leases, clock } = nodeContext;
  if (keeper === config.id) return await leases.take(key, config.id);
  const asked = calls.askOne(keeper, { kind: 'take-turn', timeoutMs, key }, timeoutMs);
  const result = await unlessSilent(nodeContext, keeper, asked);
  if (result.kind === 'turn') return result.isWanted ? 'after others' : 'at once';
  if (result.kind === 'refused' && result.code === 'OVERLOADED') return 'none';
  // The keeper did not grant the lease. Skip it for `peerDownAfterMs`, by which time it has either recovered or been marked down. The
  // keeper is not skipped if the RPC was cancelled by a membership or settings change.
  if (!calls.isOver) leases.silentPeers.set(keeper, clock.monotonicNow() + config.timing.peerDownAfterMs);
  return 'at once';
}

/**
 * Waits for the keeper's reply, which is delayed while another node holds the lease. Times out once the keeper has sent no traffic at all
 * for `keyLeaseMsMax`.
 */
async function unlessSilent(
  { silentMs, clock }: NodeContext,
  keeper: NodeId,
  answer: Promise<CallResult>,
): Promise<CallResult> {
  const { keyLeaseMsMax } = replicaLimits;
  for (;;) {
    const waitMs = Math.max(keyLeaseMsMax / 2, keyLeaseMsMax - silentMs(keeper));
    const result = await Promise.race([answer, sleep(clock, waitMs)]);
    if (result !== undefined) return result;
    if (silentMs(keeper) >= keyLeaseMsMax) return { kind: 'timeout' };
  }
}
