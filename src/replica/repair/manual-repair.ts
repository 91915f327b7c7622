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
import type { RepairedPeer, RepairReport } from './anti-entropy-status.ts';
import type { NodeContext } from '../node-context.ts';
import { sharedPartitions } from '../../core/ring/owned-partitions.ts';
import type { OwnerExchange } from './owner-exchange.ts';

/** How often a repair polls each peer for its progress. */
const pollMs = 50;

export interface RepairOptions {
  readonly nodeContext: NodeContext;
  readonly antiEntropy: AntiEntropy;
  /** The partitions to compare; undefined for all partitions that this node owns. */
  readonly partitions: readonly number[] | undefined;
  /** Called repeatedly with the progress. */
  readonly onProgress: (report: RepairReport) => void;
  /** Stops the wait for the result. Anti-entropy sessions that have already started keep running. */
  readonly signal: AbortSignal;
}

/** Resolves when every peer is done, has failed, or is unreachable. Never rejects. */
export async function repair(options: RepairOptions): Promise<RepairReport> {
  const { nodeContext, partitions } = options;
  const { placement, config, random, isUp } = nodeContext;
  const session = 1 + random.below(0xffff_fffe);
  const shared = [...sharedPartitions(placement, config.id)].flatMap(([peer, both]) => {
    const wanted = both.filter((partition) => partitions?.includes(partition) ?? true);
    return wanted.length === 0 ? [] : [{ peer, wanted }];
  });
  const peers = shared.map(({ peer, wanted }): RepairedPeer => ({
    peer,
    partitions: wanted.length,
    state: isUp(peer) ? 'running' : 'unreachable',
    fetched: 0,
    sent: 0,
    error: '',
  }));
  const report: RepairReport = { peers };
  await Promise.all(
    peers.map(async (row, index) => {
      if (row.state === 'unreachable') return;
      const onProgress = (): void => options.onProgress(report);
      await repairWith({ ...options, onProgress }, row, {
        session,
        partitions: shared[index]?.wanted ?? [],
      });
      onProgress();
    }),
  );
  return report;
}

async function repairWith(
  options: Omit<RepairOptions, 'onProgress'> & { readonly onProgress: () => void },
  row: RepairedPeer,
  request: { readonly session: number; readonly partitions: readonly number[] },
): Promise<void> {
  const { antiEntropy, nodeContext, signal } = options;
  const forced = antiEntropy.force(row.peer, request);
  if (forced === undefined) return;
  const exchange = antiEntropy.exchangeWith(row.peer, signal);
  try {
    do {
      await poll(row, { forced, exchange, request });
      options.onProgress();
      if (row.state === 'running') await sleep(nodeContext.clock, pollMs, signal);
    } while (row.state === 'running' && !signal.aborted);
  } catch (error) {
    row.state = 'failed';
    row.error = errorMessageOf(error);
  }
}

async function poll(
  row: RepairedPeer,
  manual: {
    readonly forced: ForcedSession;
    readonly exchange: OwnerExchange;
    readonly request: { readonly session: number; readonly partitions: readonly number[] };
  },
): Promise<void> {
  const { forced, exchange, request } = manual;
  const theirs = await exchange.compareNow(request.session, request.partitions);
  row.fetched = forced.fetched;
  row.sent = theirs.fetched;
  if (forced.state === 'failed' || theirs.state === 'failed') {
    row.state = 'failed';
    row.error =
      forced.error === '' ? `${row.peer} could not fetch its missing records from this node` : forced.error;
  } else if (forced.state === 'done' && theirs.state === 'done') {
    row.state = 'done';
  }
}
