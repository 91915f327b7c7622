/** What clients of the Sentinel port get on the wire. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { test, type TestContext } from 'node:test';
import * as fc from 'fast-check';
import { createAccess, createUsers } from '../../../../test/support/access/known-users.ts';
import { call, multibulk, next, RawRedisClient } from '../../../../test/support/redis/test-harness.ts';
import type { NodeId } from '../../../core/config.ts';
import type { FailoverOutcome, MasterListener } from '../../../node/master/master-tracker.ts';
import { Access } from '../../../serving/access/access.ts';
import { commands } from '../table/command-table.ts';
import { SentinelPort, type SentinelPortOptions } from './sentinel-port.ts';
import { type TestNode, startTestNode } from '../../../../test/support/node/test-node.ts';
import { reportSampleStatus } from '../../../../test/support/frontends/sample-status.ts';
import { withOverrides } from '../../../sim/with-overrides.ts';

interface Harness {
  readonly port: SentinelPort;
  /** The state that the node's master tracker reports. */
  readonly state: {
    master?: string;
    healthy: string[];
    problem?: string;
    outcome: FailoverOutcome;
    failovers: number;
  };
  readonly counts: readonly string[];
  readonly sockets: readonly Socket[];
  /** Tells the port that `state` has changed. */
  announce(): void;
  connect(): Promise<RawRedisClient>;
}

