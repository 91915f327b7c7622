/** What Sentinel clients get on the wire, with and without a login. */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test, type TestContext } from 'node:test';
import { createAccess } from '../../../../test/support/access/known-users.ts';
import {
  call,
  multibulk,
  next,
  startRedisHarness,
  type RedisHarness,
} from '../../../../test/support/redis/test-harness.ts';
import type { NodeId } from '../../../core/config.ts';
import type { MasterListener } from '../../../node/master/master-tracker.ts';
import { getRequiredPermission } from '../../command/command.ts';
import { commands } from '../table/command-table.ts';
import type { RedisFrontendConfig } from '../redis-server.ts';
import { sentinelChannels } from './sentinel-channels.ts';
import { startTestNode } from '../../../../test/support/node/test-node.ts';
import { reportSampleStatus } from '../../../../test/support/frontends/sample-status.ts';

type Harness = RedisHarness & { name(id: string | undefined): void };

/** The frontend of `n1`, which names `n2`. */
async function start(context: TestContext, config: Partial<RedisFrontendConfig> = {}): Promise<Harness> {
  const node = reportSampleStatus(await startTestNode(context));
  let masterId = 'n2' as NodeId | undefined;
  let listener: MasterListener | undefined;
  node.master.getMaster = () => masterId;
  node.master.follow = (given) => (listener = given).onMasterChange(masterId);
  const harness = await startRedisHarness(context, { node, ...config });
  return { ...harness, name: (id) => listener?.onMasterChange((masterId = id as NodeId | undefined)) };
}

test('any master name resolves to the current master, with the fields of Redis in their order', async (context) => {
  const harness = await start(context);
  const client = await harness.connect();
  assert.deepEqual(await call(client, 'sentinel Get-Master-Addr-By-Name any'), ['127.0.0.1', '9002']);
  const master = (await call(client, 'SENTINEL MASTER any')) as string[];
  assert.match(
    master.join(' '),
    /^name any ip 127.0.0.1 port 9002 runid [\da-f]{40} flags master .*num-slaves 0 num-other-sentinels 2 quorum 2$/,
  );
  const masters = await call(client, 'SENTINEL MASTERS');
  assert.deepEqual(masters, [master.with(1, 'mymaster'), master.with(1, 'shop')]);
  for (const arg of ['REPLICAS', 'SLAVES']) assert.deepEqual(await call(client, `SENTINEL ${arg} any`), []);
  assert.match(
    await harness.call('SENTINEL', 'MASTER'),
    /^-ERR wrong number of arguments for 'sentinel\|master'/,
  );
  assert.match(await harness.call('SENTINEL', 'FAILOVER', 'any'), /^-ERR unknown subcommand 'FAILOVER'/);
  await call(client, 'HELLO 3');
  client.send(multibulk('SENTINEL', 'MASTER', 'any'));
  assert.match(await client.reply(), /^%10\r\n/);
});

test('the other nodes are listed as sentinels, once per node, at addresses that the client can reach', async (context) => {
  const members = [
    { ids: ['n1', 'n1-2'], host: 'one', port: 1 },
    { ids: ['n2', 'n2-2'], host: '0.0.0.0', port: 2 },
    { ids: ['n4'], host: 'four', port: 4 },
  ];
  const client = await (await start(context, { members })).connect();
  const listed = (await call(client, 'SENTINEL SENTINELS any')) as string[][];
  assert.deepEqual(
    listed.map((entry) => [entry[3], entry[5], entry[9]].join(' ')),
    ['127.0.0.1 2 sentinel', 'four 4 sentinel,s_down,disconnected'],
  );
});

test('a node that knows no master replies so that clients ask the next sentinel', async (context) => {
  const harness = await start(context);
  harness.name(undefined);
  assert.equal(await harness.call('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', 'any'), '*-1\r\n');
  assert.equal(await harness.call('SENTINEL', 'MASTERS'), '*0\r\n');
  assert.match(await harness.call('SENTINEL', 'MASTER', 'any'), /^-MASTERDOWN /);
});

