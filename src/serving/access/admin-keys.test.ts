/** The keys that only an administrator may change: through each frontend, and through `import` and `restore --merge`. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { runCommand, type CommandResult } from '../../../test/e2e/run-command.ts';
import { createAccess } from '../../../test/support/access/known-users.ts';
import {
  backUpNodes,
  startStoredNode,
  temporaryFolder,
} from '../../../test/support/frontends/stored-node.ts';
import { startHarness } from '../../../test/support/frontends/test-harness.ts';
import {
  call,
  multibulk,
  startRedisHarness,
  type RedisHarness,
} from '../../../test/support/redis/test-harness.ts';

const adminKeys = ['@db0/functions', '@db0/notify-keyspace-events'];
const library = (name: string): string =>
  `#!lua name=${name}\nredis.register_function('${name}', function(_, args) return redis.call(unpack(args)) end)`;

interface Store {
  /** Its `call` runs as the administrator. */
  readonly redis: RedisHarness;
  readonly url: string;
  readonly run: (words: readonly string[], input?: string) => Promise<CommandResult>;
}

async function startStore(
  context: TestContext,
  libraries: readonly string[],
  events: string,
): Promise<Store> {
  const { access } = createAccess({
    ops: { isAdmin: true },
    app: { write: [''], mayFlush: true },
    default: { write: [''] },
  });
  const harness = await startRedisHarness(context, { access, mayFlush: true });
  const admin = await harness.connect();
  const redis: RedisHarness = {
    ...harness,
    call: (...args) => {
      admin.send(multibulk(...args));
      return admin.reply();
    },
  };
  const { port } = await startHarness(context, { node: redis.node, access, redis: redis.frontend.gateway });
  await redis.call('AUTH', 'ops', 'ops-token');
  for (const name of libraries) assert.match(await redis.call('FUNCTION', 'LOAD', library(name)), /^\$/);
  assert.equal(await redis.call('CONFIG', 'SET', 'notify-keyspace-events', events), '+OK\r\n');
  const run: Store['run'] = (words, input = '') =>
    runCommand([...words, '--addr', `127.0.0.1:${port}`], { input });
  return { redis, url: `http://127.0.0.1:${port}`, run };
}

test('a user who may write all keys can read the functions and the event setting, but change them on no path', async (context) => {
  const { redis, url } = await startStore(context, ['run'], 'Ex');
  const app = await redis.connect();
  await call(app, 'AUTH app app-token');
  const send = (method: string, path: string, body?: unknown): Promise<Response> =>
    fetch(url + path, {
      method,
      headers: { authorization: 'Bearer app-token', 'content-type': 'application/json' },
      ...(body !== undefined && { body: JSON.stringify(body) }),
    });
  const readValues = (): unknown => adminKeys.map((key) => redis.node.records.get(key)?.version.value);
  const before = readValues();
  await call(app, 'RPUSH list 1');
  for (const key of adminKeys) {
    for (const request of [
      `SET ${key} x`,
      `MSET a x ${key} x`,
      `DEL ${key}`,
      `EXPIRE ${key} 1`,
      `RENAME ${key} a`,
      `MOVE ${key} 1`,
      `COPY list ${key} REPLACE`,
      `SORT list STORE ${key}`,
    ]) {
      for (const prefix of ['', 'FCALL run 0 ', 'EVAL "return redis.call(unpack(ARGV))" 0 '])
        assert.match(String(await call(app, prefix + request)), /NOPERM/, prefix + request);
      assert.match(
        await (await send('POST', '/commands', { commands: [request.split(' ')] })).text(),
        /NOPERM/,
      );
      assert.match(
        await (await send('POST', '/redis/multi-exec', [request.split(' ')])).text(),
        /NOPERM|EXECABORT/,
      );
    }
    for (const request of ['SELECT 1', 'SET a x']) await call(app, request);
    assert.match(String(await call(app, `COPY a ${key} DB 0 REPLACE`)), /NOPERM/);
    await call(app, 'SELECT 0');
    for (const path of [`/kv/${key}`, `/kv/${encodeURIComponent(key)}`]) {
      for (const method of ['PUT', 'POST', 'DELETE']) assert.equal((await send(method, path)).status, 403);
      assert.equal((await send('GET', path)).status, 200);
    }
    assert.equal((await send('POST', '/keys', { changes: [{ key, value: 'x' }] })).status, 403);
    assert.ok((await (await send('GET', '/keys')).text()).includes(key));
  }
  for (const request of ['SET @db0/functions2 x', 'SET @db0/follow/a x', 'SET @db0/scripts x', 'FLUSHALL'])
    assert.equal(await call(app, request), 'OK');
  assert.deepEqual(readValues(), before);
  assert.equal(await redis.call('DEL', ...adminKeys), ':2\r\n');
});

for (const tool of ['import', 'restore'] as const) {
  test(`without admin, ${tool} skips these keys if they are equal, and otherwise names them and writes the rest [slow]`, async (context) => {
    const source = await startStore(context, ['a', 'b'], 'Ex');
    await source.redis.call('SET', 'cart', 'x');
    const input = tool === 'import' ? (await source.run(['export', '--user', 'app:app-token'])).stdout : '';
    const words =
      tool === 'import' ? ['import'] : ['restore', await backUp(context, source), '--merge', '--partial'];
    for (const [libraries, events, options, named] of [
      [['b', 'a'], 'Ex', ['--user', 'app:app-token'], []],
      [['a'], 'Kg', ['--user', 'app:app-token', '--overwrite'], adminKeys],
      [['a', 'b', 'c'], 'Ex', [], adminKeys.slice(0, 1)],
      [[], '', ['--user', 'ops:ops-token'], []],
    ] as const) {
      const target = await startStore(context, libraries, events);
      const { code, stderr } = await target.run([...words, ...options], input);
      assert.deepEqual(
        adminKeys.filter((key) => stderr.includes(`changing ${key} needs the admin permission`)),
        named,
        stderr,
      );
      assert.equal(code, named.length === 0 ? 0 : 1, stderr);
      assert.equal(await target.redis.call('GET', 'cart'), '$1\r\nx\r\n');
    }
  });
}

test('libraries that span several lines of an export are compared as a whole [slow]', async (context) => {
  const { run } = await startStore(context, ['a', 'b'], '');
  const lines = ['a', 'b'].map(
    (name, first) => `${JSON.stringify({ key: adminKeys[0], first, hash: { [name]: library(name) } })}\n`,
  );
  assert.equal((await run(['import'], lines.join(''))).code, 0);
  assert.equal((await run(['import'], lines[0])).code, 1);
});

test('an anonymous user exports these keys, although it may not read the settings of the cluster [slow]', async (context) => {
  const { run } = await startStore(context, ['a'], 'Ex');
  const { code, stderr } = await run(['export']);
  assert.deepEqual({ code, stderr }, { code: 0, stderr: '2 keys exported\n' });
  const refused = await run(['export', '--user', 'app:wrong']);
  assert.equal(refused.code, 1);
  assert.doesNotMatch(refused.stderr, /exported|--from/);
});

async function backUp(context: TestContext, { redis }: Store): Promise<string> {
  const folder = await temporaryFolder(context);
  const node = await startStoredNode(context, { id: 'n1', folder });
  for (const record of await redis.node.records.list()) await node.store.merge(record);
  return (await backUpNodes(folder, [node])).backup;
}
