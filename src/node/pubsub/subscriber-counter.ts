/** Counts pub/sub subscribers across the cluster, by querying each node and adding up the replies. */

import type { NodeId } from '../../core/config.ts';
import { matchesGlob } from '../../core/keys/glob.ts';
import { keyBytes, keyToString } from '../../core/record/key-bytes.ts';
import type {
  ChannelMessage,
  SubscriptionsReply,
  SubscriptionsRequest,
} from '../../protocol/pubsub-messages.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { RemoteCalls } from '../peers/rpc/remote-calls.ts';
import type { Subscriptions } from './subscriptions.ts';

/** A query for subscriber counts. Channel names and patterns are Latin-1 strings, with one character per byte. */
export interface SubscriberQuery extends Pick<SubscriptionsRequest, 'of' | 'names' | 'matching'> {
  /** The nodes to query; all nodes by default. */
  readonly at?: readonly string[] | undefined;
}

export class SubscriberCounter {
  readonly #id: NodeId;
  readonly #rpc: Pick<RemoteCalls, 'callOne'>;
  readonly #peers: () => readonly { readonly id: NodeId }[];
  readonly #subscriptions: Subscriptions;

  constructor(options: {
    readonly id: NodeId;
    readonly rpc: Pick<RemoteCalls, 'callOne'>;
    readonly peers: () => readonly { readonly id: NodeId }[];
    readonly subscriptions: Subscriptions;
  }) {
    this.#id = options.id;
    this.#rpc = options.rpc;
    this.#peers = options.peers;
    this.#subscriptions = options.subscriptions;
  }

  /** Returns the number of subscribers for each name in the query, or for all names if the query lists none. */
  async count({ at: nodeIds, ...query }: SubscriberQuery): Promise<ReadonlyMap<string, number>> {
    const timeoutMs = replicaLimits.publishTimeoutMs;
    const request = { kind: 'subscriptions', timeoutMs, ...query } as const;
    const isQueried = (id: string): boolean => nodeIds === undefined || nodeIds.includes(id);
    const peerReplies = await Promise.all(
      this.#peers().map(async ({ id }) => {
        const reply = isQueried(id) ? await this.#rpc.callOne(id, request, timeoutMs) : undefined;
        return reply?.kind === 'subscriptions' ? [reply] : [];
      }),
    );
    return sumCounts([...(isQueried(this.#id) ? [this.countLocal(request)] : []), ...peerReplies.flat()]);
  }

  /** The number of subscriptions on the peers `at` that a message would reach. */
  async countRemoteReceivers(
    { channel, isSharded }: Pick<ChannelMessage, 'channel' | 'isSharded'>,
    at: readonly NodeId[],
  ): Promise<number> {
    const name = keyToString(keyBytes(channel));
    const [counts, patterns] = await Promise.all([
      this.count({ of: isSharded ? 'shards' : 'channels', names: [name], at }),
      isSharded ? [] : this.count({ of: 'patterns', at }),
    ]);
    const matches = [...patterns].filter(([pattern]) => matchesGlob(latin1ToBytes(pattern), channel));
    return matches.reduce((sum, [, count]) => sum + count, counts.get(name) ?? 0);
  }

  /** Returns the subscriber counts on this node alone. */
  countLocal({
    kind,
    of: subscriptionKind,
    names,
    matching: glob,
  }: SubscriptionsRequest): SubscriptionsReply {
    const counts = this.#subscriptions.counts(subscriptionKind, names);
    const pattern = glob === undefined ? undefined : latin1ToBytes(glob);
    return {
      kind,
      counts:
        pattern === undefined ? counts : counts.filter(([name]) => matchesGlob(pattern, latin1ToBytes(name))),
    };
  }
}

function sumCounts(replies: readonly Pick<SubscriptionsReply, 'counts'>[]): Map<string, number> {
  const sums = new Map<string, number>();
  for (const [name, count] of replies.flatMap(({ counts }) => counts)) {
    sums.set(name, (sums.get(name) ?? 0) + count);
  }
  return sums;
}

function latin1ToBytes(text: string): Uint8Array {
  return Uint8Array.from(text, (character) => character.charCodeAt(0));
}