test('subscribers are notified of a failover under each name in use, unless the name could forge an address', async (context) => {
  const harness = await start(context);
  const [channel, pattern] = [await harness.connect(), await harness.connect()];
  for (const name of ['mymaster 0 0 evil 1', 'jobs']) await harness.call('SENTINEL', 'MASTER', name);
  await call(channel, 'SUBSCRIBE +switch-master');
  await call(pattern, 'PSUBSCRIBE [-+]sdown');
  for (const id of [undefined, 'n2', 'n3']) harness.name(id);
  const names = ['mymaster', 'shop', 'jobs'];
  for (const name of names) {
    assert.deepEqual(await next(channel), [
      'message',
      '+switch-master',
      `${name} 127.0.0.1 9002 127.0.0.1 9003`,
    ]);
  }
  assert.deepEqual(await call(channel, 'PING'), ['pong', '']);
  for (const event of ['+sdown', '-sdown', '+sdown']) {
    for (const name of names) {
      assert.deepEqual(await next(pattern), [
        'pmessage',
        '[-+]sdown',
        event,
        `master ${name} 127.0.0.1 9002`,
      ]);
    }
  }
});

test('before a login exactly the documented commands are answered', async (context) => {
  const harness = await start(context, { access: createAccess({ ops: { isAdmin: true } }).access });
  const open = commands.flatMap((command) => [
    ...(getRequiredPermission(command) === 'none' ? [command.name] : []),
    ...[...command.permissions].flatMap(([arg, needs]) =>
      arg !== '' && needs === 'none' ? [`${command.name} ${arg}`] : [],
    ),
  ]);
  const queries = ['masters', 'master', 'get-master-addr-by-name', 'sentinels', 'replicas', 'slaves'];
  assert.deepEqual(open, ['hello', 'quit', 'reset', 'auth', ...queries.map((arg) => `sentinel ${arg}`)]);
  const page = readFileSync(
    new URL('../../../../docs/operations/high-availability.md', import.meta.url),
    'utf8',
  );
  for (const arg of queries) {
    assert.match(await harness.call('SENTINEL', arg, ...(arg === 'masters' ? [] : ['any'])), /^\*/);
    assert.ok(page.includes(`\`${arg.toUpperCase()}`), arg);
  }
  for (const name of sentinelChannels) {
    for (const command of ['SUBSCRIBE', 'PSUBSCRIBE'])
      assert.match(await harness.call(command, name), /^\*3/);
    assert.ok(page.includes(`\`${name}\``), name);
  }
  const refused = [
    ...[
      'PING',
      'INFO',
      'ROLE',
      'HELLO 3',
      'CLUSTER SLOTS',
      'SENTINEL HELP',
      'GET a',
      'UNSUBSCRIBE',
      'PUBSUB CHANNELS',
    ],
    ...[
      'SUBSCRIBE +switch-master news',
      'PSUBSCRIBE *',
      'PSUBSCRIBE +*',
      'SSUBSCRIBE +switch-master',
      'PUBLISH +switch-master x',
    ],
  ];
  for (const request of refused)
    assert.match(await harness.call(...request.split(' ')), /^-NOAUTH /, request);
});

test("a subscriber without permission for a channel gets the node's events, but no messages from clients", async (context) => {
  const harness = await start(context, {
    access: createAccess({ guest: {}, ops: { isAdmin: true } }).access,
  });
  const [stranger, guest, ops] = [await harness.connect(), await harness.connect(), await harness.connect()];
  await call(guest, 'AUTH guest guest-token');
  await call(ops, 'AUTH ops ops-token');
  for (const client of [stranger, guest]) await call(client, 'SUBSCRIBE +switch-master');
  await call(ops, 'PUBLISH +switch-master forged');
  harness.name('n1');
  for (const client of [stranger, guest]) {
    assert.deepEqual(await next(client), [
      'message',
      '+switch-master',
      'mymaster 127.0.0.1 9002 127.0.0.1 9001',
    ]);
    await next(client);
    assert.deepEqual(await call(client, 'PING'), ['pong', '']);
    assert.deepEqual(await call(client, 'UNSUBSCRIBE'), ['unsubscribe', '+switch-master', 0]);
  }
});
