/** What becomes of a write whose client closes its connection: each entry point and kind of write, under each delay, for each client. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { defaultTiming } from '../../src/core/config.ts';
import { limits } from '../../src/core/limits.ts';
import { operationClock } from '../../src/redis/engine/time-sliced-operation.ts';
import { ScriptRunner } from '../../src/redis/lua/scripts/script-runner.ts';
import { GroupWrites } from '../../src/node/groups/group-writes.ts';
import type { WaitingClient } from '../../src/node/requests/admission/departed-clients.ts';
import { createWrite } from '../../src/node/requests/api/client-request.ts';
import {
  openPorts,
  useClockOf,
  valueBytesMax,
  type Protocol,
  type RawConnection,
} from '../support/frontends/simulated-ports.ts';
import { multibulk } from '../support/redis/test-harness.ts';
import {
  bytes,
  keyOf,
  readText,
  second,
  withSimCluster,
  type SimHarness,
} from '../support/node/sim-harness.ts';

/**
 * All clients but the first then write a new value through another node. `ran`: the old value is stored in the end. `superseded`: the write
 * was not dropped, and the new value is stored.
 */
const clients = [
  { name: 'at once', leavesAtMs: 0 },
  { name: 'at once, and writes again', leavesAtMs: 0 },
  { name: 'after 100 ms', leavesAtMs: 100 },
  { name: 'after a second', leavesAtMs: 1_000 },
  { name: 'throttled', leavesAtMs: 300 },
  // Only Redis clients are disconnected by a step-down.
  { name: 'step-down', leavesAtMs: 0 },
] as const;

type Delay = 'none' | 'disk' | 'overload' | 'pause';
type Outcomes = Readonly<Record<Delay, string>>;

/**
 * One column for each client. The overload is over before a second has passed, and before the node reads the throttled client's write. A
 * paused node steps down only afterwards, and then still answers.
 */
const plain: Outcomes = {
  none: '    ran      superseded  superseded  superseded  superseded  superseded',
  disk: '    ran      superseded  dropped     dropped     dropped     dropped',
  overload: 'ran      ran         dropped     superseded  ran         dropped',
  pause: '   dropped  dropped     dropped     dropped     dropped     superseded',
};
/** These get their timestamps only when they run. */
const atomic: Outcomes = {
  ...plain,
  disk: '    ran      ran         dropped     dropped     dropped     dropped',
};
/** A throttled HTTP client's write runs on its own worker, whose disk has not stalled. */
const viaWorker: Outcomes = {
  ...plain,
  disk: '    ran      ran         dropped     dropped     ran         dropped',
};
/** A throttled Redis client's EOF is hidden behind its pipeline. After the stall, it races with the replies of the other worker. */
const viaPipeline: Outcomes = {
  ...plain,
  disk: '    ran      ran         dropped     dropped     ran|dropped dropped',
};

type Commands = readonly (readonly string[])[];

const large = 'old'.padEnd(limits.batchBytesMax + 1);
const commandsByKind = {
  plain: (key) => [['SET', key, 'old']],
  large: (key) => [['SET', key, large]],
  pipeline: (key) => [
    ['SET', `${key}-before`, 'old'],
    ['SET', key, 'old'],
    ['PUBLISH', 'news', key],
  ],
  atomic: (key) => [['GETSET', key, 'old']],
  script: (key) => [['EVAL', "return redis.call('SET', KEYS[1], 'old')", '1', key]],
} satisfies Record<string, (key: string) => Commands>;

const toResp = (commands: Commands): string => commands.map((args) => multibulk(...args).toString()).join('');
const toHttp = (line: string, body: string, headers = ''): string =>
  `${line} HTTP/1.1\r\nHost: node\r\n${headers}Content-Length: ${body.length}\r\n\r\n${body}`;
const toCommandsPost = (commands: Commands, headers = ''): string =>
  toHttp('POST /commands', JSON.stringify({ commands }), headers);

interface Row {
  readonly name: string;
  readonly protocol: Protocol;
  readonly encode: (key: string) => string;
  readonly outcomes: Outcomes;
  /** The keys are in key groups, and the client is connected to the worker that is not their replica. */
  readonly isForwarded?: true;
}

function rowsOf(kind: keyof typeof commandsByKind, outcomes: Outcomes): readonly Row[] {
  const commands = commandsByKind[kind];
  return [
    { name: `Redis, ${kind}`, protocol: 'redis', encode: (key) => toResp(commands(key)), outcomes },
    httpRow(`POST /commands, ${kind}`, outcomes, (key) => toCommandsPost(commands(key))),
  ];
}

