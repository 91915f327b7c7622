/**
 * Keeps a slow node from delaying requests that other nodes can serve: scans, listings and transfers of B+tree pages.
 *
 * Their replies may be large, so a late reply says little about its sender. Unlike the reads of read-fan-out.ts, these calls are therefore
 * hedged late, use no hedge budget, and never count against a peer. They only follow the ranks of peer-suspicion.ts.
 *
 * - A scan needs R authoritative replies per partition. It waits 20 ms for further replies, which often save a step.
 * - The list of key prefixes needs all but W − 1 members, and sending pages needs an accept quorum. Both wait 20 ms for the rest.
 * - Records and pages that are 200 ms overdue are fetched from other nodes. That delay grows if all peers are slow, so that overload causes
 *   no hedges.
 *
 * Subscriptions, client tracking and subscriber counts concern every node, so they wait for each with a timeout instead.
 */

import type { NodeId } from '../../core/config.ts';
import type { CancelTimer } from '../../ports/clock.ts';
import type { NodeContext } from './node-context.ts';
import { replicaLimits } from '../base/replica-limits.ts';

export type HedgeContext = Pick<NodeContext, 'clock' | 'suspicion'>;

export interface GatherOptions<Reply> {
  readonly nodeIds: readonly NodeId[];
  /** Resolves to undefined if the node gave no usable reply. Called at most once for each node. */
  readonly ask: (nodeId: NodeId) => Promise<Reply | undefined>;
  /** Whether the request can continue with these replies. */
  readonly isEnough: (replies: ReadonlyMap<NodeId, Reply>) => boolean;
  /** Whether further replies, beyond enough, would save the request no work. */
  readonly isComplete?: (replies: ReadonlyMap<NodeId, Reply>) => boolean;
  /** Nodes that were late in an earlier step of the request, and are treated as suspect. Those that are late now are added. */
  readonly lateNodes?: Set<NodeId>;
}

/**
 * Asks all nodes that are not suspect, and asks the suspects too if the others fail or are overdue. Once the replies are enough, waits
 * `stragglerWaitMs` for the other nodes of normal speed. Resolves to the replies in order of arrival, which are too few only if every node
 * has replied or failed. Rejects if `ask` does.
 */
export function gatherReplies<Reply>(
  context: HedgeContext,
  { nodeIds, ask, isEnough, isComplete, lateNodes }: GatherOptions<Reply>,
): Promise<ReadonlyMap<NodeId, Reply>> {
  const { clock, suspicion } = context;
  const isSuspect = (nodeId: NodeId): boolean =>
    suspicion.rank(nodeId) === 2 || lateNodes?.has(nodeId) === true;
  const isWorthWaitingFor = (nodeId: NodeId): boolean => suspicion.rank(nodeId) === 0 && !isSuspect(nodeId);
  const suspects = nodeIds.filter(isSuspect);
  const replies = new Map<NodeId, Reply>();
  const pending = new Set<NodeId>();
  let state: 'too-few' | 'enough' | 'finished' = 'too-few';
  let cancelTimer: CancelTimer | undefined;
  return new Promise((resolve, reject) => {
    const finish = (): void => {
      state = 'finished';
      cancelTimer?.();
      resolve(replies);
    };
    const leaveStragglers = (): void => {
      for (const nodeId of pending) lateNodes?.add(nodeId);
      finish();
    };
    const advance = (): void => {
      if (pending.size === 0 && suspects.length === 0) return finish();
      if (state === 'too-few' && !isEnough(replies)) {
        if (pending.size === 0) askSuspects();
        return;
      }
      if (![...pending].some(isWorthWaitingFor) || isComplete?.(replies) === true) return finish();
      if (state === 'enough') return;
      state = 'enough';
      cancelTimer?.();
      cancelTimer = clock.startTimer(stragglerWaitMs, leaveStragglers);
    };
    const send = (nodeId: NodeId): void => {
      pending.add(nodeId);
      ask(nodeId)
        .then((reply) => {
          if (state === 'finished') return;
          pending.delete(nodeId);
          if (reply !== undefined) replies.set(nodeId, reply);
          advance();
        })
        .catch(reject);
    };
    const askSuspects = (): void => {
      for (const nodeId of suspects.splice(0)) send(nodeId);
    };
    for (const nodeId of nodeIds) if (!suspects.includes(nodeId)) send(nodeId);
    if (suspects.length > 0) cancelTimer = clock.startTimer(computeOverdueMs(context), askSuspects);
    if (pending.size === 0) advance();
  });
}

/**
 * Starts the attempts in order, each when the one before has failed or is overdue. An attempt fails by resolving to undefined. Resolves to
 * the first result of any attempt, or to undefined if all fail. Rejects if an attempt does.
 */
export function hedge<Result>(
  context: HedgeContext,
  attempts: readonly (() => Promise<Result | undefined>)[],
): Promise<Result | undefined> {
  const unstarted = [...attempts];
  let pendingCount = 0;
  let cancelTimer: CancelTimer | undefined;
  return new Promise((resolve, reject) => {
    const onResult = (result: Result | undefined): void => {
      pendingCount--;
      if (result === undefined) return startNext();
      unstarted.length = 0;
      cancelTimer?.();
      resolve(result);
    };
    const startNext = (): void => {
      cancelTimer?.();
      const attempt = unstarted.shift();
      if (attempt === undefined) return pendingCount === 0 ? resolve(undefined) : undefined;
      pendingCount++;
      if (unstarted.length > 0) cancelTimer = context.clock.startTimer(computeOverdueMs(context), startNext);
      attempt().then(onResult).catch(reject);
    };
    startNext();
  });
}

/** A healthy node is rarely this far behind the others. Its reply is worth a short wait, since it often saves a later step. */
const stragglerWaitMs = replicaLimits.suspectAfterMsMin;
/** A reply of the maximum size arrives within this time on a healthy link, so that a long transfer is not sent twice. */
const overdueMsMin = 200;

/** The delay of a hedge. It grows with the latency of all peers, so that neither overload nor distance causes hedges. */
function computeOverdueMs({ suspicion }: HedgeContext): number {
  return Math.max(overdueMsMin, 2 * suspicion.tailLatencyMs);
}
