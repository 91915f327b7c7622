/**
 * Starts the copies of a backup, and lets concurrent backups take turns. A node makes one copy at a time, so its copy acts as a lock.
 *
 * Every backup asks the node with the lowest name first, which decides between backups of the same nodes. A backup that finds any node
 * busy gives up all its copies before it waits, so backups cannot deadlock.
 */

import { setTimeout as sleep } from 'node:timers/promises';

import { checkHealth, type InspectedNode } from '../../program/api-client/health-check.ts';
import {
  callRouteOrUndefined,
  tryCallRoute,
  type RouteInput,
} from '../../program/api-client/typed-request.ts';
import { NodeBusy, toCopyFailure } from './copy-failure.ts';

const pollMs = 500;
/** A new copy replaces the node's report of the last one, so the other backup gets at least this long to read it. */
const handoverMs = 1_000;

/** See `POST /debug/backup`. */
export interface PastCopyRequest {
  readonly as_of_ms: number;
  readonly prefixes: readonly string[];
}

export interface CopyJob {
  readonly node: InspectedNode;
  readonly jobNumber: number;
}

/** The result for each node that was asked. With `mayWait`, no other node is asked if the first is busy. */
export async function startCopies(
  nodes: readonly InspectedNode[],
  {
    isCoordinated,
    mayWait,
    past,
  }: {
    readonly isCoordinated: boolean;
    readonly mayWait: boolean;
    readonly past?: PastCopyRequest | undefined;
  },
): Promise<readonly PromiseSettledResult<CopyJob>[]> {
  const input = { query: isCoordinated ? { moment: 'common' } : {}, body: past && { past } };
  const [first] = nodes.toSorted((left, right) => (left.name < right.name ? -1 : 1));
  if (first === undefined) return [];
  const firstJob = startCopy(first, input);
  const [result] = await Promise.allSettled([firstJob]);
  if (mayWait && result.status === 'rejected' && result.reason instanceof NodeBusy) return [result];
  return await Promise.allSettled(nodes.map((node) => (node === first ? firstJob : startCopy(node, input))));
}

/** Waits until none of the nodes is copying, or until `performance.now()` reaches the deadline. */
export async function waitForTurn(nodes: readonly InspectedNode[], deadlineMs: number): Promise<void> {
  for (const node of nodes) {
    while (performance.now() < deadlineMs && (await isCopying(node))) await sleep(pollMs);
  }
  // The jitter separates backups that have given way to each other.
  await sleep(handoverMs * (1 + Math.random()));
}

async function startCopy(node: InspectedNode, input: RouteInput): Promise<CopyJob> {
  for (let isRepeated = false; ; isRepeated = true) {
    const outcome = await tryCallRoute(node.address, 'POST /debug/backup', input);
    if (outcome.kind === 'ok') return { node, jobNumber: outcome.value.number };
    const mayBeBusy = outcome.kind === 'refused' && outcome.status === 503;
    if (mayBeBusy && (await isCopying(node))) throw new NodeBusy(node);
    if (!mayBeBusy || isRepeated) throw toCopyFailure(node, outcome);
    // The other copy may have ended between the two requests.
    await sleep(handoverMs);
  }
}

/** A copy on a stalled disk does not count, since it may never end. */
async function isCopying({ address }: InspectedNode): Promise<boolean> {
  if ((await callRouteOrUndefined(address, 'GET /debug/backup'))?.state !== 'running') return false;
  const health = await checkHealth(address);
  return health.kind !== 'failed' || health.code !== 'DISK_SLOW';
}
