/**
 * Reads the role of a Redis server, and those of its settings that a cluster from `init` lacks. Whatever the server will not tell is listed
 * as unchecked, and never taken for the default.
 */

import { findShard, isClusterEnabled, type Shard } from '../cluster-shard.ts';
import type { RedisClient } from '../redis-client.ts';
import { RedisError } from '../resp.ts';
import { parseInfoFields } from '../server-state.ts';
import { toList } from './paced-reader.ts';
import { ownReadMarker } from './used-commands.ts';

/** A sample call of each command that `follow` sends to the source, for `ACL DRYRUN`. */
const followCalls = [
  'PSYNC ? -1',
  'REPLCONF',
  'COMMAND',
  'DUMP key',
  'PTTL key',
  'HMGET key field',
  'HPEXPIRETIME key FIELDS 1 field',
  'TIME',
  'SCAN 0',
  'EXISTS key',
  'SELECT 0',
  'INFO',
  'FUNCTION DUMP',
].map((call) => call.split(' '));
/** The further commands that `follow` sends to a Redis Cluster. */
const clusterCalls = [['READONLY'], ['CLUSTER', 'NODES']];

/** The ACL rules of a user who may run `follow`. */
export const followAclRules = `~* ${followCalls.map(([name = '']) => `+${name.toLowerCase()}`).join(' ')}`;
export const clusterAclRules = clusterCalls.map((call) => `+${call.join('|').toLowerCase()}`).join(' ');

export interface Eviction {
  readonly policy: string;
  /** The value of `maxmemory`; undefined if a hosted service hides it. */
  readonly bytes: number | undefined;
}

export interface SourceSettings {
  readonly shard: Shard | undefined;
  /** The address of the server's master, if it is a replica. */
  readonly replicaOf: string | undefined;
  /** Why `follow` could not replicate with the same login. */
  readonly replicationRefusal: string | undefined;
  /** Whether `FLUSHALL` is disabled, with which a rollback without a scope begins. */
  readonly lacksFlushAll: boolean;
  readonly eviction: Eviction | undefined;
  /** The value of `notify-keyspace-events`, if it enables any event. */
  readonly eventFlags: string | undefined;
  /** The open questions, each with the reason. */
  readonly unchecked: ReadonlyMap<string, string>;
}

interface Source {
  readonly client: RedisClient;
  readonly unchecked: Map<string, string>;
}

/** `user` is the name with which the client has logged in. Also returns the modules that the server has without being asked to. */
export async function readSourceSettings(
  client: RedisClient,
  user: string,
): Promise<SourceSettings & { readonly builtInModules: readonly string[] }> {
  const unchecked = new Map<string, string>();
  const source = { client, unchecked };
  const info = await client.call('INFO');
  const fields = parseInfoFields(String(info));
  const readField = (name: string, subject: string): string | undefined => {
    if (!fields.has(name))
      unchecked.set(subject, info instanceof RedisError ? info.message : `INFO has no ${name}`);
    return fields.get(name);
  };
  readField('cluster_enabled', 'whether the server is one shard of a Redis Cluster');
  const role = readField('role', 'whether the server is a replica') ?? 'master';
  const policy = readField('maxmemory_policy', 'eviction') ?? 'noeviction';
  const bytes = fields.has('maxmemory') ? Number(fields.get('maxmemory')) : undefined;
  const flags = (await readSetting(source, 'notify-keyspace-events', 'keyspace events')) ?? '';
  const listsSubject = 'the sizes of elements in compressed lists';
  if (Number(await readSetting(source, 'list-compress-depth', listsSubject)) > 0)
    unchecked.set(
      listsSubject,
      'with list-compress-depth, a list may use less memory than its largest element',
    );
  const isRedis8 = Number.parseInt(fields.get('redis_version') ?? '', 10) >= 8;
  return {
    shard: await findShard(client, String(info)),
    replicaOf:
      role === 'master'
        ? undefined
        : `${fields.get('master_host') ?? '?'}:${fields.get('master_port') ?? '?'}`,
    replicationRefusal: await findReplicationRefusal(source, user, [
      ...followCalls,
      ...(isClusterEnabled(String(info)) ? clusterCalls : []),
    ]),
    lacksFlushAll: await lacksCommand(client, 'flushall'),
    eviction: policy === 'noeviction' || bytes === 0 ? undefined : { policy, bytes },
    eventFlags: /[KE]/.test(flags) && /[^KE]/.test(flags) ? flags : undefined,
    unchecked,
    // Valkey's script engine is a module.
    builtInModules: isRedis8 ? ['vectorset', 'ReJSON', 'search', 'bf', 'timeseries'] : ['lua'],
  };
}

async function readSetting(
  { client, unchecked }: Source,
  name: string,
  subject: string,
): Promise<string | undefined> {
  const reply = await client.call('CONFIG', 'GET', name);
  if (!(reply instanceof RedisError)) await client.callWith(ownReadMarker.split(' '));
  const [, value] = toList(reply);
  if (Buffer.isBuffer(value)) return value.toString();
  unchecked.set(subject, reply instanceof RedisError ? reply.message : `CONFIG GET has no ${name}`);
  return undefined;
}

async function lacksCommand(client: RedisClient, name: string): Promise<boolean> {
  return toList(await client.call('COMMAND', 'INFO', name))[0] === null;
}

/** Never sends `PSYNC`, which would make the server fork. Before Redis 7, it would do so even with invalid arguments. */
async function findReplicationRefusal(
  { client, unchecked }: Source,
  user: string,
  calls: readonly (readonly string[])[],
): Promise<string | undefined> {
  if (await lacksCommand(client, 'psync')) return 'the server has no command PSYNC';
  // Without arguments, this command does nothing.
  const handshake = await client.call('REPLCONF');
  if (handshake instanceof RedisError && /^NOPERM|unknown command/.test(handshake.message))
    return handshake.message;
  for (const call of calls) {
    const verdict = await client.call('ACL', 'DRYRUN', user, ...call);
    if (verdict === 'OK') continue;
    if (!(verdict instanceof RedisError)) return String(verdict);
    // A server whose hash fields cannot expire lacks this command, and `follow` does without it.
    if (call[0] === 'HPEXPIRETIME') continue;
    unchecked.set('whether this user may replicate', verdict.message);
    break;
  }
  return undefined;
}