function httpRow(name: string, outcomes: Outcomes, encode: Row['encode']): Row {
  return { name, protocol: 'http', encode, outcomes };
}

function forwarded(row: Row): Row {
  const outcomes = row.protocol === 'redis' ? viaPipeline : viaWorker;
  return { ...row, name: `${row.name}, forwarded`, outcomes, isForwarded: true };
}

const put =
  (value: string, headers = '') =>
  (key: string): string =>
    toHttp(`PUT /kv/${encodeURIComponent(key)}`, value, headers);
const transaction = httpRow('POST /keys, atomic', atomic, (key) =>
  toHttp('POST /keys', JSON.stringify({ changes: [{ key, value: 'old' }] })),
);

const rows: readonly Row[] = [
  ...rowsOf('plain', plain),
  ...rowsOf('large', plain),
  ...rowsOf('pipeline', plain),
  ...rowsOf('atomic', atomic),
  ...rowsOf('script', atomic),
  httpRow('POST /redis/pipeline', plain, (key) =>
    toHttp('POST /redis/pipeline', JSON.stringify(commandsByKind.pipeline(key))),
  ),
  httpRow('PUT /kv, plain', plain, put('old')),
  httpRow('PUT /kv, large', plain, put(large)),
  httpRow('PUT /kv, atomic', atomic, put('old', 'If-Match: *\r\n')),
  transaction,
  ...[...rowsOf('pipeline', atomic), httpRow('PUT /kv', atomic, put('old')), transaction].map(forwarded),
];

interface Stage extends SimHarness {
  readonly connect: (protocol: Protocol) => RawConnection;
  /** Keys of which n1 is a replica. Each has the value `first`. */
  readonly keys: readonly string[];
  /** The messages that a subscriber has received, as RESP. */
  readonly published: () => string;
  readonly read: (key: string) => Promise<string | undefined>;
  readonly count: (name: string) => number;
}

function withStage(
  context: TestContext,
  isForwarded: boolean,
  story: (stage: Stage) => Promise<void>,
): Promise<void> {
  const workers = isForwarded ? 2 : 1;
  return withSimCluster({ nodes: 3 * workers, workers, groups: ['{}'], valueBytesMax }, async (harness) => {
    const { world, machine, node, nodes } = harness;
    useClockOf(machine(workers));
    if (isForwarded) openPorts(context, world, machine(1));
    const connect = openPorts(context, world, machine(workers));
    const keys = Array.from({ length: 40 }, (_, index) => (isForwarded ? `{${index}}k` : `${index}k`))
      .filter((key) => node(1).placementOf(bytes(key)).owners.includes(node(1).id))
      .slice(0, clients.length);
    for (const key of keys) await node(3).put({ key: bytes(key), value: bytes('first') });
    const subscriber = connect('redis');
    subscriber.socket.sendFromClient('SUBSCRIBE news\r\n');
    // After this idle time, a write must wait until the bound of the clock has been saved again.
    await world.sleep(4 * second);
    await story({
      ...{ ...harness, connect, keys, published: subscriber.received },
      read: async (key) => readText(await node(3).get({ key: bytes(key) }))?.trimEnd(),
      count: (name) => nodes.reduce((sum, { api }) => sum + (api?.counters()[name] ?? 0), 0),
    });
  });
}

/** Delays the requests that n1 gets from now on, and resolves when that is over. */
const delays: Readonly<Record<Delay, (stage: Stage) => Promise<unknown>>> = {
  none: () => Promise.resolve(),
  disk: async ({ machine, world }) => {
    machine(1).diskHang.begin('fsyncs');
    await world.sleep(1.3 * second);
    machine(1).diskHang.end();
  },
  overload: async (stage) => {
    const node = stage.node(1);
    stage.slowDown(1, 1_200);
    const reads = Array.from({ length: node.admission().limit }, () => node.get({ key: keyOf(0), r: 3 }));
    await stage.world.sleep(1_000);
    stage.slowDown(1, 0);
    await Promise.all(reads);
  },
  pause: async ({ nodes, world }) => {
    const workers = nodes.slice(0, nodes.length / 3);
    for (const { scope } of workers) scope?.pause();
    await world.sleep(1.3 * second);
    for (const { scope } of workers) scope?.resume();
  },
};

