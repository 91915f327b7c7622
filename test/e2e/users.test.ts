/**
 * Users on real nodes that run already, with the clients that people use: curl, a browser, `ioredis`, `@redis/client`,
 * `redis-cli`, the client library and the command line. Where a program is missing its test says so and is skipped.
 */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { after, before, describe, test } from 'node:test';
import { createClient } from '@redis/client';
import { Redis } from 'ioredis';
import type { Page } from 'playwright-core';

import { withoutProgram } from '../support/skips.ts';
import { hasStatus } from '../../src/program/api-client/key-client.ts';
import { logPathOf } from '../../src/server/local-cluster/node-log.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { waitUntil } from '../../src/program/wait-until.ts';
import { connect, StoreError } from '../../src/client/client.ts';
import { until } from '../support/wait.ts';
import { withoutBrowser, openPage, startBrowser } from './browser.ts';
import { patientTiming, waitTimeoutMs } from './wait-timeout.ts';
import { runCommand, type CommandResult } from './run-command.ts';

const host = '127.0.0.1';
const patient = { timeoutMs: waitTimeoutMs };

describe('a cluster that gets users while it runs', () => {
  let cluster: TemporaryCluster;
  let token = '';
  before(async () => {
    cluster = await TemporaryCluster.create({ nodes: 3, settings: { timing: patientTiming } });
    await cluster.start();
    assert.ok(hasStatus(await cluster.client('n1').put('cart/1', 'apples'), 204));
    await user('add', 'ops', '--admin', 'root\r\n');
    await user('add', 'alice', '--write', 'cart/', '--into', cluster.local.configPath, 'secret');
    await user('add', 'prometheus', '--monitor', 'figures');
    token = (await user('add', 'ci', '--read', '', '--token', '')).stdout.trim();
    await allKnow(async (id) => {
      const headers = { Authorization: `Bearer ${token}` };
      return (await fetch(`${urlOf(id)}/kv/cart/1`, { headers })).status === 200 && !(await isOpen(id));
    });
  });
  after(() => cluster.remove());

  /** Runs `mini-dynamo user` on the file of the cluster; the last word is what the command reads. */
  async function user(...words: readonly string[]): Promise<CommandResult> {
    const place = words[0] === 'add' ? '--into' : '--from';
    const given = ['user', ...words.slice(0, -1), place, cluster.local.configPath];
    const result = await runCommand(given, { input: words.at(-1) ?? '' });
    assert.equal(result.code, 0, result.stderr);
    return result;
  }

  async function allKnow(isKnown: (id: string) => Promise<boolean>): Promise<void> {
    const know = async (): Promise<boolean> => (await Promise.all(cluster.ids.map(isKnown))).every(Boolean);
    await until(know);
  }

  const isOpen = async (id: string): Promise<boolean> =>
    hasStatus(await cluster.client(id).get('cart/1'), 200);
  const portOf = (id: string): number => cluster.node(id).address.port;
  const urlOf = (id: string): string => `http://${host}:${portOf(id)}`;

  function run(program: string, ...words: readonly string[]): string {
    const { stdout, stderr } = spawnSync(program, words, { encoding: 'utf8' });
    return stdout + stderr;
  }

  test(
    'curl authenticates with a password or a token, and is told what is missing',
    { skip: withoutProgram('curl') },
    () => {
      const status = (...words: readonly string[]): string =>
        run('curl', '-s', '-o', '/dev/null', '-w', '%{http_code}', ...words);
      const key = `${urlOf('n2')}/kv/cart/1`;
      assert.equal(status(`${urlOf('n1')}/ready`), '200');
      assert.equal(status(key), '401');
      assert.equal(status('-u', 'alice:wrong', key), '401');
      assert.equal(status('-u', 'alice:secret', key), '200');
      assert.equal(status('-u', 'alice:secret', `${urlOf('n2')}/kv/other`), '403');
      assert.equal(status('-u', 'alice:secret', `${urlOf('n2')}/metrics`), '403');
      assert.equal(status('-H', `Authorization: Bearer ${token}`, key), '200');
      assert.equal(status('-H', `Authorization: Bearer ${token}`, '-T', '/dev/null', key), '403');
      assert.equal(status('-u', 'ops:root', `${urlOf('n2')}/metrics`), '200');
      assert.equal(status('-u', 'prometheus:figures', `${urlOf('n2')}/metrics`), '200');
      assert.equal(status('-u', 'prometheus:figures', key), '403');
    },
  );

  test('ioredis and node-redis authenticate, also in cluster mode', async (context) => {
    const login = { username: 'alice', password: 'secret' };
    const first = new Redis({ host, port: portOf('n1'), ...login });
    const many = new Redis.Cluster([{ host, port: portOf('n1') }], {
      redisOptions: { ...login, connectionName: 'cluster-mode' },
      slotsRefreshTimeout: waitTimeoutMs,
    });
    const second = await createClient({
      url: `redis://alice:secret@${host}:${portOf('n3')}`,
      socket: { connectTimeout: waitTimeoutMs },
    }).connect();
    context.after(() => [first.disconnect(), many.disconnect(), second.destroy()]);
    assert.equal(await first.set('cart/2', 'pears'), 'OK');
    assert.equal(await second.get('cart/2'), 'pears');
    assert.equal(await many.get('cart/2'), 'pears');
    await assert.rejects(first.set('other', 'x'), /NOPERM No permissions to access a key/);
    await assert.rejects(second.multi().set('cart/2', 'x').get('other').exec(), /EXECABORT|NOPERM/);
    assert.equal(await first.get('cart/2'), 'pears');

    const wrong = createClient({
      url: `redis://alice:wrong@${host}:${portOf('n1')}`,
      socket: { reconnectStrategy: false },
    });
    wrong.on('error', () => undefined);
    await assert.rejects(wrong.connect(), /WRONGPASS/);
  });

  test('redis-cli authenticates', { skip: withoutProgram('redis-cli') }, () => {
    const cli = (...words: readonly string[]): string =>
      run('redis-cli', '--no-auth-warning', '-p', String(portOf('n1')), ...words);
    const whoami = cli('--user', 'alice', '--pass', 'secret', 'acl', 'whoami');
    assert.equal(whoami, 'alice\n');
    assert.match(cli('get', 'cart/1'), /^NOAUTH/);
    assert.match(cli('-3', '--user', 'ci', '--pass', token, 'get', 'cart/1'), /^"?apples"?\n/);
    assert.match(cli('--user', 'alice', '--pass', 'wrong', 'ping'), /WRONGPASS/);
  });

  test('the client library and the commands authenticate', async () => {
    const urls = cluster.ids.map(urlOf);
    const db = connect(urls, { user: 'alice', password: 'secret', ...patient });
    await db.put('cart/3', 'plums');
    assert.equal(
      (await connect(`http://ci:${token}@${host}:${portOf('n2')}`, patient).get('cart/3'))?.value,
      'plums',
    );
    const isRefused = (code: string) => (error: unknown) =>
      error instanceof StoreError && error.code === code;
    await assert.rejects(db.put('other', 'x'), isRefused('PERMISSION_DENIED'));
    await assert.rejects(connect(urls, patient).get('cart/3'), isRefused('LOGIN_REQUIRED'));

    const place = ['--config', cluster.local.configPath];
    const got = await runCommand(['get', 'cart/3', ...place, '--user', 'alice:secret']);
    assert.equal(got.stdout, 'plums', got.stderr);
    const refused = await runCommand(['get', 'cart/3', ...place]);
    assert.equal(refused.code, 3);
    assert.match(
      refused.stderr,
      /authentication required.*\nGive credentials with --user <name:password>, or in MINI_DYNAMO/,
    );
    for (const login of ['ops:root', 'prometheus:figures']) {
      const status = await runCommand(['status', ...place, '--user', login]);
      assert.match(status.stdout, /^n3 .* yes +yes +\d/m, status.stderr);
    }
    const up = await runCommand(['up', ...place, '--data-dir', cluster.local.dataRoot, '--user', 'ops:root']);
    assert.deepEqual([up.code, up.stderr], [0, '']);
  });

  test(
    'the console works in a browser whose user has logged in',
    { skip: withoutBrowser() },
    async (context) => {
      const browser = await startBrowser();
      context.after(() => browser.close());
      const logIn = async (name: string, password: string): Promise<Page> => {
        const opened = await openPage(browser);
        await opened.goto(urlOf('n1'));
        await opened.getByLabel('Name, unless').fill(name);
        await opened.getByLabel('Password').fill(password);
        await opened.keyboard.press('Enter');
        return opened;
      };
      const page = await logIn('ops', 'root');
      await page.locator('.health', { hasText: 'All 3 nodes are up' }).waitFor();
      await page.locator('#key').fill('cart/1');
      await page.locator('#key').press('Enter');
      await waitUntil(async () => (await page.locator('#value').inputValue()) === 'apples', {
        timeoutMs: waitTimeoutMs,
      });
      assert.equal(await page.locator('#value').inputValue(), 'apples');

      const narrow = await logIn('alice', 'secret');
      await narrow.locator('.health', { hasText: 'The cluster is available.' }).waitFor();
      await narrow.getByRole('treeitem', { name: 'cart/' }).waitFor();
    },
  );

  test('a removed user is locked out within seconds, and a broken file changes nothing', async () => {
    const path = cluster.local.configPath;
    const good = await readFile(path, 'utf8');
    await writeFile(path, good.slice(0, -20));
    const isLogged = async (id: string): Promise<boolean> =>
      (await readFile(logPathOf(cluster.dataDirectory(id)), 'utf8')).includes('users.not-reloaded');
    await allKnow(isLogged);
    const db = connect(urlOf('n1'), { user: 'alice', password: 'secret', ...patient });
    assert.equal((await db.get('cart/1', { as: 'text' }))?.value, 'apples');
    await writeFile(path, good);
    await user('remove', 'alice', '');
    const isOut = async (id: string): Promise<boolean> =>
      (await fetch(`${urlOf(id)}/kv/cart/1`, { headers: { Authorization: `Basic ${btoa('alice:secret')}` } }))
        .status === 401;
    await allKnow(isOut);
    const log = await readFile(logPathOf(cluster.dataDirectory('n1')), 'utf8');
    assert.match(log, /access\.refused {2}"alice" was refused: SET without permission/);
    assert.doesNotMatch(log, /secret|wrong"|mdt_/);
  });
});
