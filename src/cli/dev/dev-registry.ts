/**
 * Lets other commands find the `dev` commands that this user runs. Each `dev` has an entry in the system's temporary folder, so that it
 * writes nothing into the user's project:
 *
 *   mini-dynamo-running-dev-<random>/dev.json    where it runs, and where its nodes are
 *   mini-dynamo-running-dev-<random>/node.pid    its process (`pid-file.ts`), written last
 *
 * An entry counts only while its process runs. So one that a killed `dev` left behind has no effect, even if the pid is reused.
 *
 * A command finds a `dev` only with the same user and `TMPDIR`. It prefers `nodes.json` if several `dev` commands run in its folder, or if
 * another local cluster is running. `status` also prefers a `nodes.json` that lists another machine. Two `dev` commands cannot share a
 * `--keep` folder at the same time.
 */

import { lstat, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import * as z from 'zod';

import { currentProcessIdentity, sharesPidNamespace } from '../../platform/disk/process-identity.ts';
import type { ClusterLocation } from '../../server/local-cluster/local-cluster.ts';
import {
  findCrashedProcess,
  findRunningProcess,
  isStillRunning,
  writePidFile,
  type RunningProcess,
} from '../../server/pid-file.ts';

const entryPrefix = 'mini-dynamo-running-dev-';
const descriptionFileName = 'dev.json';

const devClusterSchema = z.object({
  workingFolder: z.string(),
  /** The `TestCluster`'s folder, with the nodes files and the data. */
  folder: z.string(),
  keepsData: z.boolean(),
  /** The initial members, with their client ports on 127.0.0.1. */
  nodes: z.array(z.object({ id: z.string(), port: z.int() })),
});

export type DevCluster = Readonly<z.infer<typeof devClusterSchema>>;

export interface RunningDev extends DevCluster {
  readonly process: RunningProcess;
}

/** Registers this process as the `dev` of `cluster`. Returns a function that removes the entry. */
export async function registerDev(cluster: DevCluster): Promise<() => Promise<void>> {
  const entry = await mkdtemp(join(tmpdir(), entryPrefix));
  await writeFile(join(entry, descriptionFileName), JSON.stringify(cluster));
  await writePidFile(entry, { host: '127.0.0.1', port: cluster.nodes[0]?.port ?? 0 });
  return () => rm(entry, { recursive: true, force: true });
}

/** Lists this user's running `dev` commands, in all folders. Removes the entries of those that were killed. */
export async function listRunningDevs(): Promise<readonly RunningDev[]> {
  // No command may fail because the temporary folder is missing, or because an entry is being removed.
  const names = await readdir(tmpdir()).catch(() => []);
  const devs = await Promise.all(
    names
      .filter((name) => name.startsWith(entryPrefix))
      .map((name) => readEntry(join(tmpdir(), name)).catch(() => undefined)),
  );
  return devs.filter((dev) => dev !== undefined);
}

/**
 * The files that the node `id` runs with. Each initial member has its own nodes file, since it reaches its peers through its own proxies
 * (`test-cluster.ts`). The file of n1 serves for nodes that joined later, and for every purpose other than starting a node.
 */
export function locateDevNode({ folder, nodes }: DevCluster, id = 'n1'): ClusterLocation {
  const owner = nodes.some((node) => node.id === id) ? id : 'n1';
  return { config: join(folder, `nodes-${owner}.json`), dataDir: join(folder, 'data') };
}

async function readEntry(entry: string): Promise<RunningDev | undefined> {
  // Other users can write to the temporary folder, and must not choose which processes this user signals.
  const { uid } = await lstat(entry);
  if (uid !== (process.getuid?.() ?? uid)) return undefined;
  const devProcess = await findRunningProcess(entry);
  if (devProcess === undefined) {
    await removeIfExited(entry);
    return undefined;
  }
  const description: unknown = JSON.parse(await readFile(join(entry, descriptionFileName), 'utf8'));
  return { ...devClusterSchema.parse(description), process: devProcess };
}

/** Spares an entry that is still being written, and one from another container, whose process cannot be seen from here. */
async function removeIfExited(entry: string): Promise<void> {
  const owner = await findCrashedProcess(entry);
  if (owner === undefined || !sharesPidNamespace(owner.realm, currentProcessIdentity().realm)) return;
  if (!(await isStillRunning(owner))) await rm(entry, { recursive: true, force: true });
}
