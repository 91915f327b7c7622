/**
 * Pub/sub commands, such as `PUBLISH` and `SUBSCRIBE`. Publishers and subscribers may connect to different nodes.
 *
 * Every node serves every sharded channel (`SSUBSCRIBE`), just as it serves every key. Sharded channels have a separate namespace. Channel
 * permissions are checked by the commands in this file.
 */

import type { SubscriptionKind } from '../../../protocol/channel-messages.ts';
import { clientLimits } from '../../client-limits.ts';
import type { Command, CommandHandler } from '../command/command.ts';
import { defineCommand, type Version } from '../command/define-command.ts';
import {
  arrayReply,
  CommandError,
  integerReply,
  nullReply,
  textReply,
  type Reply,
} from '../protocol/reply.ts';
import type { Session } from '../session.ts';
import { replyOfThrown } from '../engine/store-replies.ts';
import { defineSubcommands } from '../command/subcommands.ts';

const none = Buffer.alloc(0);
const pubsubSyntax =
  'CHANNELS [pattern] | NUMSUB [channel ...] | NUMPAT | SHARDCHANNELS [pattern] | SHARDNUMSUB [shardchannel ...]';

/** The argument name for each kind of subscription, as it appears in the command syntax. */
const namedBy = { channels: 'channel', patterns: 'pattern', shards: 'shardchannel' } as const;

export const messageCommands: readonly Command[] = [
  publishing(
    'publish',
    'Publishes a message to the subscribers on all nodes. Returns the number of receivers.',
    {
      since: '2.0.0',
      isSharded: false,
    },
  ),
  subscribing('subscribe', 'channels', 'Subscribes to channels.', '2.0.0'),
  unsubscribing(
    'unsubscribe',
    'channels',
    'Unsubscribes from the given channels, or from all channels.',
    '2.0.0',
  ),
  subscribing('psubscribe', 'patterns', 'Subscribes to all channels that match a pattern.', '2.0.0'),
  unsubscribing('punsubscribe', 'patterns', 'Like UNSUBSCRIBE, for patterns.', '2.0.0'),
  publishing('spublish', 'Like PUBLISH, for sharded channels.', {
    since: '7.0.0',
    isSharded: true,
  }),
  subscribing('ssubscribe', 'shards', 'Like SUBSCRIBE, for sharded channels.', '7.0.0'),
  unsubscribing('sunsubscribe', 'shards', 'Like UNSUBSCRIBE, for sharded channels.', '7.0.0'),
  defineSubcommands(
    `pubsub ${pubsubSyntax}`,
    'pubsub loading stale 2.8.0 needs:user',
    'Lists the active channels and their subscriber counts, across all nodes.',
    {
      channels: listing('channels'),
      shardchannels: listing('shards'),
      numsub: counting('channels'),
      shardnumsub: counting('shards'),
      numpat: async ({ node }) => integerReply((await node.messages.census.take({ of: 'patterns' })).size),
    },
  ),
];

function publishing(
  name: string,
  summary: string,
  { since, isSharded }: { readonly since: Version; readonly isSharded: boolean },
): Command {
  return defineCommand(
    `${name} ${isSharded ? 'shardchannel' : 'channel'} message`,
    `pubsub fast loading stale ${since} needs:user`,
    summary,
    {
      isSentAhead: true,
      anywhere: ({ client, outbox }, [, channel = none, content = none]) => {
        if (client?.mayUseChannel(channel) === false) throw noPermission(client, name);
        try {
          return integerReply(outbox.add({ channel, content, isSharded }));
        } catch (error) {
          return replyOfThrown(error);
        }
      },
    },
  );
}

