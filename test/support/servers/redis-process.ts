/**
 * Redis servers to compare with mini-dynamo. Debian's redis-tools package is enough: its `redis-check-rdb` is the server binary, and runs
 * as a server when invoked as `redis-server`.
 */

import { spawnSync } from 'node:child_process';
import { connect } from 'node:net';

import { findFreePorts } from '../../../src/server/local-cluster/free-ports.ts';
import { startServer, type RunningServer } from './server-process.ts';

const host = '127.0.0.1';

/** The version that `redis-server --version` reports; undefined if Redis is not installed. */
export function redisVersion(): string | undefined {
  const { stdout, status } = spawnSync(redisProgram(), ['--version'], {
    argv0: 'redis-server',
    encoding: 'utf8',
  });
  return status === 0 ? /v=(\S+)/.exec(stdout)?.[1] : undefined;
}

/** Starts a single server with no replicas, and by default no persistence. */
export async function startRedis(
  program = redisProgram(),
  persistence: readonly string[] = ['--appendonly', 'no'],
): Promise<RunningServer> {
  return await startServers(1, ['--save', '', ...persistence], program);
}

/** Starts a primary and two replicas, all of which fsync every write. With `WAIT 1`, this is the closest Redis gets to a quorum of two. */
export async function startDurableRedis(): Promise<RunningServer> {
  return await startServers(3, ['--save', '', '--appendonly', 'yes', '--appendfsync', 'always']);
}

/** The first server is the primary, and receives all requests. */
async function startServers(
  count: number,
  settings: readonly string[],
  program = redisProgram(),
): Promise<RunningServer> {
  const ports = await findFreePorts(count);
  const [primary = 0] = ports;
  return await startServer({
    urls: [new URL(`http://${host}:${primary}`)],
    program,
    argv0: 'redis-server',
    processes: ports.map((port, index) => {
      const words = ['--port', String(port), '--bind', host, ...settings];
      if (index > 0) words.push('--replicaof', `${host} ${primary}`, '--repl-diskless-sync-delay', '0');
      return words;
    }),
    isReady: () => hasReplicas(primary, count - 1),
    hint: 'apt-get install redis-tools',
  });
}

export function redisProgram(): string {
  return spawnSync('redis-server', ['--version']).status === 0 ? 'redis-server' : 'redis-check-rdb';
}

/** Whether the server at a local port has `count` replicas, all of them online. */
export async function hasReplicas(port: number, count: number): Promise<boolean> {
  const state = await replicationOf(port);
  return state.includes(`connected_slaves:${count}`) && !/state=(?!online)/.test(state);
}

/** The server's reply to `INFO replication`; empty if the server is unreachable. */
async function replicationOf(port: number): Promise<string> {
  const socket = connect(port, host);
  let answer = '';
  socket.on('data', (chunk: Buffer) => (answer += chunk.toString('latin1')));
  socket.write('INFO replication\r\nQUIT\r\n');
  await new Promise((resolve) => socket.on('close', resolve).on('error', resolve));
  return answer;
}