/** Requests that make the node stop reading while they wait, so that it reads the write behind them together with the EOF. */
function encodeBacklog(protocol: Protocol, key: string): string {
  return protocol === 'http'
    ? put('')(`${key}-backlog`)
    : toResp(Array.from({ length: 200 }, () => ['SET', `${key}-backlog`, 'x'.repeat(400)]));
}

async function play(
  stage: Stage,
  { protocol, encode }: Row,
  { name, leavesAtMs }: (typeof clients)[number],
  key: string,
): Promise<string> {
  const { world } = stage;
  const { socket, session, received } = stage.connect(protocol);
  if (name === 'throttled') socket.sendFromClient(encodeBacklog(protocol, key));
  socket.sendFromClient(encode(key));
  await world.sleep((1 + leavesAtMs) * 1_000);
  if (name === 'step-down') {
    session?.server.after(1, () => session.drain('unhealthy'));
    while (!socket.writableEnded) await world.sleep(10_000);
  } else socket.closeFromClient();
  await world.sleep(second / 10);
  if (name !== 'at once')
    assert.equal((await stage.node(3).put({ key: bytes(key), value: bytes('new') })).kind, 'stored');
  await world.sleep(1.5 * second);
  const value = await stage.read(key);
  const isDropped = session?.presence.hasDroppedWrite === true || received().includes('client disconnected');
  if (encode(key).includes('PUBLISH'))
    assert.equal(stage.published().includes(`\n${key}\r`), !isDropped, `${name}: PUBLISH`);
  if (value === 'old') return 'ran';
  if (isDropped) return 'dropped';
  return value === 'new' ? 'superseded' : `lost: ${received()}`;
}

for (const row of rows) {
  for (const delay of ['none', 'disk', 'overload', 'pause'] as const) {
    const isSample = row === rows[0] && delay === 'disk';
    test(`${row.name}; delay: ${delay}${isSample ? '' : ' [slow]'}`, (context) =>
      withStage(context, row.isForwarded === true, async (stage) => {
        const players = row.protocol === 'redis' ? clients : clients.slice(0, -1);
        void delays[delay](stage);
        await stage.world.sleep(2_000);
        const outcomes = await Promise.all(
          players.map((client, index) => play(stage, row, client, stage.keys[index] ?? assert.fail())),
        );
        const cells = row.outcomes[delay].trim().split(/ +/).slice(0, players.length);
        assert.match(outcomes.join(' '), new RegExp(`^(${cells.join(') (')})$`));
        assert.equal(stage.count(`writes.dropped.${delay}`) > 0, delay !== 'none');
        assert.equal(stage.count('disk.stalled'), delay === 'disk' ? 1 : 0);
      }));
  }
}

test('the time that an HTTP client spends on its upload is no wait [slow]', (context) =>
  withStage(context, false, async (stage) => {
    const { socket } = stage.connect('http');
    const request = put('old')('k');
    socket.sendFromClient(request.slice(0, -1));
    await stage.world.sleep(second / 5);
    socket.sendFromClient(request.slice(-1));
    socket.closeFromClient();
    await delays.disk(stage);
    await stage.world.sleep(second);
    assert.equal(await stage.read('k'), 'old');
  }));

for (const [leavesAtMs, delayMs, expected] of [
  [1, 1_100, ['1', 0]],
  [100, 200, ['1', 0]],
  [100, 1_100, ['missing', 1]],
] as const) {
  for (const close of ['reset', 'EOF'])
    test(`a write behind a command of ${delayMs} ms, and before its ${close} after ${leavesAtMs} ms, leaves the value "${expected[0]}" [slow]`, (context) =>
      withStage(context, false, async (stage) => {
        const { socket } = stage.connect('redis');
        await stage.node(1).put({ key: bytes('awake'), value: bytes('') });
        stage.slowDown(1, delayMs);
        socket.sendFromClient('INCR slow\r\nINCR k\r\n');
        await stage.world.sleep(leavesAtMs * 1_000);
        if (close === 'reset') socket.destroy(new Error('ECONNRESET'));
        else socket.closeFromClient();
        await stage.world.sleep((delayMs - leavesAtMs) * 1_000);
        stage.slowDown(1, 0);
        await stage.world.sleep(4 * second);
        assert.deepEqual([await stage.read('k'), stage.count('writes.dropped.pipeline')], expected);
      }));
}

