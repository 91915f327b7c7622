/** All mutations. Each disables a line that enforces a guarantee, and lists the tests that must then fail. */

import { accessMutations } from './access-mutations.ts';
import { backupMutations } from './backup-mutations.ts';
import { consensusMutations } from './consensus-mutations.ts';
import { cacheMutations } from './cache-mutations.ts';
import { clusterIdMutations } from './cluster-id-mutations.ts';
import { clockMutations } from './clock-mutations.ts';
import { costMutations } from './cost-mutations.ts';
import { edgeMutations } from './edge-mutations.ts';
import { floorMutations } from './floor-mutations.ts';
import { clientMutations } from './client-mutations.ts';
import { groupMutations } from './group-mutations.ts';
import { historyMutations } from './history-mutations.ts';
import { homeMutations } from './home-mutations.ts';
import { hostResolverMutations } from './host-resolver-mutations.ts';
import { hungDiskMutations } from './hung-disk-mutations.ts';
import { keyCountMutations } from './key-count-mutations.ts';
import { listingMutations } from './listing-mutations.ts';
import { limpingMutations } from './limping-mutations.ts';
import { redactionMutations } from './redaction-mutations.ts';
import { repairMutations } from './repair-mutations.ts';
import { interactionMutations } from './interaction-mutations.ts';
import { joinedKeyMutations } from './joined-key-mutations.ts';
import { lateWriteMutations } from './late-write-mutations.ts';
import { membersMutations } from './members-mutations.ts';
import type { Mutation } from './mutation.ts';
import { logTailMutations } from './log-tail-mutations.ts';
import { migrationMutations } from './migration-mutations.ts';
import { masterMutations } from './master-mutations.ts';
import { operatorMutations } from './operator-mutations.ts';
import { wideCommandMutations } from './wide-command-mutations.ts';
import { overloadMutations } from './overload-mutations.ts';
import { pageMutations } from './page-mutations.ts';
import { slowReplicaMutations } from './slow-replica-mutations.ts';
import { peerTlsMutations } from './peer-tls-mutations.ts';
import { pipelineMutations } from './pipeline-mutations.ts';
import { proxyMutations } from './proxy-mutations.ts';
import { timestampQueryMutations } from './timestamp-query-mutations.ts';
import { quorumWriteMutations } from './quorum-write-mutations.ts';
import { redisMutations } from './redis-mutations.ts';
import { regressionMutations } from './regression-mutations.ts';
import { regionMutations } from './region-mutations.ts';
import { replicaMutations } from './replica-mutations.ts';
import { scriptMutations } from './script-mutations.ts';
import { siblingMutations } from './sibling-mutations.ts';
import { spareFileMutations } from './spare-file-mutations.ts';
import { directCommitMutations } from './direct-commit-mutations.ts';
import { doublewriteMutations } from './doublewrite-mutations.ts';
import { flushMutations } from './flush-mutations.ts';
import { fullDiskMutations } from './full-disk-mutations.ts';
import { logBoundMutations } from './log-bound-mutations.ts';
import { transactionMutations } from './transaction-mutations.ts';
import { storageMutations } from './storage-mutations.ts';
import { streamMutations } from './stream-mutations.ts';
import { batchMutations } from './batch-mutations.ts';
import { wiringMutations } from './wiring-mutations.ts';
import { workerMutations } from './worker-mutations.ts';

export const mutations: readonly Mutation[] = [
  ...replicaMutations,
  ...quorumWriteMutations,
  ...timestampQueryMutations,
  ...consensusMutations,
  ...lateWriteMutations,
  ...pageMutations,
  ...slowReplicaMutations,
  ...groupMutations,
  ...clientMutations,
  ...transactionMutations,
  ...directCommitMutations,
  ...joinedKeyMutations,
  ...cacheMutations,
  ...clockMutations,
  ...membersMutations,
  ...clusterIdMutations,
  ...regionMutations,
  ...homeMutations,
  ...interactionMutations,
  ...siblingMutations,
  ...repairMutations,
  ...floorMutations,
  ...masterMutations,
  ...proxyMutations,
  ...hungDiskMutations,
  ...limpingMutations,
  ...keyCountMutations,
  ...listingMutations,
  ...operatorMutations,
  ...storageMutations,
  ...logTailMutations,
  ...spareFileMutations,
  ...doublewriteMutations,
  ...fullDiskMutations,
  ...backupMutations,
  ...historyMutations,
  ...migrationMutations,
  ...logBoundMutations,
  ...edgeMutations,
  ...peerTlsMutations,
  ...hostResolverMutations,
  ...accessMutations,
  ...redactionMutations,
  ...redisMutations,
  ...regressionMutations,
  ...flushMutations,
  ...pipelineMutations,
  ...scriptMutations,
  ...streamMutations,
  ...costMutations,
  ...batchMutations,
  ...workerMutations,
  ...overloadMutations,
  ...wideCommandMutations,
  ...wiringMutations,
];
