/** A NATS cluster with a replicated key-value bucket, to compare with mini-dynamo. Needs Debian's nats-server. */

import { spawnSync } from 'node:child_process';
import { connect } from 'node:net';
import { join } from 'node:path';

import { findFreePorts } from '../src/server/local-cluster/free-ports.ts';
import { startServer, type RunningServer } from '../test/support/servers/server-process.ts';

const host = '127.0.0.1';
const answerWithinMs = 2_000;
const settings = join(import.meta.dirname, 'nats.conf');

/** The version that `nats-server --version` reports; undefined if NATS is not installed. */
export function natsVersion(): string | undefined {
  const { stdout, status } = spawnSync('nats-server', ['--version'], { encoding: 'utf8' });
  return status === 0 ? /v(\d\S*)/.exec(stdout)?.[1] : undefined;
}

/** Starts `members` servers, and creates a bucket with a replica on each. */
export async function startNats(members: number, bucket: string): Promise<RunningServer> {
  const ports = await findFreePorts(members * 2);
  const clientPorts = ports.slice(0, members);
  const routes = ports.slice(members).map((port) => `nats://${host}:${port}`);
  return await startServer({
    urls: clientPorts.map((port) => new URL(`nats://${host}:${port}`)),
    program: 'nats-server',
    processes: clientPorts.map((port, index) => {
      const words = ['--name', `m${index}`, '--addr', host, '--port', String(port)];
      words.push('--jetstream', '--store_dir', 'data', '--config', settings);
      return [
        ...words,
        '--cluster_name',
        'bench',
        '--cluster',
        routes[index] ?? '',
        '--routes',
        routes.join(),
      ];
    }),
    isReady: () => makeBucket(clientPorts[0] ?? 0, bucket, members),
    hint: 'apt-get install nats-server',
  });
}

/** Creates the stream that backs a bucket, with the settings that NATS clients use. Returns false if the cluster is not ready yet. */
async function makeBucket(port: number, bucket: string, replicas: number): Promise<boolean> {
  const stream = {
    name: `KV_${bucket}`,
    subjects: [`$KV.${bucket}.>`],
    max_msgs_per_subject: 1,
    num_replicas: replicas,
    storage: 'file',
    retention: 'limits',
    discard: 'new',
    allow_direct: true,
    allow_rollup_hdrs: true,
    deny_delete: true,
  };
  const json = JSON.stringify(stream);
  const subject = `$JS.API.STREAM.CREATE.KV_${bucket}`;
  const socket = connect(port, host);
  let answer = '';
  const isMade = new Promise<boolean>((resolve) => {
    socket.setTimeout(answerWithinMs, () => socket.destroy());
    socket.on('data', (chunk: Buffer) => {
      answer += chunk.toString('latin1');
      if (/\nMSG [^]*\r\n[^]*\r\n/.test(answer)) socket.destroy();
    });
    socket.on('error', () => undefined).on('close', () => resolve(answer.includes('"config":')));
  });
  socket.write(
    `CONNECT {"verbose":false}\r\nSUB answer 1\r\nPUB ${subject} answer ${json.length}\r\n${json}\r\n`,
  );
  return await isMade;
}
