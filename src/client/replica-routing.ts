/**
 * Token-aware routing: sends a request to the replicas of its key. An atomic update takes one round trip if a replica coordinates it, and
 * two otherwise. Also, updates of a hot key are fast only if all clients send them to the same node.
 *
 * The ring is fetched in the background, so no call waits for it. Routing is enabled only if the configured address is that of a cluster
 * member. Any other address is assumed to be a proxy, which the client must not bypass. The client routes to a member only after the member
 * has confirmed its address and cluster id and that it is ready, and stops doing so when a request to that member fails.
 */

import { parseRing, findReplicas, type Ring } from './ring.ts';

export interface RoutedNode {
  /** The base URL, without a trailing slash. */
  readonly baseUrl: string;
  readonly headers: Readonly<Record<string, string>>;
}

export interface ReplicaRoutingOptions {
  readonly now: () => number;
  /** The configured node that the client currently uses. */
  readonly currentNode: () => RoutedNode;
  /** Fetches `GET /ring` from a node. Resolves to the body, or to undefined if the request fails. Never rejects. */
  readonly fetchRing: (node: RoutedNode) => Promise<Uint8Array | undefined>;
  /** Whether a node can serve requests. A node that is cut off from its peers can't, although it returns the ring. Never rejects. */
  readonly isReady: (node: RoutedNode) => Promise<boolean>;
}

/** The ring is fetched only after this many calls, because a program that makes only a few calls gains nothing from routing. */
const callsBeforeRouting = 2;
/** How often an active client refreshes the ring and retries unreachable members. */
const refreshMs = 30_000;
/** The delay of the first refresh after a failure. It is short because the node may only have restarted. */
const retryMsMin = 1_000;

export class ReplicaRouting {
  readonly #options: ReplicaRoutingOptions;
  #ring: Ring | undefined;
  /** The members that have replied, by address. */
  readonly #reachableNodes = new Map<string, RoutedNode>();
  #callCount = 0;
  #refreshAtMs = -Infinity;
  #refreshDelayMs = refreshMs;

  constructor(options: ReplicaRoutingOptions) {
    this.#options = options;
  }

  /** The reachable replicas of a key, in preference order. Empty until the ring is known. */
  getReplicas(key: string | Uint8Array): readonly RoutedNode[] {
    const nowMs = this.#options.now();
    if (++this.#callCount > callsBeforeRouting && nowMs >= this.#refreshAtMs) {
      this.#refreshDelayMs = Math.min(2 * this.#refreshDelayMs, refreshMs);
      this.#refreshAtMs = nowMs + this.#refreshDelayMs;
      void this.#refresh();
    }
    if (this.#ring === undefined) return [];
    const bytes = typeof key === 'string' ? new TextEncoder().encode(key) : key;
    return findReplicas(this.#ring, bytes).flatMap((address) => this.#reachableNodes.get(address) ?? []);
  }

  get hasSeveralNodes(): boolean {
    return this.#reachableNodes.size > 1;
  }

  /** Stops routing to a node until a later refresh finds it ready. */
  markUnreachable({ baseUrl }: RoutedNode): void {
    for (const [address, node] of this.#reachableNodes) {
      if (node.baseUrl !== baseUrl) continue;
      this.#reachableNodes.delete(address);
      this.#refreshDelayMs = retryMsMin;
      this.#refreshAtMs = Math.min(this.#refreshAtMs, this.#options.now() + retryMsMin);
    }
  }

  async #refresh(): Promise<void> {
    const configuredNode = this.#options.currentNode();
    // If the configured node is down, fetch the ring from any reachable member.
    const [member] = this.#reachableNodes.values();
    const configuredRing = await this.#fetchRing(configuredNode);
    const source = configuredRing === undefined && member !== undefined ? member : configuredNode;
    const ring = source === configuredNode ? configuredRing : await this.#fetchRing(source);
    if (ring === undefined) return;
    if (ring.cluster_id !== this.#ring?.cluster_id) this.#reachableNodes.clear();
    this.#ring = ring.addresses.some((address) => isDirectAddress(source, address)) ? ring : undefined;
    for (const address of this.#reachableNodes.keys()) {
      if (this.#ring?.addresses.includes(address) !== true) this.#reachableNodes.delete(address);
    }
    const unprobedAddresses =
      this.#ring?.addresses.filter((address) => !this.#reachableNodes.has(address)) ?? [];
    await Promise.all(unprobedAddresses.map((address) => this.#probeMember(address, source, ring)));
  }

  async #probeMember(address: string, source: RoutedNode, ring: Ring): Promise<void> {
    const baseUrl = `${new URL(source.baseUrl).protocol}//${address}`;
    const node = isDirectAddress(source, address) ? source : { baseUrl, headers: source.headers };
    const memberRing = node === source ? ring : await this.#fetchRing(node);
    const isMember =
      memberRing?.cluster_id === ring.cluster_id && memberRing.addresses[memberRing.self] === address;
    const canServe = isMember && (await this.#options.isReady(node));
    if (canServe && this.#ring?.cluster_id === ring.cluster_id) this.#reachableNodes.set(address, node);
  }

  async #fetchRing(node: RoutedNode): Promise<Ring | undefined> {
    const body = await this.#options.fetchRing(node);
    return body && parseRing(body);
  }
}

/** Whether a node's URL points directly at a member's `address`. `localhost`, `127.0.0.1` and `[::1]` are treated as equal. */
function isDirectAddress({ baseUrl }: RoutedNode, address: string): boolean {
  const configuredUrl = new URL(baseUrl);
  const text = `${configuredUrl.protocol}//${address}`;
  const memberUrl = URL.canParse(text) ? new URL(text) : undefined;
  const normalizeHost = ({ hostname }: URL): string =>
    hostname.replace(/^(?:127\.0\.0\.1|\[::1\])$/, 'localhost');
  return (
    configuredUrl.pathname === '/' &&
    configuredUrl.port === memberUrl?.port &&
    normalizeHost(configuredUrl) === normalizeHost(memberUrl)
  );
}
