/** Reads a simulated cluster as it was at an earlier time, as `restore --as-of` does, but without HTTP. */

import { countCopies } from '../core/cluster/cluster-record.ts';
import { countWriteCopies } from '../core/cluster/replication-factor.ts';
import type { NodeId } from '../core/config.ts';
import { limits } from '../core/limits.ts';
import type { BackupRecords } from '../node/backup/backup-records.ts';
import { History } from './clients/history.ts';
import { SimClient } from './clients/sim-client.ts';
import type { SimDisk } from './disk/sim-disk.ts';
import type { World } from './kernel/world.ts';
import { backUpNode, backupFolder, withBackupRecords } from './sim-backup.ts';
import type { SimCluster } from './sim-cluster.ts';
import type { SimNode } from './sim-node.ts';

interface Simulation {
  readonly world: World;
  readonly cluster: SimCluster;
}

/** Passes the keys of database 0 to `read`. Resolves to undefined if too few of `nodes` have a history of that time. */
export async function readPast<Result>(
  { world, cluster }: Simulation,
  { asOfMs, nodes = cluster.nodes }: { readonly asOfMs: number; readonly nodes?: readonly SimNode[] },
  read: (records: BackupRecords) => Promise<Result>,
): Promise<Result | undefined> {
  const random = world.random.fork(`recovery at ${world.scheduler.nowMicros}`);
  const client = new SimClient({ world, history: new History(), random, timeoutMicros: 60_000_000 });
  const request = { asOfMs, prefixes: [new Uint8Array(0)] };
  const disks = new Map<NodeId, SimDisk>();
  for (const node of nodes) {
    const disk = await backUpNode(client, node, (api) => api.operator.copyPast(backupFolder, request));
    if (disk !== undefined) disks.set(node.id, disk);
  }
  const api = nodes.find((node) => disks.has(node.id))?.api;
  if (api === undefined) return undefined;
  const [{ record }, { quorum }] = [api.members, api.ring()];
  const missing = record.members.flatMap(({ id }) => (disks.has(id) ? [] : id));
  if (countCopies(record, missing, quorum.n) >= countWriteCopies(record, quorum)) return undefined;
  return await withBackupRecords({ world, random, disks, replicaTable: record.owners }, read);
}

/** Follows the nodes' clocks, to tell which moments of a run a timestamp can mean. */
export class ClockSamples {
  readonly #simulation: Simulation;
  readonly #samples: { readonly micros: number; readonly slowestMs: number; readonly fastestMs: number }[] =
    [];

  constructor(simulation: Simulation) {
    this.#simulation = simulation;
  }

  /** Returns the time of the fastest clock. */
  take(): number {
    const { world, cluster } = this.#simulation;
    const wallTimesMs = cluster.nodes.map(({ hardware }) => hardware.wallMs());
    const timestampsMs = cluster.nodes.map(({ api }) => api?.timestampNow() ?? 0);
    const fastestMs = Math.max(this.#samples.at(-1)?.fastestMs ?? 0, ...wallTimesMs, ...timestampsMs);
    this.#samples.push({ micros: world.scheduler.nowMicros, slowestMs: Math.min(...wallTimesMs), fastestMs });
    return fastestMs;
  }

  /** See `Recovery`. */
  locate(timeMs: number): { readonly notBeforeMicros: number; readonly notAfterMicros: number } {
    return {
      notBeforeMicros: this.#samples.findLast(({ fastestMs }) => fastestMs < timeMs)?.micros ?? 0,
      notAfterMicros:
        this.#samples.find(({ slowestMs }) => slowestMs > timeMs + limits.lateJoinMsMax)?.micros ?? Infinity,
    };
  }
}