function subscribing(name: string, kind: SubscriptionKind, summary: string, since: Version): Command {
  return defineCommand(
    `${name} ${namedBy[kind]} [${namedBy[kind]} ...]`,
    `pubsub loading stale ${since} noscript needs:user`,
    summary,
    {
      isSubscribing: true,
      run: (session, words) => {
        const { subscriptions } = session;
        if (!words.slice(1).every((channel) => subscriptions.isAllowed(kind, channel))) {
          throw noPermission(session, name);
        }
        if (subscriptions.total + words.length - 1 > clientLimits.subscriptionsMax) {
          throw new CommandError(
            `ERR a connection can have at most ${clientLimits.subscriptionsMax} subscriptions; use a pattern instead`,
          );
        }
        // Clients expect one reply per channel.
        const replies = words.slice(1).map((channel) => {
          try {
            subscriptions.add(kind, channel);
          } catch (error) {
            return replyOfThrown(error);
          }
          return confirmation(name, channel, countBeside(subscriptions, kind));
        });
        const confirmed = { kind: 'several', replies } as const;
        return session.node.messages.whenSubscribed()?.then(() => confirmed) ?? confirmed;
      },
    },
  );
}

function unsubscribing(name: string, kind: SubscriptionKind, summary: string, since: Version): Command {
  return defineCommand(
    `${name} [${namedBy[kind]} [${namedBy[kind]} ...]]`,
    `pubsub loading stale ${since} noscript needs:user`,
    summary,
    {
      isSubscribing: true,
      run: ({ subscriptions }, words) => {
        const channels = words.length > 1 ? words.slice(1) : subscriptions.namesOf(kind);
        const replies = channels.map((channel) => {
          subscriptions.remove(kind, channel);
          return confirmation(name, channel, countBeside(subscriptions, kind));
        });
        const ofNone = confirmation(name, undefined, countBeside(subscriptions, kind));
        return { kind: 'several', replies: replies.length === 0 ? [ofNone] : replies };
      },
    },
  );
}

function noPermission(session: Session, name: string): CommandError {
  const { access } = session.server;
  const reason = `${name.toUpperCase()} without permission`;
  access.refused({ user: session.user?.name, address: session.host, reason });
  return new CommandError('NOPERM No permissions to access a channel');
}

/**
 * The subscription count that a confirmation reports. As in Redis, channels and patterns are counted together, and sharded channels
 * separately.
 */
function countBeside(subscriptions: Session['subscriptions'], kind: SubscriptionKind): number {
  if (kind === 'shards') return subscriptions.count('shards');
  return subscriptions.count('channels') + subscriptions.count('patterns');
}

function confirmation(name: string, channel: Buffer | undefined, count: number): Reply {
  const about: Reply = channel === undefined ? nullReply : { kind: 'bulk', value: channel };
  return { kind: 'push', items: [textReply(name), about, integerReply(count)] };
}

function listing(of: 'channels' | 'shards'): CommandHandler {
  return async (session, words) => {
    const channels = await session.node.messages.census.take({ of, matching: words[2]?.toString('latin1') });
    const names = [...channels.keys()].map((name) => Buffer.from(name, 'latin1'));
    return arrayReply(
      names.filter((name) => session.mayUseChannel(name)).map((value) => ({ kind: 'bulk', value })),
    );
  };
}

function counting(of: 'channels' | 'shards'): CommandHandler {
  return async (session, [, , ...channels]) => {
    if (!channels.every((channel) => session.mayUseChannel(channel))) throw noPermission(session, 'pubsub');
    const names = channels.map((name) => name.toString('latin1'));
    const isShare = await session.server.clusterClients.isAskingAll(session, JSON.stringify([of, names]));
    const at = isShare ? ownNodes(session) : undefined;
    const counts =
      names.length === 0 ? new Map() : await session.node.messages.census.take({ of, names, at });
    const countOf = (value: Buffer): Reply => integerReply(Number(counts.get(value.toString('latin1')) ?? 0));
    return arrayReply(channels.flatMap((value) => [{ kind: 'bulk', value }, countOf(value)]));
  };
}

/** The ids of all workers of the node to which the client has connected. */
function ownNodes({ server, node }: Session): readonly string[] {
  return server.members.find(({ ids }) => ids.includes(node.id))?.ids ?? [node.id];
}
