/** The state of a Redis server, parsed from its reply to `INFO`. */

export interface ServerState {
  /** The `run_id`, which changes whenever the server restarts. */
  readonly runId: string;
  /** The replication id (`master_replid`), to which the offset belongs. */
  readonly replicationId: string;
  /** The replication offset (`master_repl_offset`). */
  readonly offset: number;
  /** If the server is a replica, the address that it uses for its master. */
  readonly replicaOf: string | undefined;
  /** Whether the server is a replica whose link to its master is down. */
  readonly hasLostMaster: boolean;
  /** The number of keys in each non-empty database. */
  readonly keyCounts: ReadonlyMap<number, number>;
  /**
   * The offset that the server has reached under its current replication id and under its previous one. The previous id is inherited from a
   * former master or, since Redis 7, from the snapshot loaded at startup.
   */
  readonly offsetsByReplicationId: ReadonlyMap<string, number>;
  /**
   * Whether the server is Redis 7 or later without AOF, so that a restart restores only the snapshot. The snapshot contains the replication
   * id if a replica was attached at the time of the snapshot.
   */
  readonly hasSnapshotOnly: boolean;
}

/** The number of keys in all databases. */
export function countKeys(keyCounts: ServerState['keyCounts']): number {
  return [...keyCounts.values()].reduce((sum, count) => sum + count, 0);
}

/** The values of a reply to `INFO`, by field name. */
export function parseInfoFields(info: string): ReadonlyMap<string, string> {
  return new Map([...info.matchAll(/^(\w+):(.*?)\r?$/gm)].map(([, name = '', value = '']) => [name, value]));
}

export function parseInfo(info: string): ServerState {
  const fields = parseInfoFields(info);
  const numberField = (name: string): number => Number(fields.get(name) ?? -1);
  const offsetsByReplicationId = new Map<string, number>();
  // `second_repl_offset` is the first offset that the server lacks under the inherited id.
  offsetsByReplicationId.set(fields.get('master_replid2') ?? '', numberField('second_repl_offset') - 1);
  const offset = numberField('master_repl_offset');
  const replicationId = fields.get('master_replid') ?? '';
  offsetsByReplicationId.set(replicationId, offset);
  const isReplica = fields.has('master_link_status');
  const databases = [...info.matchAll(/^db(\d+):keys=(\d+)/gm)];
  return {
    runId: fields.get('run_id') ?? '',
    replicationId,
    offset,
    replicaOf: isReplica
      ? `${fields.get('master_host') ?? '?'}:${fields.get('master_port') ?? '?'}`
      : undefined,
    hasLostMaster: isReplica && fields.get('master_link_status') !== 'up',
    keyCounts: new Map(databases.map(([, database, keys]) => [Number(database), Number(keys)])),
    offsetsByReplicationId,
    hasSnapshotOnly:
      Number.parseInt(fields.get('redis_version') ?? '', 10) >= 7 && fields.get('aof_enabled') === '0',
  };
}