test('a client that has given up loses the write behind a long chain of short commands [slow]', (context) =>
  withStage(context, false, async (stage) => {
    const { socket } = stage.connect('redis');
    await stage.node(1).put({ key: bytes('awake'), value: bytes('') });
    stage.slowDown(1, 100);
    socket.sendFromClient(`${'INCR n\r\nPUBLISH news 1\r\n'.repeat(20)}GETSET k old\r\n`);
    await stage.world.sleep(second / 4);
    socket.closeFromClient();
    await stage.node(3).put({ key: bytes('k'), value: bytes('new') });
    await stage.world.sleep(8 * second);
    assert.deepEqual([await stage.read('k'), stage.count('writes.dropped.pipeline')], ['new', 1]);
  }));

for (const [pauseMs, expected] of [
  [0, '1 1 1 1'],
  [400, '1 1 1 1'],
  [1_300, 'missing missing missing missing'],
] as const) {
  test(`a pipeline whose client closes at once, in a pause of ${pauseMs} ms, is ${pauseMs < 1_000 ? 'stored' : 'dropped'} whole [slow]`, (context) =>
    withStage(context, false, async (stage) => {
      const { socket, session } = stage.connect('redis');
      const { scope } = stage.machine(1);
      // The first reply provokes a reset.
      context.mock.method(socket, 'write', () => void socket.destroy(new Error('EPIPE')));
      scope?.pause();
      socket.sendFromClient('INCR a\r\nSET b 1\r\nINCR c\r\nSET d 1\r\n');
      socket.closeFromClient();
      await stage.world.sleep(pauseMs * 1_000);
      scope?.resume();
      await stage.world.sleep(2 * second);
      assert.equal((await Promise.all(['a', 'b', 'c', 'd'].map(stage.read))).join(' '), expected);
      assert.equal(session?.server.sessions.has(session), false);
    }));
}

test('a step-down drops the write of a client that has left at once, since it may read the error and resend [slow]', (context) =>
  withStage(context, false, async (stage) => {
    const { socket, session, received } = stage.connect('redis');
    void delays.disk(stage);
    socket.sendFromClient('SET 0k old\r\n');
    socket.closeFromClient();
    await stage.world.sleep(1_000);
    session?.drain('unhealthy');
    await stage.world.sleep(2 * second);
    assert.match(received(), /^-UNKNOWN/);
    assert.equal(await stage.read('0k'), 'first');
  }));

test('writes that wait for the disk follow their causal contexts, and keep their order [slow]', (context) =>
  withStage(context, false, async (stage) => {
    const [node, key] = [stage.node(1), bytes('k')];
    void delays.disk(stage);
    const seen = { wallMs: node.wallNow() + 200, counter: 7, actor: 'n2' };
    const [earlier] = await Promise.all([
      node.put({ key, value: bytes('old'), context: seen }),
      node.put({ key, value: bytes('new') }),
    ]);
    assert.deepEqual(earlier.kind === 'stored' && [earlier.dot.wallMs, earlier.dot.counter], [
      seen.wallMs,
      8,
    ]);
    assert.equal(await stage.read('k'), 'new');
  }));

/** Pauses n1 twice, and calls `send` just before the second pause, which outlasts the timeout. */
async function holdThroughPause<Sent>(stage: Stage, send: () => Sent): Promise<{ readonly sent: Sent }> {
  await delays.pause(stage);
  await stage.node(1).put({ key: bytes('k'), value: bytes('first') });
  const sent = send();
  stage.machine(1).scope?.pause();
  await stage.world.sleep(3 * second);
  stage.machine(1).scope?.resume();
  return { sent };
}

test('a held write is refused after a pause that outlasts its timeout, although its client still waits [slow]', (context) =>
  withStage(context, false, async (stage) => {
    const { sent } = await holdThroughPause(stage, () =>
      stage.node(1).put({ key: bytes('k'), value: bytes('old'), quorumMode: 'sloppy' }),
    );
    assert.deepEqual([(await sent).kind, await stage.read('k')], ['refused', 'first']);
  }));

test('a disk stall that ends just before the timeout sends no write late [slow]', (context) =>
  withStage(context, false, async (stage) => {
    const key = bytes('k');
    stage.machine(1).diskHang.begin('fsyncs');
    const stall = stage.world.sleep((defaultTiming.requestTimeoutMs - 30) * 1_000);
    const write = stage.node(1).put({ key, value: bytes('old') });
    await stage.world.sleep(second / 10);
    await stage.node(3).put({ key, value: bytes('new') });
    await stall;
    stage.machine(1).diskHang.end();
    assert.deepEqual([(await write).kind, await stage.read('k')], ['refused', 'new']);
  }));

