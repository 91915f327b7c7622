/**
 * A node that stalls while its clients give up. Their requests are in its sockets when it resumes, and must not overwrite their later
 * writes through another node.
 */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { connect as connectPlain, type Socket } from 'node:net';
import { join } from 'node:path';
import { after, before, test, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';

import { withoutPosix } from '../support/skips.ts';
import type { KeyClient } from '../../src/program/api-client/key-client.ts';
import { findProcesses } from '../../src/server/local-cluster/local-cluster.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { until } from '../support/wait.ts';
import { repositoryRoot } from './run-command.ts';
import { linkRegions, runCli, startRegion } from './small-region.ts';

const host = '127.0.0.1';
/** Longer than a silent peer counts as up. */
const pauseMs = 2_500;
const long = 'x'.repeat(300_000);

/** One request for each code path through a node; each writes its key. */
const requests: Readonly<Record<string, (key: string) => string>> = {
  plain: (key) => put(key, 'Content-Length: 3', 'old'),
  chunked: (key) => put(key, 'Transfer-Encoding: chunked', '3\r\nold\r\n0\r\n\r\n'),
  long: (key) => put(key, `Content-Length: ${long.length}`, long),
  conditional: (key) => put(key, 'If-Match: *\r\nContent-Length: 3', 'old'),
  set: (key) => `SET ${key} old\r\n`,
  pipeline: (key) => `SET ${key} older\r\nGETSET ${key} older\r\nSET ${key} old\r\n`,
  commands: (key) => post('/commands', { commands: [['SET', key, 'old']] }),
  together: (key) => post('/commands', { commands: [['SET', key, 'old']], together: true }),
  rest: (key) => post('/redis', ['GETSET', key, 'old']),
  script: (key) => post('/redis', ['EVAL', "redis.call('SET', KEYS[1], 'old')", 1, key]),
  paths: (key) =>
    [key, 'other'].map((each) => `GET /redis/set/${each}/old HTTP/1.1\r\nHost: n1\r\n\r\n`).join(''),
  changes: (key) => post('/keys', { changes: [{ key, value: 'old' }] }),
  operations: (key) => post('/keys', { changes: [], operations: [{ command: ['SET', key, 'old'] }] }),
  delete: (key) => `DELETE /kv/${key} HTTP/1.1\r\nHost: n1\r\n\r\n`,
};

function put(key: string, headers: string, body: string): string {
  return `PUT /kv/${key} HTTP/1.1\r\nHost: n1\r\n${headers}\r\n\r\n${body}`;
}

function post(path: string, content: unknown): string {
  const body = JSON.stringify(content);
  return `POST ${path} HTTP/1.1\r\nHost: n1\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
}

const fixture = (file: string): string => join(repositoryRoot, 'test', 'fixtures', 'client-tls', file);

let cluster: TemporaryCluster;
before(async () => {
  const tls = {
    mode: 'optional',
    ca: fixture('ca.crt'),
    cert: fixture('node.crt'),
    key: fixture('node.key'),
  };
  cluster = await TemporaryCluster.create({ nodes: 3, settings: { tls } });
  await cluster.start();
});
after(() => cluster.remove());

for (const isEncrypted of [false, true]) {
  test(
    `${isEncrypted ? 'by TLS ' : ''}a node that was paused writes nothing for clients that have disconnected`,
    { skip: withoutPosix },
    (context) => checkPause(context, { paused: cluster, id: 'n1', other: cluster.client('n2'), isEncrypted }),
  );
}

test(
  'a node that was paused forwards no abandoned write to the home region',
  { skip: withoutPosix },
  async (context) => {
    const [eu, us] = [await startRegion('e1'), await startRegion('u1')];
    context.after(() => Promise.all([eu.remove(), us.remove()]));
    await Promise.all([eu.start(), us.start()]);
    await linkRegions(eu, us);
    await until(async () => (await runCli(us, 'put', 'forwarded', '1')).startsWith('stored'));
    await checkPause(context, { paused: us, id: 'u1', other: eu.client('e1'), isEncrypted: false });
  },
);

interface PauseCase {
  readonly paused: TemporaryCluster;
  readonly id: string;
  /** Writes the newer values. */
  readonly other: KeyClient;
  readonly isEncrypted: boolean;
}

async function checkPause(
  context: TestContext,
  { paused, id, other, isEncrypted }: PauseCase,
): Promise<void> {
  const node = paused.node(id);
  const ca = await readFile(fixture('ca.crt'));
  const open = async (): Promise<Socket> => {
    const { port } = node.address;
    const socket = isEncrypted ? connectTls({ host, port, ca }) : connectPlain({ host, port });
    socket.on('error', () => undefined);
    await once(socket, isEncrypted ? 'secureConnect' : 'connect');
    return socket;
  };
  const kinds = Object.keys(requests);
  for (const kind of kinds) assert.equal((await other.put(`${kind}-0`, 'first')).kind, 'answered');
  // Some connections are known to the node, and others wait to be accepted. The TLS handshake has to finish first.
  const early = new Map<string, Socket>();
  for (const kind of kinds) early.set(`${kind}-0`, await open());
  const processes = [...(await findProcesses(paused.local, node))];
  const goOn = (): void => {
    for (const { pid } of processes.splice(0)) process.kill(pid, 'SIGCONT');
  };
  context.after(goOn);
  for (const { pid } of processes) process.kill(pid, 'SIGSTOP');
  const left = isEncrypted ? [] : kinds.map((kind) => `${kind}-1`);
  for (const key of left) early.set(key, await open());
  for (const [key, socket] of early) socket.write(requests[key.split('-')[0] ?? '']?.(key) ?? '');
  await sleep(100);
  for (const socket of early.values()) socket.destroy();
  await sleep(pauseMs);
  for (const key of early.keys()) {
    const isWritten = async (): Promise<boolean> => {
      const reply = await other.put(key, 'new');
      return reply.kind === 'answered' && reply.status === 204;
    };
    await until(isWritten, key);
  }
  goOn();
  await paused.waitForPeers();
  await sleep(1_000);
  const overwritten: string[] = [];
  for (const key of early.keys()) {
    const reply = await other.get(key);
    if (reply.kind !== 'answered' || reply.body.toString() !== 'new') overwritten.push(key);
  }
  assert.deepEqual(overwritten, []);
}
