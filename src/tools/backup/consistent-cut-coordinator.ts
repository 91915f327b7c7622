/**
 * Coordinates a consistent cut across the backups of several nodes: all copies end while writes are paused on all nodes.
 * The server side is in http/admin/consistent-cut.ts.
 *
 * The steps are `meet` (wait until all nodes are ready), `hold` (pause writes), `markCut` (set the point at which each copy ends) and
 * `release` (resume writes). Writes therefore wait for only two round trips, on connections that are already open. If no `release`
 * arrives, a node resumes writes after a timeout. The timeout is derived from the round-trip time, and doubles after each failed attempt.
 */

import { setTimeout as sleep } from 'node:timers/promises';

import { clientLimits } from '../../serving/client-limits.ts';
import type { CutRequest } from '../../http/admin/consistent-cut.ts';
import { tryCallRoute, type RouteOutcome } from '../../program/api-client/typed-request.ts';
import type { InspectedNode } from '../../program/api-client/health-check.ts';
import { createKeepAliveAgent } from '../../program/api-client/node-client.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { combineFailures, toCopyFailure } from './copy-failure.ts';

const pollMs = 50;
const attemptsMax = 8;

type ConnectedNode = InspectedNode & { readonly agent: ReturnType<typeof createKeepAliveAgent> };

interface StepReply {
  readonly node: InspectedNode;
  readonly result: RouteOutcome<{ readonly is: boolean }>;
}

export class ConsistentCutCoordinator implements Disposable {
  readonly #nodes: readonly ConnectedNode[];
  readonly #silentNames = new Set<string>();

  /**
   * Each of `nodes` must have started a copy for this backup. Other nodes are never contacted, since they may be copying for another
   * backup.
   */
  constructor(nodes: readonly InspectedNode[]) {
    this.#nodes = nodes.map((node) => ({ ...node, agent: createKeepAliveAgent(node.address) }));
  }

  /**
   * Sets a common end point for all copies. Returns false if `isAnyCopyFinished` reports that a copy has already finished. Throws `CommandFailure` if
   * a node does not respond, or if every attempt times out.
   */
  async markCut(isAnyCopyFinished: () => boolean): Promise<boolean> {
    for (let areAllReady = false; !areAllReady;) {
      const replies = await this.#broadcast('meet');
      areAllReady = areAllConfirmed(replies);
      if (!areAllReady && isAnyCopyFinished()) return false;
      if (!areAllReady) await sleep(pollMs);
    }
    // Measure the round-trip time with a separate request, because the first requests may have included connection setup.
    const startMs = performance.now();
    await this.#runStep('meet');
    let holdMs = clientLimits.writePauseMsDefault + 3 * Math.ceil(performance.now() - startMs);
    for (let attempt = 0; attempt < attemptsMax; attempt++, holdMs *= 2) {
      const isCutMarked = (await this.#runStep('hold', holdMs)) && (await this.#runStep('mark'));
      if ((await this.#runStep('release')) && isCutMarked) return true;
      if (isAnyCopyFinished()) return false;
      // Let the paused writes finish before the next attempt.
      await sleep(clientLimits.writePauseMsDefault);
    }
    throw new CommandFailure(
      'The nodes were too busy to finish their copies at the same moment, so the backup could be inconsistent.',
    );
  }

  /** Lets the nodes finish their copies. If `markCut` has set an end point, the copies end there. Does not wait for a silent node again. */
  async finish(): Promise<void> {
    await Promise.all(
      this.#nodes.map(async (node) => {
        const replies = Promise.allSettled([this.#send(node, 'release'), this.#send(node, 'finish')]);
        if (!this.isSilent(node)) await replies;
      }),
    );
  }

  /** Whether the node has left a step unanswered. */
  isSilent({ name }: InspectedNode): boolean {
    return this.#silentNames.has(name);
  }

  [Symbol.dispose](): void {
    for (const { agent } of this.#nodes) agent.destroy();
  }

  /**
   * Sends a step to all nodes, and returns whether all confirmed it. Throws if a node does not respond, because the unanswered request
   * could still arrive after `release` and change the end point of that node's copy.
   */
  async #runStep(step: CutRequest, holdMs?: number): Promise<boolean> {
    return areAllConfirmed(await this.#broadcast(step, holdMs));
  }

  #broadcast(step: CutRequest, holdMs?: number): Promise<readonly StepReply[]> {
    return Promise.all(this.#nodes.map((node) => this.#send(node, step, holdMs)));
  }

  async #send(node: ConnectedNode, step: CutRequest, holdMs?: number): Promise<StepReply> {
    const result = await tryCallRoute(node.address, 'POST /debug/backup/moment', {
      body: { to: step },
      query: holdMs === undefined ? {} : { hold_ms: String(holdMs) },
      agent: node.agent,
    });
    if (result.kind === 'unanswered') this.#silentNames.add(node.name);
    return { node, result };
  }
}

/** Throws a `CopyFailure` that names every node that returned an error or did not reply. */
function areAllConfirmed(replies: readonly StepReply[]): boolean {
  const failures = replies.flatMap(({ node, result }) =>
    result.kind === 'ok' ? [] : toCopyFailure(node, result),
  );
  if (failures.length > 0) throw combineFailures(failures);
  return replies.every(({ result }) => result.kind === 'ok' && result.value.is);
}