for (const [leavesAtMs, expected] of [
  [0, 'old'],
  [100, 'first'],
] as const) {
  test(`a pause during a long script whose client left after ${leavesAtMs} ms leaves the value "${expected}" [slow]`, (context) =>
    withStage(context, false, async (stage) => {
      const { socket } = stage.connect('redis');
      // Each reading of this clock ends a time slice. The process pauses after the first few slices.
      let readingCount = 0;
      operationClock.monotonicMs = () => {
        if (++readingCount === 6) void delays.pause(stage);
        return 20 * readingCount;
      };
      const script = "for i = 1, 1e6 do end return redis.call('SET', KEYS[1], 'old')";
      // The script starts after the client has left. This wait is too short to be a stall.
      stage.machine(1).diskHang.begin('fsyncs');
      socket.sendFromClient(toResp([['EVAL', script, '1', '0k']]));
      await stage.world.sleep(leavesAtMs * 1_000);
      socket.closeFromClient();
      await stage.world.sleep(10_000);
      stage.machine(1).diskHang.end();
      await stage.world.sleep(3 * second);
      assert.deepEqual([await stage.read('0k'), stage.count('standstills')], [expected, 1]);
    }));
}

for (const [delay, isForwarded] of [
  ['disk', false],
  ['overload', false],
  ['disk', true],
] as const) {
  test(`X-Counts-Until holds for commands that wait${isForwarded ? ' on another worker' : ''}: ${delay} [slow]`, (context) =>
    withStage(context, isForwarded, async (stage) => {
      void delays[delay](stage);
      const [single = '', shared = ''] = stage.keys;
      const deadline = `X-Counts-Until: ${stage.node(1).wallNow() + 200}\r\n`;
      const connections: RawConnection[] = [];
      for (const request of [
        toCommandsPost(commandsByKind.pipeline(single), deadline),
        toCommandsPost(commandsByKind.script(single), deadline),
        // The late update shares a batch with one that has no deadline.
        ...['', deadline, ''].map((header) => toCommandsPost([['APPEND', shared, '+']], header)),
      ]) {
        const connection = stage.connect('http');
        connections.push(connection);
        await stage.world.sleep(2_000);
        connection.socket.sendFromClient(request);
      }
      await stage.world.sleep(2 * second);
      assert.equal(connections.map(({ received }) => received().split(' ')[1]).join(), '408,408,200,408,200');
      assert.deepEqual([await stage.read(single), await stage.read(shared)], ['first', 'first++']);
      assert.ok(!stage.published().includes(single));
    }));
}

/** Sends a transaction on a new connection. All such transactions share one queue. */
async function sendToGroup(stage: Stage, command: string): Promise<RawConnection['socket']> {
  const { socket } = stage.connect('redis');
  socket.sendFromClient(`MULTI\r\nINCR {g}count\r\n${command}\r\nEXEC\r\n`);
  await stage.world.sleep(2_000);
  return socket;
}

for (const [leavesAtMs, expected] of [
  [0, ['old', 0]],
  [100, ['new', 1]],
] as const) {
  test(`an update behind an overloaded batch, whose client left after ${leavesAtMs} ms, leaves the value "${expected[0]}" [slow]`, (context) =>
    withStage(context, false, async (stage) => {
      void delays.overload(stage);
      await sendToGroup(stage, 'GETSET {g}other 1');
      const socket = await sendToGroup(stage, 'GETSET {g}k old');
      await stage.world.sleep(leavesAtMs * 1_000);
      socket.closeFromClient();
      await stage.node(3).put({ key: bytes('{g}k'), value: bytes('new') });
      await stage.world.sleep(3 * second);
      assert.deepEqual([await stage.read('{g}k'), stage.count('writes.dropped.overload')], expected);
    }));
}

