/**
 * Compares a Redis server with what all databases of an existing cluster share: pub/sub channels, the setting for keyspace events, key groups
 * and caches. No scope keeps applications apart there. Whatever cannot be read is listed as unchecked, and never taken for empty.
 */

import { cachesSchema, type CachesPage } from '../../../api/console-schemas.ts';
import { clusterSettingsSchema } from '../../../api/response-schemas.ts';
import { formatErrorReply, parseReply } from '../../../program/api-client/reply-fields.ts';
import type { Sides } from '../collisions.ts';
import type { KeyScope } from '../key-scope.ts';
import type { RedisClient } from '../redis-client.ts';
import { RedisError } from '../resp.ts';
import { toList } from './paced-reader.ts';

/** Sentinel and client-side caching use these channels on every server. */
const serverChannelPattern = /^__(?:sentinel|redis)__:/;
const eventChannelPattern = /(?<=^__key(?:space|event)@)\d+(?=__:)/;

/** Each field is absent if it could not be read. */
export interface SharedState {
  readonly eventFlags?: string | undefined;
  readonly groups?: readonly string[] | undefined;
  readonly caches?: CachesPage['caches'] | undefined;
  /** The channels that would have subscribers of both sides. */
  readonly sharedChannels?: readonly string[] | undefined;
  /** The server's subscriptions to the events of a database that gets another number, each with its new name. */
  readonly renamedChannels?: ReadonlyMap<string, string> | undefined;
}

/** The open questions, each with the reason. */
type Unchecked = Map<string, string>;

export async function readSharedState(
  { server, node }: Pick<Sides, 'server' | 'node'>,
  unchecked: Unchecked,
): Promise<SharedState> {
  const [source, cluster] = [await server.get(0), await node.redisClients.get(0)];
  const fetchPage = async (path: string, subject: string): Promise<Uint8Array | undefined> => {
    const { status, body } = await node.client.send({ method: 'GET', path }, { mayNeedLogin: true });
    if (status === 200) return body;
    unchecked.set(subject, formatErrorReply(status, body));
    return undefined;
  };
  const clusterPage = await fetchPage('/cluster', "the cluster's key groups");
  const cachesPage = await fetchPage('/debug/persist', "the cluster's caches");
  const setting = await cluster.call('CONFIG', 'GET', 'notify-keyspace-events');
  if (setting instanceof RedisError) unchecked.set("the cluster's keyspace events", setting.message);
  return {
    eventFlags: toList(setting)[1]?.toString(),
    groups: clusterPage && parseReply(clusterPage, clusterSettingsSchema)?.settings.groups,
    caches: cachesPage && parseReply(cachesPage, cachesSchema)?.caches,
    ...(await compareChannels({ source, cluster }, server.scope, unchecked)),
  };
}

async function compareChannels(
  { source, cluster }: { readonly source: RedisClient; readonly cluster: RedisClient },
  scope: KeyScope,
  unchecked: Unchecked,
): Promise<Pick<SharedState, 'sharedChannels' | 'renamedChannels'>> {
  const onServer = await listChannels(source, "the server's channels", unchecked);
  const inCluster = await listChannels(cluster, "the cluster's channels", unchecked);
  if (onServer === undefined) return {};
  const mayHavePatterns = async (client: RedisClient): Promise<boolean> =>
    (await client.call('PUBSUB', 'NUMPAT')) !== 0;
  if ((await mayHavePatterns(source)) || (onServer.size > 0 && (await mayHavePatterns(cluster))))
    unchecked.set(
      'pattern subscriptions',
      'they may match the channels of another application, but PUBSUB does not list them',
    );
  const names = [...onServer].toSorted().flatMap((name) => {
    const number = eventChannelPattern.exec(name)?.[0];
    if (number === undefined) return serverChannelPattern.test(name) ? [] : [[name, name] as const];
    const database = scope.toClusterDatabase(Number(number));
    return database === undefined
      ? []
      : [[name, name.replace(eventChannelPattern, String(database))] as const];
  });
  return {
    sharedChannels: inCluster && names.map(([, name]) => name).filter((name) => inCluster.has(name)),
    renamedChannels: new Map(names.filter(([before, after]) => before !== after)),
  };
}

async function listChannels(
  client: RedisClient,
  subject: string,
  unchecked: Unchecked,
): Promise<ReadonlySet<string> | undefined> {
  const channels = await client.call('PUBSUB', 'CHANNELS');
  const shardChannels = await client.call('PUBSUB', 'SHARDCHANNELS');
  // Sharded channels came with Redis 7.
  const hasNoShards =
    shardChannels instanceof RedisError && /unknown subcommand/i.test(shardChannels.message);
  const error = [channels, ...(hasNoShards ? [] : [shardChannels])].find(
    (reply) => reply instanceof RedisError,
  );
  if (error === undefined) return new Set([...toList(channels), ...toList(shardChannels)].map(String));
  unchecked.set(subject, error.message);
  return undefined;
}
