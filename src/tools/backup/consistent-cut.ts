/**
 * Gives the backups of several nodes a consistent cut: a common moment at which no multi-key transaction commits
 * (frontends/http/admin/consistent-cut.ts).
 *
 * The steps are `meet` (wait until all nodes are ready), `hold` (pause commits), `mark` (fix the point at which each copy ends) and
 * `release`. So transactions wait for two round trips on connections that are already open. A node releases the hold automatically
 * after a timeout, which is derived from the round-trip time and doubles after each failed attempt.
 */

import { setTimeout as sleep } from 'node:timers/promises';

import { clientLimits } from '../../frontends/client-limits.ts';
import type { MomentRequest } from '../../frontends/http/admin/consistent-cut.ts';
import { toldBy, tryToAsk } from '../../program/api-client/typed-request.ts';
import type { InspectedNode } from '../../program/api-client/health-check.ts';
import { keepAliveAgent } from '../../program/api-client/node-client.ts';
import { CommandFailure } from '../../program/command-failure.ts';

const pollMs = 50;
const triesMax = 8;

export class CommonMoment implements Disposable {
  readonly #nodes: readonly (InspectedNode & { readonly agent: ReturnType<typeof keepAliveAgent> })[];

  /** `nodes` have begun a copy for this command. Other nodes may be making a copy for another command, and are never contacted. */
  constructor(nodes: readonly InspectedNode[]) {
    this.#nodes = nodes.map((node) => ({ ...node, agent: keepAliveAgent(node.address) }));
  }

  /**
   * Fixes a common end point for all copies. Returns false if `isOver` reports that a copy has already finished. Throws
   * `CommandFailure` if a node is silent, or every attempt times out.
   */
  async mark(isOver: () => boolean): Promise<boolean> {
    for (let isMet = false; !isMet;) {
      const replies = await this.#send('meet');
      // compat(0.1.0): a node without this route is in a cluster without multi-key transactions.
      if (replies.some(({ said }) => said.kind === 'refused' && said.status === 404)) return true;
      isMet = replies.map(({ node, said }) => toldBy(node, said).is).every(Boolean);
      if (!isMet && isOver()) return false;
      if (!isMet) await sleep(pollMs);
    }
    // The first requests may have opened connections.
    const startMs = performance.now();
    await this.#ask('meet');
    let holdMs = clientLimits.ledgersHeldMsDefault + 3 * Math.ceil(performance.now() - startMs);
    for (let tries = 0; tries < triesMax; tries++, holdMs *= 2) {
      const areMarked = (await this.#ask('hold', holdMs)) && (await this.#ask('mark'));
      if ((await this.#ask('release')) && areMarked) return true;
      if (isOver()) return false;
      // Let the paused transactions commit before the next attempt.
      await sleep(clientLimits.ledgersHeldMsDefault);
    }
    throw new CommandFailure(
      'The nodes were too busy to finish their copies at the same moment, so the backup could have half of a transaction.',
    );
  }

  /** Lets the nodes finish their copies, at the end point that `mark` last set, if any. */
  async finish(): Promise<void> {
    await Promise.all([this.#send('release'), this.#send('finish')]);
  }

  [Symbol.dispose](): void {
    for (const { agent } of this.#nodes) agent.destroy();
  }

  /** Throws for a silent node: its request could still arrive, and move its mark after the release. */
  async #ask(to: MomentRequest, holdMs?: number): Promise<boolean> {
    const replies = await this.#send(to, holdMs);
    return replies.map(({ node, said }) => toldBy(node, said).is).every(Boolean);
  }

  #send(to: MomentRequest, holdMs?: number) {
    const query = holdMs === undefined ? {} : { hold_ms: String(holdMs) };
    return Promise.all(
      this.#nodes.map(async (node) => ({
        node,
        said: await tryToAsk(node.address, 'POST /debug/backup/moment', {
          body: { to },
          query,
          agent: node.agent,
        }),
      })),
    );
  }
}
