/** The rules that keep the guarantees where features meet: workers and hints, caches and backups, regions and consensus. */

import type { Mutation } from './mutation.ts';

const copies = ['src/replica/requests/coordinator/separate-copies.test.ts'];
const failover = ['src/replica/regions/partial-failover.test.ts'];
const contention = ['src/replica/consensus/contention.test.ts'];
const blocking = ['src/replica/floor/blocking-keys.test.ts'];

export const interactionMutations: readonly Mutation[] = [
  {
    name: 'workers-count-as-one-copy',
    guarantee: 'a hint counts only on a machine that has no other copy of the write',
    file: 'src/replica/requests/coordinator/routing.ts',
    find: 'if (machines === undefined) return !usedNodes.has(node);',
    replace: 'if (replicaIds.length > 0 || machines === undefined) return !usedNodes.has(node);',
    tests: copies,
  },
  {
    name: 'replicas-are-on-different-machines',
    guarantee: 'with fewer zones than replicas, no machine owns two replicas of a key',
    file: 'src/core/ring/placement-machines.ts',
    find: 'replicaSet[position] = best;',
    replace: '',
    tests: ['src/core/ring/placement-machines.test.ts'],
  },
  {
    name: 'a-full-hint-store-takes-other-hints',
    guarantee: 'a write succeeds if a fallback can store a hint for any replica that missed it',
    file: 'src/replica/requests/coordinator/coordinate-write.ts',
    find: 'else if (target.weight !== 0)',
    replace: 'else if (target.weight < 0)',
    tests: copies,
  },
  {
    name: 'expire-follows-its-value',
    guarantee: 'EXPIRE on an active-active key never undoes a later write',
    file: 'src/core/record/imported-dot.ts',
    find: '!isImported(stored) && encoded.wallMs > beforeMs',
    replace: 'encoded.wallMs < 0',
    tests: failover,
  },
  {
    name: 'former-home-waits-for-reconciliation',
    guarantee: 'a forwarded write does not hide the unreplicated writes of the former home region',
    file: 'src/core/ring/home-regions.ts',
    find: 'if (entry.isReconciling === true && entry.home !== regions.here) return movingHome;',
    replace: '',
    tests: failover,
  },
  {
    name: 'reconciliation-fetches-older-versions',
    guarantee: "a rewrite in the new home region does not hide the former home region's write",
    file: 'src/replica/repair/anti-entropy-session.ts',
    find: 'isExhaustive || (scope.upToMs',
    replace: '(scope.upToMs',
    tests: failover,
  },
  {
    name: 'follower-avoids-unfit-home-nodes',
    guarantee: 'writes are not forwarded to a node that has no quorum',
    file: 'src/replica/regions/region-peers.ts',
    find: 'if (unhealthyNodes.length === 0) return nodes;',
    replace: 'if (unhealthyNodes.length >= 0) return nodes;',
    tests: failover,
  },
  {
    name: 'contended-histories-grow',
    guarantee: 'on a healthy cluster, an update of a hot key gets a definite answer',
    file: 'src/core/record/history.ts',
    find: 'return Math.min(extendedAncestorsMax, recentAncestors.length + 1);',
    replace: 'return ancestorsMax;',
    tests: contention,
  },
  {
    name: 'ledgers-need-a-quorum',
    guarantee: 'a transaction does not depend on nodes that hold none of its keys',
    file: 'src/replica/transactions/transaction-ledgers.ts',
    find: 'return ledgers.find(hasQuorum)?.key;',
    replace: 'return ledgers.some(hasQuorum) ? this.#ledgerKeys?.[0] : undefined;',
    tests: contention,
  },
  {
    name: 'evicted-trees-are-not-fetched',
    guarantee: 'the hint of an evicted collection does not wait for pages that are gone',
    file: 'src/replica/replica.ts',
    find: 'if (record.wallMs <= this.#store.evictionCutoffFor(record)) return true;',
    replace: '',
    tests: blocking,
  },
  {
    name: 'undeliverable-consensus-hints-go',
    guarantee: 'no hint of a consensus version stays for ever',
    file: 'src/replica/repair/hinted-handoff.ts',
    find: "if (!isStuck || !record.isConsensus || refusal.startsWith('DISK_')) return;",
    replace: 'if (isStuck || !isStuck) return;',
    tests: blocking,
  },
  {
    name: 'transactions-wait-for-the-level',
    guarantee: 'a node with an empty disk does not run a transaction command by command',
    file: 'src/replica/serving-gate.ts',
    find: 'if (this.#isReady) return undefined;',
    replace: 'if (this.#reachedPeers.size >= 0) return undefined;',
    tests: ['src/frontends/redis/transactions/aborted-operations.test.ts'],
  },
  {
    name: 'merge-respects-cutoffs',
    guarantee: 'merging a backup revives no cache key whose delete was evicted',
    file: 'src/replica/backup/backup-records.ts',
    find: 'return this.#cutoffs.some((cutoffs) => cutoffs.isEvicted(record));',
    replace: 'return record.wallMs < 0;',
    tests: ['src/tools/backup/merge-backup.test.ts'],
  },
  {
    name: 'merge-skips-strays',
    guarantee: 'merging a backup revives no value that survived only on an outdated disk',
    file: 'src/replica/backup/backup-records.ts',
    find: 'return replicasWithoutKey.length >= majority;',
    replace: 'return replicasWithoutKey.length < 0;',
    tests: ['src/tools/backup/merge-backup.test.ts'],
  },
  {
    name: 'failover-adopts-large-values',
    guarantee: 'a partial failover keeps a value above the size limit of the new home region',
    file: 'src/replica/consensus/decide.ts',
    find: "return purpose === 'settle';",
    replace: "return purpose === 'ledger';",
    tests: ['src/replica/regions/partial-failover.test.ts'],
  },
  {
    name: 'failover-time-survives-a-restart',
    guarantee: 'a value that was replicated before a failover never counts as written after it',
    file: 'src/replica/regions/home-moves.ts',
    find: 'advanceTransfers(regions, nodeClock.nextMs + 1)',
    replace: 'advanceTransfers(regions, nodeClock.last.wallMs + 1)',
    tests: failover,
  },
];
