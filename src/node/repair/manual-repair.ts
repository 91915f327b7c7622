/**
 * A repair requested by an operator. This node immediately syncs in both directions with every live peer that shares partitions with it,
 * even if their Merkle hashes are equal.
 *
 * As in background anti-entropy, each side only pulls. This node sends `compare-now` to make the peer pull, and repeats that request until
 * the peer reports that it has finished. The repair report counts the records that each side fetched.
 */

import { errorMessageOf } from '../../core/errors.ts';
import { sleep } from '../../ports/clock.ts';
import type { AntiEntropy, ForcedSession } from './anti-entropy.ts';
import type { PeerRepairProgress, RepairReport } from './anti-entropy-status.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { sharedPartitions } from '../../core/ring/owned-partitions.ts';
import type { AntiEntropyClient } from './anti-entropy-client.ts';

/** How often a repair polls each peer for its progress. */
const pollMs = 50;

export interface RepairOptions {
  readonly nodeContext: NodeContext;
  readonly antiEntropy: AntiEntropy;
  /** The partitions to compare; undefined for all partitions that this node owns. */
  readonly partitions: readonly number[] | undefined;
  readonly onProgress: (report: RepairReport) => void;
  /** Stops the wait for the result. Anti-entropy sessions that have already started keep running. */
  readonly signal: AbortSignal;
}

/** Resolves when every peer is done, has failed, or is unreachable. Never rejects. */
export async function repair(options: RepairOptions): Promise<RepairReport> {
  const { nodeContext, partitions } = options;
  const { placement, config, random, isUp } = nodeContext;
  const sessionId = 1 + random.below(0xffff_fffe);
  const partitionsByPeer = [...sharedPartitions(placement, config.id)].flatMap(([peer, commonPartitions]) => {
    const selectedPartitions = commonPartitions.filter(
      (partition) => partitions?.includes(partition) ?? true,
    );
    return selectedPartitions.length === 0 ? [] : [{ peer, selectedPartitions }];
  });
  const peers = partitionsByPeer.map(({ peer, selectedPartitions }): PeerRepairProgress => ({
    peer,
    partitions: selectedPartitions.length,
    state: isUp(peer) ? 'running' : 'unreachable',
    fetched: 0,
    sent: 0,
    error: '',
  }));
  const report: RepairReport = { peers };
  await Promise.all(
    peers.map(async (progress, index) => {
      if (progress.state === 'unreachable') return;
      const onProgress = (): void => options.onProgress(report);
      await repairWithPeer({ ...options, onProgress }, progress, {
        sessionId,
        partitions: partitionsByPeer[index]?.selectedPartitions ?? [],
      });
      onProgress();
    }),
  );
  return report;
}

async function repairWithPeer(
  options: Omit<RepairOptions, 'onProgress'> & { readonly onProgress: () => void },
  progress: PeerRepairProgress,
  request: { readonly sessionId: number; readonly partitions: readonly number[] },
): Promise<void> {
  const { antiEntropy, nodeContext, signal } = options;
  const forcedSession = antiEntropy.forceSession(progress.peer, request);
  if (forcedSession === undefined) return;
  const client = antiEntropy.createClient(progress.peer, signal);
  try {
    do {
      await pollPeer(progress, { forcedSession, client, request });
      options.onProgress();
      if (progress.state === 'running') await sleep(nodeContext.clock, pollMs, signal);
    } while (progress.state === 'running' && !signal.aborted);
  } catch (error) {
    progress.state = 'failed';
    progress.error = errorMessageOf(error);
  }
}

async function pollPeer(
  progress: PeerRepairProgress,
  context: {
    readonly forcedSession: ForcedSession;
    readonly client: AntiEntropyClient;
    readonly request: { readonly sessionId: number; readonly partitions: readonly number[] };
  },
): Promise<void> {
  const { forcedSession, client, request } = context;
  const peerProgress = await client.compareNow(request.sessionId, request.partitions);
  progress.fetched = forcedSession.fetched;
  progress.sent = peerProgress.fetched;
  if (forcedSession.state === 'failed' || peerProgress.state === 'failed') {
    progress.state = 'failed';
    progress.error =
      forcedSession.error === ''
        ? `${progress.peer} could not fetch its missing records from this node`
        : forcedSession.error;
  } else if (forcedSession.state === 'done' && peerProgress.state === 'done') {
    progress.state = 'done';
  }
}