/** The Sentinel port of `n1`, which names `n2`. Of its peers, only `n2` has a Sentinel port. */
async function start(context: TestContext, options: Partial<SentinelPortOptions> = {}): Promise<Harness> {
  const node = reportSampleStatus(await startTestNode(context));
  const state: Harness['state'] = {
    master: 'n2',
    healthy: ['n1', 'n2', 'n3'],
    outcome: 'started',
    failovers: 0,
  };
  let listener: MasterListener | undefined;
  const master: TestNode['master'] = withOverrides(node.master, {
    term: 7,
    get healthyNodes() {
      return state.healthy as NodeId[];
    },
    getMaster: () => state.master as NodeId | undefined,
    follow: (given) => (listener = given).onMasterChange(master.getMaster()),
    unhealthyReason: () => state.problem,
    failOver: () => (state.failovers++, state.outcome),
    hasSteppedDown: () => false,
    sentinelPortOf: (peer) => (peer === 'n2' ? 26_380 : undefined),
  });
  const counts: string[] = [];
  const observer = { log: () => {}, count: (name: string) => void counts.push(name) };
  const port = new SentinelPort({
    node: { id: node.id, master, peers: () => node.peers(), wallNow: () => node.wallMs },
    members: () => [1, 2, 3].map((index) => ({ ids: [`n${index}`], host: `10.0.0.${index}`, port: 9_001 })),
    access: new Access({ observer }),
    ...{ needsLogin: false, machineHost: undefined, downAfterMs: 2_000, masterNames: [], observer },
    ...options,
  });
  const sockets: Socket[] = [];
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    sockets.push(socket);
    port.accept(socket);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  context.after(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  const connect = async (): Promise<RawRedisClient> => {
    const client = new RawRedisClient((server.address() as AddressInfo).port);
    context.after(() => client.close());
    await client.connected;
    return client;
  };
  let announced = state.master;
  const announce = (): void => {
    if (announced !== state.master) listener?.onMasterChange(master.getMaster());
    announced = state.master;
    listener?.onHealthChange?.();
  };
  return { port, state, counts, sockets, announce, connect };
}

function raw(client: RawRedisClient, request: string): Promise<string> {
  client.send(multibulk(...request.split(' ')));
  return client.reply();
}

async function entries(client: RawRedisClient, request: string): Promise<readonly string[]> {
  return ((await call(client, request)) as string[][]).map((fields) => fields.join(' '));
}

test('an IPv4 client of a port that listens on IPv6 too is known by its IPv4 address', async (context) => {
  const members = () => [{ ids: ['n2'], host: 'n2', port: 9_002 }];
  const { connect, port } = await start(context, { members, machineHost: '172.18.0.1' });
  const accept = port.accept.bind(port);
  context.mock.method(port, 'accept', (socket: Socket) =>
    accept(
      Object.defineProperties(socket, {
        remoteAddress: { value: '::ffff:172.18.0.1' },
        localAddress: { value: '::ffff:172.18.0.2' },
      }),
    ),
  );
  const client = await connect();
  assert.match(await raw(client, 'CLIENT INFO'), / addr=172\.18\.0\.1:\d+ laddr=172\.18\.0\.2:/);
  assert.deepEqual(await call(client, 'SENTINEL get-master-addr-by-name mymaster'), ['127.0.0.1', '9002']);
});

const users = { app: { write: [''], channels: [''] }, ops: { isAdmin: true } };

test('INFO, ROLE and HELLO say sentinel, without a login', async (context) => {
  const harness = await start(context, { access: createAccess(users).access, masterNames: ['jobs'] });
  const client = await harness.connect();
  assert.deepEqual(await call(client, 'ROLE'), ['sentinel', ['mymaster', 'shop', 'jobs']]);
  const info = await raw(client, 'INFO');
  assert.match(info, /redis_mode:sentinel\r\n[^]*sentinel_masters:3\r\n/);
  assert.match(info, /master2:name=jobs,status=ok,address=10.0.0.2:9001,slaves=2,sentinels=2\r\n/);
  assert.ok(info.includes(`run_id:${String(await call(client, 'SENTINEL MYID'))}\r\n`));
  assert.doesNotMatch(await raw(client, 'INFO Sentinel'), /redis_mode/);
  // redis-py opens its connections like this.
  assert.match(await raw(client, 'HELLO 3'), /^%6\r\n[^]*mode\r\n\$8\r\nsentinel\r\n\$7\r\nmodules/);
  assert.equal(await raw(client, 'CLIENT SETINFO LIB-NAME redis-py'), '+OK\r\n');
  assert.match(await raw(client, 'CLIENT INFO'), / resp=3 lib-name=redis-py /);
  assert.match(await raw(client, 'SENTINEL MASTERS'), /^\*3\r\n%11\r\n/);
});

test("StackExchange.Redis's handshake finds a sentinel, the master and the other sentinels", async (context) => {
  const client = await (await start(context, { access: createAccess(users).access })).connect();
  const handshake = [
    'SENTINEL MASTERS',
    'INFO replication',
    'INFO server',
    'PING',
    'SENTINEL GET-MASTER-ADDR-BY-NAME mymaster',
  ];
  client.send(Buffer.concat(handshake.map((request) => multibulk(...request.split(' ')))));
  const [masters = '', replication, server = '', pong, address] = await client.replies(handshake.length);
  assert.match(masters, /^\*2\r\n/);
  assert.equal(replication, '$0\r\n\r\n');
  assert.match(server, /\nredis_mode:sentinel\r/);
  assert.deepEqual([pong, address], ['+PONG\r\n', '*2\r\n$8\r\n10.0.0.2\r\n$4\r\n9001\r\n']);
  assert.match((await entries(client, 'SENTINEL SENTINELS mymaster')).join(), / ip 10.0.0.2 port 26380 /);
  for (const channel of ['__Booksleeve_MasterChanged', '+switch-master', '+sentinel']) {
    assert.match(await raw(client, `SUBSCRIBE ${channel}`), /^\*3\r\n\$9\r\nsubscribe/);
  }
});

test('the other healthy nodes are replicas, and only nodes with a Sentinel port are sentinels', async (context) => {
  const harness = await start(context);
  const client = await harness.connect();
  assert.match(
    ((await call(client, 'SENTINEL MASTER any')) as string[]).join(' '),
    /^name any ip 10.0.0.2 port 9001 runid \w{40} flags master .*config-epoch 7 num-slaves 2 num-other-sentinels 1 quorum 2$/,
  );
  assert.equal((await entries(client, 'SENTINEL SENTINELS any')).length, 1);
  harness.state.healthy = ['n2', 'n3'];
  for (const arg of ['REPLICAS', 'SLAVES']) {
    assert.match(
      (await entries(client, `SENTINEL ${arg} any`)).join(),
      /^name 10.0.0.3:9001 ip 10.0.0.3 port 9001 runid \w{40} flags slave [^,]* master-link-status ok master-host 10.0.0.2 [^,]*$/,
    );
  }
  assert.match(await raw(client, 'SENTINEL CKQUORUM any'), /^\+OK \d usable Sentinels/);
  Object.assign(harness.state, { master: undefined, problem: 'it is alone' });
  assert.match(await raw(client, 'SENTINEL CKQUORUM any'), /^-NOQUORUM .*it is alone/);
  assert.match(await raw(client, 'SENTINEL MASTER any'), /^-MASTERDOWN /);
  assert.equal(await raw(client, 'SENTINEL GET-MASTER-ADDR-BY-NAME any'), '*-1\r\n');
  assert.equal(await raw(client, 'SENTINEL REPLICAS any'), '*0\r\n');
  assert.match(await raw(client, 'INFO'), /sentinel_masters:0\r\n/);
});

test('subscribers are notified of a failover and of replicas that come and go', async (context) => {
  const harness = await start(context);
  const client = await harness.connect();
  await call(client, 'PSUBSCRIBE *');
  for (const healthy of [
    ['n1', 'n3'],
    ['n1', 'n2', 'n3'],
    ['n1', 'n2'],
  ]) {
    Object.assign(harness.state, { master: 'n1', healthy });
    harness.announce();
  }
  client.send(multibulk('PING'));
  const heard: string[] = [];
  for (let event; (event = (await next(client)) as string[])[0] !== 'pong';)
    heard.push(event.slice(2).join(' '));
  assert.deepEqual(
    heard.filter((text) => text.includes('mymaster')),
    [
      '+sdown master mymaster 10.0.0.2 9001',
      '+switch-master mymaster 10.0.0.2 9001 10.0.0.1 9001',
      '+slave slave 10.0.0.2:9001 10.0.0.2 9001 @ mymaster 10.0.0.1 9001',
      '+sdown slave 10.0.0.3:9001 10.0.0.3 9001 @ mymaster 10.0.0.1 9001',
    ],
  );
  assert.match(await raw(client, 'ROLE'), /^-ERR Can't execute 'role'/);
  assert.deepEqual(await call(client, 'PUNSUBSCRIBE'), ['punsubscribe', '*', 0]);
  assert.deepEqual(await call(client, 'UNSUBSCRIBE'), ['unsubscribe', null, 0]);
});

test('no data command exists, even for an admin', async (context) => {
  const client = await (await start(context, { access: createAccess(users).access })).connect();
  await call(client, 'AUTH ops ops-token');
  const known: string[] = [];
  for (const { name } of commands.filter((command) => command.name !== 'quit')) {
    if (!(await raw(client, name)).startsWith('-ERR unknown command')) known.push(name);
  }
  const expected =
    'auth client hello info ping psubscribe publish punsubscribe role sentinel subscribe unsubscribe';
  assert.equal(known.toSorted().join(' '), expected);
  assert.match(await raw(client, 'PUBLISH +switch-master forged'), /^-ERR Only HELLO/);
  assert.match(await raw(client, 'SENTINEL SET mymaster quorum 1'), /^-ERR SENTINEL SET is not supported/);
});

test('FAILOVER needs an admin wherever users exist [slow]', async (context) => {
  const { access, logged } = createAccess(users);
  const harness = await start(context, { access });
  const client = await harness.connect();
  assert.match(await raw(client, 'SENTINEL FAILOVER mymaster'), /^-NOAUTH /);
  assert.match(await raw(client, 'AUTH ops wrong'), /^-WRONGPASS /);
  await call(client, 'AUTH app app-token');
  assert.match(await raw(client, 'SENTINEL FAILOVER mymaster'), /^-NOPERM /);
  assert.equal(harness.state.failovers, 0);
  await call(client, 'HELLO 2 AUTH ops ops-token');
  const replies = {
    started: '+OK',
    'in-progress': '-INPROG',
    'no-successor': '-NOGOODSLAVE',
  };
  for (const [outcome, reply] of Object.entries(replies)) {
    harness.state.outcome = outcome as FailoverOutcome;
    assert.equal((await raw(client, 'SENTINEL FAILOVER mymaster')).split(/\s/)[0], reply);
  }
  assert.ok(logged.some((line) => line.includes('ops asked for a Sentinel failover')));
  access.users = createUsers({ ...users, ops: {} });
  assert.match(await raw(client, 'SENTINEL FAILOVER mymaster'), /^-NOPERM /);
  access.users = undefined;
  assert.match(await raw(client, 'SENTINEL FAILOVER mymaster'), /^-NOGOODSLAVE /);
});

test('a login can be required, and a removed user receives no more events', async (context) => {
  const { access } = createAccess(users);
  const harness = await start(context, { access, needsLogin: true });
  const client = await harness.connect();
  for (const request of [
    'PING',
    'INFO',
    'ROLE',
    'HELLO 3',
    'SENTINEL MASTERS',
    'SUBSCRIBE +sdown',
    'CLIENT ID',
  ]) {
    assert.match(await raw(client, request), /^-NOAUTH /, request);
  }
  client.send(Buffer.concat([multibulk('AUTH', 'app', 'app-token'), multibulk('SUBSCRIBE', '+sdown')]));
  assert.match((await client.replies(2)).join(''), /^\+OK\r\n\*3/);
  access.users = createUsers({ ops: users.ops });
  harness.state.master = 'n1';
  harness.announce();
  assert.equal(await client.ended(), '');
});

test('large, stalled and HTTP requests end the connection, and subscriptions are limited', async (context) => {
  const harness = await start(context, {
    timeouts: { stallMs: 50, unreadReplyTimeoutMs: 60_000, lingerMs: 1_000 },
  });
  const endOf = async (bytes: string): Promise<string> => {
    const client = await harness.connect();
    client.send(bytes);
    return client.ended();
  };
  assert.match(
    await endOf(`*2\r\n$4\r\nPING\r\n$70000\r\n${'x'.repeat(70_000)}\r\n`),
    /^-ERR a request to a sentinel must be smaller/,
  );
  assert.match(await endOf('*1\r\n+PING\r\n'), /^-ERR Protocol error/);
  assert.equal(await endOf('*2\r\n$4\r\nPING\r\n'), '');
  assert.equal(await endOf('POST x HTTP/1.1\r\nSENTINEL FAILOVER mymaster\r\n'), '');
  assert.equal(await endOf('PING\r\nQUIT\r\nSENTINEL FAILOVER mymaster\r\n'), '+PONG\r\n+OK\r\n');
  assert.equal(harness.state.failovers, 0);
  const client = await harness.connect();
  const channels = Array.from({ length: 129 }, (_, index) => index).join(' ');
  for (const names of [channels, 'x'.repeat(257)])
    assert.match(await raw(client, `SUBSCRIBE ${names}`), /^-ERR a connection/);
  assert.equal(await raw(client, 'PING'), '+PONG\r\n');
});

test('a client that reads no replies is throttled, and then disconnected [slow]', async (context) => {
  const harness = await start(context, {
    timeouts: { stallMs: 60_000, unreadReplyTimeoutMs: 200, lingerMs: 1_000 },
  });
  const client = await harness.connect();
  client.socket.pause();
  client.send('INFO\r\n'.repeat(200_000));
  while (harness.sockets[0]?.destroyed !== true) {
    assert.ok((harness.sockets[0]?.writableLength ?? 0) < 100_000);
    await new Promise(setImmediate);
  }
  assert.deepEqual(harness.counts, ['redis.disconnected.not_reading']);
});

test('every pipelined request gets one reply, however the input is split, even after a half-close [slow]', async (context) => {
  const harness = await start(context);
  const arg = fc.oneof(
    fc.constantFrom('MASTER', 'SETINFO', 'SETNAME', 'AUTH', 'HELP', '2', 'x'),
    fc.string({ unit: 'binary' }),
  );
  const request = fc.tuple(
    fc.constantFrom('SENTINEL', 'INFO', 'CLIENT', 'AUTH', 'HELLO', 'ROLE', 'GET'),
    fc.array(arg, { maxLength: 4 }),
  );
  const property = fc.property(fc.array(request, { maxLength: 80 }), fc.nat(), async (requests, cut) => {
    const client = await harness.connect();
    const bytes = Buffer.concat([
      ...requests.map(([name, args]) => multibulk(name, ...args)),
      multibulk('PING', 'last'),
    ]);
    client.send(bytes.subarray(0, cut % bytes.length));
    await new Promise(setImmediate);
    client.socket.end(bytes.subarray(cut % bytes.length));
    await client.replies(requests.length);
    assert.equal(await client.ended(), '$4\r\nlast\r\n');
  });
  await fc.assert(property, { seed: 1, numRuns: 40 });
});
