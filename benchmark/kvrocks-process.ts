/** Apache Kvrocks, a Redis-compatible store on RocksDB, to compare with mini-dynamo. Needs conda-forge's kvrocks. */

import { spawnSync } from 'node:child_process';

import { findFreePorts } from '../src/server/local-cluster/free-ports.ts';
import { hasReplicas } from '../test/support/servers/redis-process.ts';
import { startServer, type RunningServer } from '../test/support/servers/server-process.ts';

const host = '127.0.0.1';
const replicaCount = 2;

export const kvrocksHint = 'micromamba install -c conda-forge kvrocks';

/** The version that `kvrocks --version` reports; undefined if Kvrocks is not installed. */
export function kvrocksVersion(): string | undefined {
  const { stdout, status } = spawnSync('kvrocks', ['--version'], { encoding: 'utf8' });
  return status === 0 ? /version (\S+)/.exec(stdout)?.[1] : undefined;
}

/** Starts a primary and two asynchronous replicas, with fsync for every write. The primary receives all requests. */
export async function startKvrocks(): Promise<RunningServer> {
  const ports = await findFreePorts(1 + replicaCount);
  const [primary = 0] = ports;
  return await startServer({
    urls: [new URL(`http://${host}:${primary}`)],
    program: 'kvrocks',
    processes: ports.map((port) => [
      ...['--port', String(port), '--bind', host, '--dir', '.', '--rocksdb.write_options.sync', 'yes'],
      ...(port === primary ? [] : ['--slaveof', `${host} ${primary}`]),
    ]),
    isReady: () => hasReplicas(primary, replicaCount),
    hint: kvrocksHint,
  });
}
