/**
 * Makes this node act as a Redis Sentinel. The cluster picks one healthy node to present as the master (the "named node", see
 * `replica/naming`). This class tells clients which node that is, and announces a failover when another node is picked.
 *
 * Events go only to this node's subscribers. Each subscriber is given node addresses that it can reach. Many clients do not subscribe, and
 * look up the master again only after a disconnect. A node that can't serve requests therefore closes its client connections, as Sentinel
 * does with a former master.
 */

import { matchesGlob } from '../../../core/glob.ts';
import type { SubscriptionKind } from '../../../protocol/channel-messages.ts';
import type { NamingApi } from '../../../replica/naming/node-naming.ts';
import type { ClusterMember } from '../cluster/cluster-slots.ts';
import { reachable, type ClientRoute } from '../cluster/member-address.ts';
import { textReply, type Reply } from '../reply.ts';
import { isSentinelChannel } from './sentinel-channels.ts';

interface Client extends ClientRoute {
  readonly subscriptions: { readonly total: number; namesOf(kind: SubscriptionKind): readonly Buffer[] };
  push(reply: Reply): void;
  hangUp(reason: string): void;
}

interface Server {
  readonly node: { readonly naming: NamingApi };
  readonly members: readonly ClusterMember[];
  readonly sessions: ReadonlySet<Client>;
}

/**
 * The maximum number of master names remembered for failover events. A limit is needed because unauthenticated clients can send any name.
 */
const askedNamesMax = 32;
/**
 * Matches the master names that are safe to include in events. A client could use a name with spaces to forge the addresses in an event.
 */
const safeName = /^[!-~]{1,128}$/;

export class Sentinel {
  readonly #server: Server;
  /** The master names that clients have queried, oldest first. */
  readonly #askedNames = new Set<string>();
  readonly #askers = new WeakSet<Client>();
  /** The node that was last presented as the master, and whether it still is. */
  #last: { readonly member: ClusterMember; readonly isNamed: boolean } | undefined;

  constructor(server: Server) {
    this.#server = server;
    server.node.naming.follow({
      onNamed: (id) => this.#onNamed(id),
      onUnfit: () => this.#disconnectClients(),
    });
  }

  /** The names that `SENTINEL MASTERS` lists. */
  get listedNames(): readonly string[] {
    return [...new Set(['mymaster', this.#server.node.naming.clusterName])];
  }

  /** Returns the node that is presented as the master, or undefined if there is none. Every master name maps to the same node. */
  ask(client: Client, name?: string): ClusterMember | undefined {
    this.#askers.add(client);
    if (name !== undefined && safeName.test(name)) {
      this.#askedNames.delete(name);
      this.#askedNames.add(name);
      const [oldest = ''] = this.#askedNames;
      if (this.#askedNames.size > askedNamesMax) this.#askedNames.delete(oldest);
    }
    return this.#memberOf(this.#server.node.naming.ask());
  }

  #memberOf(id: string | undefined): ClusterMember | undefined {
    return id === undefined ? undefined : this.#server.members.find(({ ids }) => ids.includes(id));
  }

  #onNamed(id: string | undefined): void {
    const [last, next] = [this.#last, this.#memberOf(id)];
    const member = next ?? last?.member;
    this.#last = member && { member, isNamed: next !== undefined };
    if (last === undefined) return;
    const names = new Set([...this.listedNames, ...this.#askedNames]);
    for (const client of this.#server.sessions) {
      if (client.subscriptions.total === 0) continue;
      const from = addressOf(last.member, client);
      const to = next && addressOf(next, client);
      for (const name of names) {
        // `+sdown` and `-sdown` are sent for node-redis, which does not listen to `+switch-master`.
        if (last.isNamed) send(client, '+sdown', `master ${name} ${from}`);
        else send(client, '-sdown', `master ${name} ${to}`);
        if (to !== undefined && to !== from) send(client, '+switch-master', `${name} ${from} ${to}`);
      }
    }
  }

  /** Closes all client connections, except those that use this node as a sentinel. */
  #disconnectClients(): void {
    for (const client of this.#server.sessions) {
      const listens = (['channels', 'patterns'] as const).some((kind) =>
        client.subscriptions.namesOf(kind).some((name) => isSentinelChannel(kind, name)),
      );
      if (!listens && !this.#askers.has(client)) client.hangUp('failover');
    }
  }
}

function addressOf(member: ClusterMember, client: Client): string {
  const { host, port } = reachable(member, client);
  return `${host} ${port}`;
}

function send(client: Client, channel: string, text: string): void {
  const name = Buffer.from(channel);
  const event = [textReply(channel), textReply(text)];
  if (client.subscriptions.namesOf('channels').some((each) => each.equals(name))) {
    client.push({ kind: 'push', items: [textReply('message'), ...event] });
  }
  for (const value of client.subscriptions.namesOf('patterns')) {
    if (!matchesGlob(value, name)) continue;
    client.push({ kind: 'push', items: [textReply('pmessage'), { kind: 'bulk', value }, ...event] });
  }
}
