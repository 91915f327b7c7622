/** The Sentinel port of real nodes, with TLS, users and workers. */

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { get } from 'node:https';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { Redis } from 'ioredis';

import { hashToken } from '../../src/serving/access/password-hash.ts';
import { findFreePortRange, findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { withoutLinux } from '../support/skips.ts';
import { until } from '../support/wait.ts';
import { repositoryRoot, runCommand } from './run-command.ts';
import { serveArgs, ServeProcess } from './serve-process.ts';
import { patientTiming } from './wait-timeout.ts';

const host = '127.0.0.1';

test(
  'the Sentinel port serves clients without a login, carries no data, and moves clients at FAILOVER',
  { skip: withoutLinux },
  async (context) => {
    const [ca = '', cert, key] = ['ca.crt', 'node.crt', 'node.key'].map((name) =>
      join(repositoryRoot, 'test', 'fixtures', 'client-tls', name),
    );
    const all = await findFreePorts(6);
    const [ports, sentinelPorts] = [all.slice(0, 3), all.slice(3)];
    const nodes: object[] = ports.map((port, index) => ({ id: `n${index + 1}`, addr: `${host}:${port}` }));
    nodes[0] = { ...nodes[0], workers: 2, peerAddr: `${host}:${await findFreePortRange(2)}` };
    const users = {
      app: { token: hashToken('app'), write: [''], channels: [''] },
      ops: { token: hashToken('ops'), admin: true },
    };
    const cluster = await TemporaryCluster.create({
      nodes: 3,
      settings: { nodes, users, tls: { ca, cert, key }, timing: patientTiming },
    });
    const servers = sentinelPorts.map((port, index) => {
      const id = `n${index + 1}`;
      return new ServeProcess([...serveArgs(cluster, id), '--sentinel-listen', `${host}:${port}`]);
    });
    const clients: Redis[] = [];
    context.after(async () => {
      for (const client of clients) client.disconnect();
      await cluster.kill(...cluster.ids);
      for (const server of servers) await server.end('SIGKILL');
      await cluster.remove();
    });
    const tls = { ca: await readFile(ca, 'utf8') };
    const open = (options: object): Redis => {
      const client = new Redis({ host, tls, maxRetriesPerRequest: null, ...options }).on('error', () => {});
      clients.push(client);
      return client;
    };
    const [port = 0] = sentinelPorts;
    for (const each of sentinelPorts) {
      const sentinel = open({ port: each });
      await until(async () =>
        /num-slaves,2,num-other-sentinels,2,/.test(
          String(await sentinel.call('SENTINEL', 'MASTER', 'any').catch(String)),
        ),
      );
    }
    const listed = String(await open({ port }).call('SENTINEL', 'SENTINELS', 'any'));
    assert.deepEqual(listed.match(/(?<=,port,)\d+/g)?.map(Number), sentinelPorts.slice(1));

    const app = {
      name: 'any',
      sentinels: [{ host, port }],
      username: 'app',
      password: 'app',
      sentinelTLS: tls,
      enableTLSForSentinelMode: true,
    };
    const [writer, reader] = [open(app), open({ ...app, role: 'slave', enableReadyCheck: false })];
    const heard: string[] = [];
    await open({ port })
      .on('pmessage', (_, channel: string) => heard.push(channel))
      .psubscribe('*');
    await until(async () => (await writer.set('a', 'b').catch(String)) === 'OK');
    // A new cluster accepts writes before its replicas have been compared, and so count toward a read quorum.
    await until(async () => !String(await reader.get('a').catch(String)).includes('NOQUORUM'));
    assert.equal(await reader.get('a'), 'b');
    assert.notEqual(reader.stream.remotePort, writer.stream.remotePort);
    assert.match(await reader.info(), /redis_mode:standalone[^]*role:master/);
    for (const channel of ['news', '+odown']) await writer.publish(channel, 'private');

    const admin = open({ port: sentinelPorts[2] ?? 0, username: 'ops', password: 'ops' });
    const epoch = async (): Promise<number> =>
      Number(/config-epoch,(\d+)/.exec(String(await admin.call('SENTINEL', 'MASTER', 'any')))?.[1]);
    const [formerPort, formerEpoch] = [writer.stream.remotePort, await epoch()];
    await until(async () => (await admin.call('SENTINEL', 'FAILOVER', 'any').catch(String)) === 'OK');
    await until(
      () =>
        heard.includes('+switch-master') &&
        writer.status === 'ready' &&
        writer.stream.remotePort !== formerPort,
    );
    assert.ok((await epoch()) > formerEpoch);
    assert.deepEqual(
      heard.filter((channel) => ['news', '+odown'].includes(channel)),
      [],
    );

    const statusAt = (at: number | undefined): Promise<unknown> =>
      new Promise((resolve) => {
        get({ host, port: at, path: '/ready?keys=most', agent: false, ...tls }, (reply) =>
          resolve(reply.resume().statusCode),
        ).on('error', () => resolve('closed'));
      });
    await until(async () => (await statusAt(ports[1])) === 200);
    assert.equal(await statusAt(port), 'closed');
    assert.match(await text(connect(port, host).end('PING\r\n')), /^-ERR this node speaks TLS only/);
    await cluster.kill('n1', 'n1-2', 'n3');
    await until(async () => (await statusAt(ports[1])) === 503);
  },
);

test('serve refuses a Sentinel port that is its client port, and a login without users', async () => {
  const [port] = await findFreePorts(1);
  const serve = (...options: string[]): Promise<{ readonly code: number | null; readonly stderr: string }> =>
    runCommand(['serve', '--listen', `${host}:${port}`, ...options]);
  const [same, login] = await Promise.all([
    serve('--sentinel-listen', `:${port}`),
    serve('--sentinel-listen', `${host}:1`, '--sentinel-auth', 'required'),
  ]);
  assert.deepEqual([same.code, login.code], [2, 2]);
  assert.match(same.stderr, /needs a fixed port of its own/);
  assert.match(login.stderr, /needs users/);
});
