/**
 * The one URL of docs/operations/one-url.md: three nodes and HAProxy, all with the files that `init` writes. Only the proxy's port is changed.
 *
 * On a busy machine, the proxy's checks time out and the master moves. So the tests read the proxy's state from its statistics socket, and
 * never assume it.
 */

import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { after, before, describe, test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { Redis } from 'ioredis';

import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { withoutLinux, withoutProgram } from '../support/skips.ts';
import { eventually, until } from '../support/wait.ts';
import { Haproxy, listHealthy } from './failover/init-proxy.ts';
import { repositoryRoot, runCommand } from './run-command.ts';
import { ServeProcess } from './serve-process.ts';

const host = '127.0.0.1';
const ids = ['n1', 'n2', 'n3'];
const writesPerPhase = 50;

describe('a cluster from init behind its proxy', { skip: withoutLinux || withoutProgram('haproxy') }, () => {
  const nodes = new Map<string, ServeProcess>();
  const proxies: Haproxy[] = [];
  let folder = '';
  let sentinelPort = 0;
  let proxy: Haproxy;
  const read = (path: string): string => readFileSync(join(folder, path), 'utf8').trim();
  const appLogin = (): string => `AUTH app ${read('app.token')}`;
  const appUrl = (): string => `redis://app:${read('app.token')}@${host}:${proxy.port}`;

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), 'proxy-'));
    const ports = await findFreePorts(ids.length + 1);
    sentinelPort = ports.at(-1) ?? 0;
    const machines = ids.map((id, index) => `${id}=${host}:${ports[index]}`);
    const init = await runCommand(['init', folder, ...machines]);
    assert.equal(init.code, 0, init.stderr);
    for (const id of ids) {
      const place = { cwd: join(folder, id) };
      const sentinel = id === 'n1' ? ['--sentinel-listen', `${host}:${sentinelPort}`] : [];
      nodes.set(id, new ServeProcess(['serve', '--id', id, '--config', 'nodes.json', ...sentinel], place));
    }
    // A new replica counts toward a read quorum only once it has been compared with its peers.
    for (const node of nodes.values()) await node.waitForLog(/evidence\.restored/);
    proxy = await startProxy(join(folder, 'ca.crt'));
    await proxy.waitForMaster();
  });

  after(async () => {
    await Promise.all([...proxies.map(({ program }) => program.end()), ...ids.map(kill)]);
    rmSync(folder, { recursive: true, force: true });
  });

  async function startProxy(caPath: string): Promise<Haproxy> {
    const [port = 0] = await findFreePorts(1);
    const started = new Haproxy({ clusterFolder: folder, caPath, port });
    proxies.push(started);
    return started;
  }

  async function kill(id: string): Promise<void> {
    await nodes.get(id)?.end('SIGKILL');
  }

  /** Sends inline commands on a new connection to the proxy, and resolves to the replies. Tries again if the connection is cut. */
  function send(...commands: readonly string[]): Promise<readonly string[]> {
    return eventually(async () => {
      const socket = connect({ host, port: proxy.port });
      socket.write([...commands, 'QUIT', ''].join('\r\n'));
      const replies = (await text(socket)).trim().split('\r\n');
      assert.ok(replies.length > commands.length, replies.join('\n'));
      return replies.slice(0, -1);
    });
  }

  test('the proxy knows every node, and a client needs the token', async () => {
    const { traffic } = await proxy.readServers();
    assert.deepEqual(
      traffic.map((row) => row['svname']),
      ids,
    );
    assert.match(String(await send('GET key')), /^-NOAUTH /);
    assert.deepEqual(await send(appLogin(), 'PING'), ['+OK', '+PONG']);
  });

  test('a client that detects clusters finds one server', async () => {
    const replies = await send(appLogin(), 'CLUSTER SLOTS');
    assert.match(String(replies[1]), /^-ERR This instance has cluster support disabled/);
  });

  test('the kernel probes a silent connection to a node within 15 s', async () => {
    await eventually(async () => {
      const redis = new Redis(appUrl(), { retryStrategy: null }).on('error', () => {});
      try {
        const ports =
          / addr=\S+:(\d+) laddr=\S+:(\d+)/.exec(String(await redis.call('CLIENT', 'INFO'))) ?? [];
        const [from, to] = ports.slice(1).map((port) => Number(port).toString(16).padStart(4, '0'));
        // After the addresses come the state, the queues, and the timer. Timer 2 is the keepalive, in hundredths of a second.
        const row = new RegExp(`:${from} \\w+:${to} 01 \\S+ 02:(\\w+)`, 'i');
        const [, remaining = ''] = row.exec(readFileSync('/proc/net/tcp', 'utf8')) ?? [];
        assert.ok(Number.parseInt(remaining, 16) <= 1_500, `the keepalive timer is "${remaining}"`);
      } finally {
        redis.disconnect();
      }
    });
  });

  test('a proxy with the CA of another cluster refuses every node', async () => {
    const stranger = await startProxy(join(repositoryRoot, 'test', 'fixtures', 'client-tls', 'ca.crt'));
    await until(
      async () => {
        const { traffic } = await stranger.readServers();
        assert.deepEqual(listHealthy(traffic), []);
        // L6RSP is a failed TLS handshake.
        return traffic.length > 0 && traffic.every((row) => row['check_status']?.endsWith('L6RSP') === true);
      },
      () => stranger.program.output,
    );
    await stranger.program.end();
  });

  test('a new connection goes to the master, although an earlier node of the list is healthy', async (context) => {
    const login = { username: 'admin', password: read('admin.env').replace(/^.*:/, '') };
    const tls = { ca: read('ca.crt') };
    const sentinel = new Redis({ host, port: sentinelPort, tls, enableReadyCheck: false, ...login });
    sentinel.on('error', () => {});
    context.after(() => sentinel.disconnect());
    const moveMaster = async (): Promise<void> => {
      const runId = createHash('sha1').update('n1').digest('hex');
      // The proxy learns of a failover a second later. A second failover in that time would move the master back.
      if (String(await sentinel.call('SENTINEL', 'MASTER', 'mymaster')).includes(runId))
        await sentinel.call('SENTINEL', 'FAILOVER', 'mymaster');
    };
    await until(async () => {
      if ((await proxy.waitForMaster()) === 'n1') await eventually(moveMaster);
      const earlier = await proxy.readServers();
      await send('PING');
      const later = await proxy.readServers();
      const [master = 'n1', ...others] = listHealthy(earlier.master);
      const isSettled = others.length === 0 && listHealthy(earlier.traffic).length === ids.length;
      // The connection proves nothing if a check has changed its result meanwhile, or if the proxy had to try again.
      const [stateBefore, stateAfter] = [earlier, later].map((servers) =>
        [...servers.traffic, ...servers.master].map((row) =>
          ['status', 'chkdown', 'wretr', 'wredis'].map((column) => row[column]),
        ),
      );
      const upCount = earlier.master.filter((row) => row['status'] !== 'DOWN').length;
      if (master === 'n1' || !isSettled || upCount > 1 || !isDeepStrictEqual(stateBefore, stateAfter))
        return false;
      const chosen = later.traffic.filter((row, index) => row['stot'] !== earlier.traffic[index]?.['stot']);
      assert.deepEqual(
        chosen.map((row) => row['svname']),
        [master],
      );
      return true;
    });
  });

  test('a client continues after its node is killed, and no acknowledged write is lost', async (context) => {
    const redis = new Redis(appUrl()).on('error', () => {});
    context.after(() => redis.disconnect());
    const acknowledged: string[] = [];
    let keyCount = 0;
    let lastError: unknown;
    const writeBatch = async (): Promise<void> => {
      const keys = Array.from({ length: 10 }, () => `key-${keyCount++}`);
      const write = (key: string): Promise<unknown> =>
        redis.set(key, key).then(
          () => acknowledged.push(key),
          (error: unknown) => (lastError = error),
        );
      await Promise.all(keys.map(write));
    };
    const writeMore = async (): Promise<void> => {
      const goal = acknowledged.length + writesPerPhase;
      await until(
        () => writeBatch().then(() => acknowledged.length >= goal),
        () => `${String(lastError)}\n${proxy.program.output}`,
      );
    };

    await writeMore();
    // This is the master, unless the master has moved since the client connected.
    const usedId = await eventually(async () => {
      const used = (await proxy.readServers()).traffic.filter((row) => row['scur'] !== '0');
      assert.equal(used.length, 1);
      return used[0]?.['svname'] ?? '';
    });
    await Promise.all([writeBatch(), kill(usedId)]);
    await writeMore();
    for (const key of acknowledged) assert.equal(await eventually(() => redis.get(key)), key);
  });
});
