/**
 * The data folders of a node's workers. The first worker uses the node's data directory, as a single-process node does. Each additional
 * worker has a subfolder.
 *
 *   <data-dir>/               worker 1
 *   <data-dir>/worker-2/      worker 2
 *   <data-dir>/workers.pid    the pid of the main process (`pid-file.ts`)
 *
 * The folders therefore show how many workers the node had when it last ran. If the worker count is lowered and a surplus folder has data,
 * the node refuses to start, since those records would never be read.
 */

import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';

import { StoreError } from '../core/errors.ts';
import { nodeStatePath } from '../storage/node-files/node-state.ts';
import { hasData, listFolder } from './join-cluster.ts';

export function workerDirectory(dataDirectory: string, worker: number): string {
  return worker === 1 ? dataDirectory : join(dataDirectory, `worker-${worker}`);
}

export interface WorkerFolders {
  readonly dataDirectory: string;
  readonly workers: number;
  /**
   * Whether each key has more than one replica. If not, a new worker would reply "not found" for its keys until they have been transferred
   * to it.
   */
  readonly isReplicated: boolean;
}

/**
 * Throws `CONFIG_INVALID` if starting with this many workers would leave a former worker's data unused, or make some keys temporarily
 * unreadable.
 */
export async function checkWorkerFolders(folders: WorkerFolders): Promise<void> {
  const { dataDirectory, workers, isReplicated } = folders;
  const names = await listFolder(dataDirectory);
  const extraWorkers = names.flatMap((name) => {
    const match = /^worker-([1-9][0-9]{0,8})$/.exec(name);
    return match === null ? [] : [Number(match[1])];
  });
  for (const worker of extraWorkers.sort((left, right) => left - right)) {
    if (worker > workers && (await hasData(workerDirectory(dataDirectory, worker)))) {
      throw orphanedDataError(folders, worker);
    }
  }
  if (isReplicated || !names.includes(nodeStatePath)) return;
  const previousCount = extraWorkers.length + 1;
  if (previousCount >= workers) return;
  throw new StoreError(
    'CONFIG_INVALID',
    `${dataDirectory} was created with ${formatWorkerCount(previousCount)}, not ${workers}. With n=1 the worker count cannot grow, ` +
      'because keys would be unreadable during rebalancing. ' +
      `Start with ${formatWorkerCount(previousCount)}, or with another --data-dir.`,
  );
}

/** Creates the folders of all workers. Runs before the first worker starts, because the folders record the number of workers. */
export async function makeWorkerFolders(folders: WorkerFolders): Promise<void> {
  for (let worker = 1; worker <= folders.workers; worker++) {
    await mkdir(workerDirectory(folders.dataDirectory, worker), { recursive: true });
  }
}

function orphanedDataError(
  { dataDirectory, workers, isReplicated }: WorkerFolders,
  worker: number,
): StoreError {
  const remedy = isReplicated
    ? 'Start with the previous number of workers; docs/operations/deployment.md explains how to remove a worker.'
    : 'Start with the previous number of workers, or with another --data-dir.';
  return new StoreError(
    'CONFIG_INVALID',
    `${workerDirectory(dataDirectory, worker)} holds the records of worker ${worker}, ` +
      `which would be ignored with only ${formatWorkerCount(workers)}. ${remedy}`,
  );
}

function formatWorkerCount(workers: number): string {
  return workers === 1 ? 'one worker' : `${workers} workers`;
}
