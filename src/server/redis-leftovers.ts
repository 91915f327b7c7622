/**
 * Notices Redis's persistence files in the data directory. A node that is started on the volume of a Redis server does not load them.
 *
 * The files are reported only while the whole cluster is known to have no keys, because a second import would overwrite newer data. This
 * node's own count does not show that: the node may have just joined, or own none of the keys.
 */

import { resolve } from 'node:path';

import { internalPrefix } from '../redis/command/database.ts';
import { describeRedisFiles } from '../diagnosis/redis-files-text.ts';
import type { Clock } from '../ports/clock.ts';
import type { Observer } from '../ports/observer.ts';
import { programLimits } from '../program/program-limits.ts';
import { BackgroundTask, type TaskList } from '../node/base/background-task.ts';
import type { NodeApi } from '../node/node-api.ts';
import type { ScanOutcome, ScanPosition } from '../node/requests/api/request-outcomes.ts';
import { listFolder } from './join-cluster.ts';

/** Redis's default names, in the order in which it prefers them. `appendonly.aof` is the AOF of Redis 6 and earlier. */
const redisFileNames: readonly string[] = ['appendonlydir', 'appendonly.aof', 'dump.rdb'];
/** `status` waits for the check, and has only seconds for all its requests. */
const scanTimeoutMs = 1_000;
const keysPerPage = 100;

export interface RedisLeftoversOptions {
  readonly node: Pick<NodeApi, 'scan' | 'readiness'>;
  /** The result of `findRedisFiles`. */
  readonly paths: readonly string[];
  /** Formats the command that imports a file into this node's cluster. */
  readonly formatImport: (path: string) => string;
  readonly tasks: TaskList;
  readonly clock: Clock;
  readonly observer: Observer;
}

/** The absolute paths of Redis's files in a data directory. */
export async function findRedisFiles(dataDirectory: string): Promise<readonly string[]> {
  const names = await listFolder(dataDirectory);
  return redisFileNames.filter((name) => names.includes(name)).map((name) => resolve(dataDirectory, name));
}

export class RedisLeftovers {
  readonly #options: RedisLeftoversOptions;
  readonly #task: BackgroundTask;
  #hasSeenKeys = false;
  #isLogged = false;

  constructor(options: RedisLeftoversOptions) {
    this.#options = options;
    const intervalMs = programLimits.serviceCheckMs;
    this.#task = new BackgroundTask({
      ...options,
      name: 'redis-leftovers',
      errorBackoffMs: intervalMs,
      iterate: () => this.#logOnce().then(() => intervalMs),
    });
  }

  /** Logs one warning as soon as the cluster is found to be empty. */
  start(): void {
    if (this.#options.paths.length > 0) this.#task.start();
  }

  stop(): Promise<void> {
    return this.#task.stop();
  }

  /** The files to import; none if the cluster has keys, or if no quorum confirms that it has none. */
  async listUnimported(): Promise<readonly string[]> {
    const { node, paths } = this.#options;
    if (paths.length === 0 || this.#hasSeenKeys || !node.readiness().read) return [];
    let from: ScanPosition | undefined = { high: 0, low: 0 };
    while (from !== undefined && !this.#hasSeenKeys) {
      const page: ScanOutcome = await node.scan({
        from,
        limit: keysPerPage,
        splitsGroups: true,
        timeoutMs: scanTimeoutMs,
      });
      if (page.kind !== 'page') return [];
      // Tombstones count too, since an import would bring their keys back.
      this.#hasSeenKeys ||= page.entries.some(({ key }) => !isInternal(key));
      from = page.next;
    }
    return this.#hasSeenKeys ? [] : paths;
  }

  async #logOnce(): Promise<void> {
    if (this.#isLogged) return;
    const { formatImport, observer } = this.#options;
    const message = describeRedisFiles(await this.listUnimported(), formatImport);
    if (message === undefined) return;
    this.#isLogged = true;
    observer.log('warn', 'redis.files-ignored', message);
  }
}

/** Client libraries create internal keys by merely connecting, for example when they load their scripts. */
function isInternal(key: Uint8Array): boolean {
  return internalPrefix.equals(key.subarray(0, internalPrefix.length));
}
