/**
 * Chooses which of this node's ledgers stores a transaction's record (transaction-ledgers.ts).
 *
 * Transactions that share a ledger also share the rounds that commit them. But each commit rewrites the whole ledger, in which every record
 * lists its keys. So a transaction reserves its space before it writes intents, and one with many keys gets a ledger of its own.
 */

import { assert } from '../../core/errors.ts';
import { countJointly, type ReplicaSet } from '../../core/ring/quorum.ts';
import type { Token } from '../../core/ring/token.ts';
import { ledgerKey, ledgerOverheadBytes, listedKeyBytes } from '../../core/transactions/ledger.ts';
import { quorumSizes } from '../quorum/quorum-sizes.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { replicaLimits } from '../base/replica-limits.ts';

export interface LedgerPoolOptions {
  /** Returns the current node context. The context is replaced when replica placement changes. */
  readonly nodeContext: () => NodeContext;
  readonly replicaSetOf: (token: Token) => ReplicaSet;
}

export interface LedgerReservation {
  /** The key of the ledger. */
  readonly ledger: Uint8Array;
  /** Must be called once, when the ledger need no longer list the transaction's keys. */
  readonly release: () => void;
}

interface Ledger {
  readonly key: Uint8Array;
  reservedBytes: number;
}

interface LedgerPlacement {
  readonly ledger: Ledger;
  readonly replicaSet: ReplicaSet;
}

export class LedgerPool {
  readonly #options: LedgerPoolOptions;
  #ledgers: readonly Ledger[] | undefined;
  readonly #ledgersByReplicaSet = new WeakMap<ReplicaSet, readonly LedgerPlacement[]>();

  constructor(options: LedgerPoolOptions) {
    this.#options = options;
  }

  /**
   * Reserves space for a transaction on `keys`, the first of which has this token. Of the ledgers that have a quorum and enough space,
   * takes the one that shares most replicas with that key.
   */
  reserve(token: Token, keys: readonly Uint8Array[]): LedgerReservation | 'no quorum' | 'full' {
    const { config, isUp } = this.#options.nodeContext();
    const { prepare, accept } = quorumSizes(config.quorum);
    const bytes = ledgerOverheadBytes + listedKeyBytes(keys);
    const sharedBytesMax = Math.min(replicaLimits.sharedLedgerBytesMax, config.valueBytesMax);
    let emptiest: Ledger | undefined;
    for (const { ledger, replicaSet } of this.#rankLedgers(this.#options.replicaSetOf(token))) {
      if (countJointly(replicaSet, isUp) < Math.max(prepare, accept)) continue;
      if (ledger.reservedBytes + bytes <= sharedBytesMax) return reserveIn(ledger, bytes);
      if (ledger.reservedBytes < (emptiest?.reservedBytes ?? Infinity)) emptiest = ledger;
    }
    if (emptiest === undefined) return 'no quorum';
    return emptiest.reservedBytes + bytes <= config.valueBytesMax ? reserveIn(emptiest, bytes) : 'full';
  }

  /** This node's ledgers, ordered by the number of replicas that they share with `target`. */
  #rankLedgers(target: ReplicaSet): readonly LedgerPlacement[] {
    let ledgers = this.#ledgersByReplicaSet.get(target);
    if (ledgers === undefined) {
      const { replicaSetOf, nodeContext } = this.#options;
      const countShared = ({ replicaSet }: LedgerPlacement): number =>
        replicaSet === target
          ? Infinity
          : replicaSet.replicaIds.filter((replicaId) => target.replicaIds.includes(replicaId)).length;
      this.#ledgers ??= Array.from({ length: replicaLimits.ledgersPerNode }, (_, index) => ({
        key: ledgerKey(nodeContext().config.id, index),
        reservedBytes: 0,
      }));
      ledgers = this.#ledgers
        .map((ledger) => ({
          ledger,
          replicaSet: replicaSetOf(nodeContext().partitioner.tokenOf(ledger.key)),
        }))
        .toSorted((left, right) => countShared(right) - countShared(left) || 0);
      this.#ledgersByReplicaSet.set(target, ledgers);
    }
    return ledgers;
  }
}

function reserveIn(ledger: Ledger, bytes: number): LedgerReservation {
  ledger.reservedBytes += bytes;
  const release = (): void => {
    assert(
      bytes <= ledger.reservedBytes,
      'a transaction must not release more space than its ledger has reserved',
    );
    ledger.reservedBytes -= bytes;
  };
  return { ledger: ledger.key, release };
}
