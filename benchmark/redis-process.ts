/**
 * Redis servers to compare with the store. Debian's redis-tools are enough: the server is there as `redis-check-rdb` and
 * chooses its mode by the name that it is invoked with.
 */

import { spawnSync } from 'node:child_process';
import { connect } from 'node:net';

import { freePorts } from '../src/server/local-cluster/free-ports.ts';
import { startServer, type RunningServer } from './server-process.ts';

const host = '127.0.0.1';

/** The version that `redis-server --version` tells; undefined without Redis. */
export function redisVersion(): string | undefined {
  const { stdout, status } = spawnSync(redisProgram(), ['--version'], {
    argv0: 'redis-server',
    encoding: 'utf8',
  });
  return status === 0 ? /v=(\S+)/.exec(stdout)?.[1] : undefined;
}

/** One server without replicas, which keeps everything in memory. */
export async function startRedis(): Promise<RunningServer> {
  return await startServers(1, ['--save', '', '--appendonly', 'no']);
}

/** A primary with two replicas, all of which fsync every write: with `WAIT 1` the nearest to a quorum of two. */
export async function startDurableRedis(): Promise<RunningServer> {
  return await startServers(3, ['--save', '', '--appendonly', 'yes', '--appendfsync', 'always']);
}

/** The first server is the primary, and gets the requests. */
async function startServers(count: number, settings: readonly string[]): Promise<RunningServer> {
  const ports = await freePorts(count);
  const [primary = 0] = ports;
  return await startServer({
    urls: [new URL(`http://${host}:${primary}`)],
    program: redisProgram(),
    argv0: 'redis-server',
    processes: ports.map((port, index) => {
      const words = ['--port', String(port), '--bind', host, ...settings];
      if (index > 0) words.push('--replicaof', `${host} ${primary}`, '--repl-diskless-sync-delay', '0');
      return words;
    }),
    isReady: async () => {
      const state = await replicationOf(primary);
      return state.includes(`connected_slaves:${count - 1}`) && !/state=(?!online)/.test(state);
    },
    hint: 'apt-get install redis-tools',
  });
}

export function redisProgram(): string {
  return spawnSync('redis-server', ['--version']).status === 0 ? 'redis-server' : 'redis-check-rdb';
}

/** The answer of a server to `INFO replication`; empty while it is silent. */
async function replicationOf(port: number): Promise<string> {
  const socket = connect(port, host);
  let answer = '';
  socket.on('data', (chunk: Buffer) => (answer += chunk.toString('latin1')));
  socket.end('INFO replication\r\n');
  await new Promise((resolve) => socket.on('close', resolve).on('error', resolve));
  return answer;
}