test('an update that arrives after an overload has ended runs, although its client leaves [slow]', (context) =>
  withStage(context, false, async (stage) => {
    const node = stage.node(1);
    stage.slowDown(1, 200);
    const reads = Array.from({ length: node.admission().limit }, () => node.get({ key: keyOf(0), r: 3 }));
    await stage.world.sleep(2_000);
    await Promise.all([...reads, sendToGroup(stage, 'GETSET {g}other 1')]);
    await stage.world.sleep(60_000);
    const socket = await sendToGroup(stage, 'GETSET {g}k late');
    await stage.world.sleep(70_000);
    socket.closeFromClient();
    await stage.world.sleep(3 * second);
    assert.deepEqual([await stage.read('{g}k'), stage.count('writes.dropped.overload')], ['late', 0]);
  }));

for (const companion of ['left at once', 'is connected']) {
  test(`an overload drops the update of a client that gave up, in a batch with one that ${companion} [slow]`, (context) =>
    withStage(context, false, async (stage) => {
      void delays.overload(stage);
      const send = (command: string): Promise<RawConnection['socket']> => sendToGroup(stage, command);
      // The first update is a batch of its own, and the other two share the next one.
      const impatient = [await send('GETSET {g}k old'), await send('GETSET {g}k old')];
      const other = await send('APPEND {g}k +');
      if (companion === 'left at once') other.closeFromClient();
      for (const socket of impatient) {
        await stage.world.sleep(second / 5);
        socket.closeFromClient();
      }
      await stage.node(3).put({ key: bytes('{g}k'), value: bytes('new') });
      await stage.world.sleep(2 * second);
      assert.deepEqual([await stage.read('{g}k'), stage.count('writes.dropped.overload')], ['new+', 2]);
    }));
}

test('a FUNCTION FLUSH whose client gave up during a pause spares a newer library [slow]', (context) =>
  withStage(context, false, async (stage) => {
    const elsewhere = openPorts(context, stage.world, stage.machine(3))('redis');
    const { socket } = stage.connect('redis');
    void delays.pause(stage);
    socket.sendFromClient('FUNCTION FLUSH\r\n');
    await stage.world.sleep(second / 10);
    socket.closeFromClient();
    const code = "#!lua name=newer\nredis.register_function('f', function() return 7 end)";
    elsewhere.socket.sendFromClient(toResp([['FUNCTION', 'LOAD', code]]));
    await stage.world.sleep(4 * second);
    elsewhere.socket.sendFromClient('FCALL f 0\r\n');
    await stage.world.sleep(second);
    assert.equal(elsewhere.received(), '$5\r\nnewer\r\n:7\r\n');
  }));

test('a batch for a migrating key group drops only the writes of clients that gave up [slow]', (context) =>
  withStage(context, true, async (stage) => {
    const node = stage.node(1);
    const groupWrites = new GroupWrites({
      valueBytesMax: () => valueBytesMax,
      isMigrated: () => false,
      clock: { nowMs: () => 0, onTimeout: () => assert.fail() },
      update: (request) => node.updateKeys(request),
    });
    const write = (key: string, client: WaitingClient): Promise<string> =>
      new Promise((resolve) => {
        const request = { key: bytes(key), value: bytes('old'), client };
        groupWrites.add(bytes('{g}'), [createWrite(node.partitioner, request, ({ kind }) => resolve(kind))]);
      });
    void delays.disk(stage);
    const impatient = { isDisconnected: false };
    const outcomes = Promise.all([write('{g}a', impatient), write('{g}b', { isDisconnected: false })]);
    await stage.world.sleep(second / 10);
    impatient.isDisconnected = true;
    await stage.node(3).put({ key: bytes('{g}a'), value: bytes('new') });
    assert.deepEqual([...(await outcomes), await stage.read('{g}a')], ['refused', 'stored', 'new']);
    const late = write('{g}a', { isDisconnected: false, clientDeadlineMs: 1 });
    assert.deepEqual(await Promise.all([late, write('{g}b', { isDisconnected: false })]), [
      'refused',
      'stored',
    ]);
  }));

test('a FUNCTION LOAD whose client closes at once runs, although starting Lua pauses the node [slow]', (context) =>
  withStage(context, false, async (stage) => {
    context.mock.method(ScriptRunner.prototype, 'warmUp', () => void delays.pause(stage), { times: 1 });
    const { socket, received } = stage.connect('redis');
    const code = "#!lua name=slow\nredis.register_function('f', function() return 7 end)";
    socket.sendFromClient(toResp([['FUNCTION', 'LOAD', code]]));
    await stage.world.sleep(1);
    socket.closeFromClient();
    await stage.world.sleep(4 * second);
    assert.deepEqual([received(), stage.count('standstills')], ['$4\r\nslow\r\n', 1]);
  }));
