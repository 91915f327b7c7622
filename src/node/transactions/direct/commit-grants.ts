/**
 * Lets only one node at a time commit directly (rule D1 in docs/internals/consensus.md). Two coordinators in doubt about the same key would
 * each need the other's promise while the third node is down.
 *
 * A node needs the grants of both peers. It grants only while it has no pending commit, and thereby gives up the grants that it holds or has
 * asked for (Carvalho and Roucairol 1983). No timeout is involved, and nothing but the direct commit needs a grant. Grants end when their
 * peer restarts, and when the placement changes.
 *
 * If several nodes run transactions, the master has priority, since most clients use it, and then the lowest id.
 */

import type { NodeId } from '../../../core/config.ts';
import type { NodeContext } from '../../quorum/node-context.ts';
import type { PeerHealth } from '../../peers/liveness/peer-health.ts';
import { replicaLimits } from '../../base/replica-limits.ts';

export interface CommitGrantsOptions {
  readonly nodeContext: Pick<NodeContext, 'clock' | 'rpc' | 'observer'> & {
    readonly config: Pick<NodeContext['config'], 'id' | 'members' | 'timing'>;
  };
  readonly health: Pick<PeerHealth, 'incarnationOf'>;
  readonly getMaster: () => NodeId | undefined;
}

/** The grants of one placement epoch. */
export class CommitGrants {
  readonly peers: readonly NodeId[];
  readonly #options: CommitGrantsOptions;
  /** The incarnation of each peer that has granted. Replacing the map also discards the replies in flight. */
  #grants = new Map<NodeId, number | undefined>();
  #wantedAtMs = -Infinity;
  #askedAtMs = -Infinity;

  constructor(options: CommitGrantsOptions) {
    const { members, id } = options.nodeContext.config;
    this.#options = options;
    this.peers = members.map((member) => member.id).filter((member) => member !== id);
  }

  get areHeld(): boolean {
    return this.#grants.size > 0 && this.peers.every((peer) => this.#hasGrantOf(peer));
  }

  /** Called for each transaction that needs nothing but the grants. Asks for the missing ones in the background. */
  want(): void {
    const { clock, rpc, config } = this.#options.nodeContext;
    this.#wantedAtMs = clock.monotonicNow();
    if (this.#wantedAtMs - this.#askedAtMs < replicaLimits.grantRetryMs || this.areHeld) return;
    this.#askedAtMs = this.#wantedAtMs;
    const [grants, timeoutMs] = [this.#grants, config.timing.requestTimeoutMs];
    const peers = this.peers.filter((peer) => !this.#hasGrantOf(peer));
    rpc.call(peers, { kind: 'ask-grant', timeoutMs }, timeoutMs, (peer, reply) => {
      if (reply.kind === 'grant' && reply.isGranted)
        grants.set(peer, this.#options.health.incarnationOf(peer));
    });
  }

  /** Gives up this node's grants for a peer, unless this node needs them and has priority. Returns whether it has. */
  yieldTo(peer: NodeId): boolean {
    const { clock, config, observer } = this.#options.nodeContext;
    const master = this.#options.getMaster();
    const hasPriority = master === config.id || (master !== peer && config.id < peer);
    if (hasPriority && clock.monotonicNow() - this.#wantedAtMs < replicaLimits.grantIdleMs) return false;
    if (this.areHeld) observer.count('direct.grants-yielded');
    this.#grants = new Map();
    return true;
  }

  #hasGrantOf(peer: NodeId): boolean {
    const incarnation = this.#grants.get(peer);
    return incarnation !== undefined && incarnation === this.#options.health.incarnationOf(peer);
  }
}
