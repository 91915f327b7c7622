/** Dialling, loss, reconnection and shutdown of the real transport, and the cost of a dead or paused peer. */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { lookup } from 'node:dns';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { networkInterfaces } from 'node:os';
import { test } from 'node:test';
import { unsupported, withoutLinux } from '../../../test/support/skips.ts';
import { limits } from '../../core/limits.ts';
import { networkLimits } from '../network-limits.ts';
import type { CancelTimer } from '../../ports/clock.ts';
import { silentObserver } from '../../ports/observer.ts';
import { RecordingHandler } from '../../../test/support/ports/transport-contract.ts';
import { refusingPort } from '../../../test/support/platform/refusing-port.ts';
import { SharedPort } from './shared-port.ts';
import { nodeId } from '../../../test/support/platform/transport-contract-raw-peer.ts';
import { SystemClock } from '../system-clock.ts';
import { SystemRandom } from '../system-random.ts';
import {
  RecordingObserver,
  withTcpMembers,
  type TcpMember,
} from '../../../test/support/platform/transport-contract-members.ts';
import { withTlsMembers } from '../../../test/support/platform/transport-contract-tls.ts';
import { TcpTransport, type TcpTransportOptions } from './tcp-transport.ts';

const n1 = nodeId('n1');
const n2 = nodeId('n2');

function transportOf(
  changes: Partial<TcpTransportOptions> & Pick<TcpTransportOptions, 'self' | 'peers'>,
): TcpTransport {
  return new TcpTransport({
    clusterName: 'test',
    epoch: 1,
    fingerprint: 1,
    record: { version: 1, level: 7 },
    frameBytesMax: 2_000_000,
    clock: new SystemClock(),
    random: new SystemRandom(),
    observer: silentObserver,
    lookup,
    ...changes,
  });
}

/** Two connected members. */
function withConnectedPair(
  body: (
    left: TcpMember,
    right: TcpMember,
    atLeft: RecordingHandler,
    atRight: RecordingHandler,
  ) => Promise<void>,
  withMembers = withTcpMembers,
): Promise<void> {
  return withMembers([n1, n2], async ([left, right]) => {
    assert.ok(left !== undefined && right !== undefined);
    const atLeft = new RecordingHandler();
    const atRight = new RecordingHandler();
    await right.transport.start(atRight);
    await left.transport.start(atLeft);
    await Promise.all([atLeft.untilCount('connected', 1), atRight.untilCount('connected', 1)]);
    await body(left, right, atLeft, atRight);
  });
}

/** A clock that never ends the time for sending queued frames at a stop, which a busy machine can exceed. */
class NoStopDeadlineClock extends SystemClock {
  override startTimer(delayMs: number, callback: () => void): CancelTimer {
    return delayMs === networkLimits.peerStopFlushMs ? () => undefined : super.startTimer(delayMs, callback);
  }
}

for (const [over, withMembers, longFrames] of [
  ['TCP', withTcpMembers, 80],
  ['TLS', withTlsMembers, 10],
] as const) {
  test(`frames queued when a node stops still arrive by ${over}, even more than the kernel takes at once`, () =>
    withConnectedPair(
      async (left, _right, _atLeft, atRight) => {
        const lengths = [...Array<number>(longFrames).fill(200_000), 1, 50, 20_000, 3];
        const frames = lengths.map((length, index) => new Uint8Array(length).fill(index));
        for (const [index, frame] of frames.entries()) {
          if (index === longFrames) await new Promise((resolve) => setImmediate(resolve));
          assert.equal(left.transport.send(n2, frame), true);
        }
        await left.transport.stop();
        await atRight.untilCount('disconnected', 1);
        const arrived = atRight.frames();
        const isLong = ({ length }: Uint8Array): boolean => length > limits.peerFragmentBytes;
        for (const these of [isLong, (frame: Uint8Array) => !isLong(frame)]) {
          assert.deepEqual(
            arrived.filter(these).map((frame) => [frame.length, frame[0]]),
            frames.filter(these).map((frame) => [frame.length, frame[0]]),
          );
        }
      },
      (ids, body) => withMembers(ids, body, { clock: new NoStopDeadlineClock() }),
    ));
}

test('a small frame that is sent later overtakes a large frame', () =>
  withConnectedPair(async (left, _right, _atLeft, atRight) => {
    const long = new Uint8Array(2 * limits.peerFragmentBytes + 1).fill(9);
    assert.equal(left.transport.send(n2, long), true);
    await new Promise((resolve) => setImmediate(resolve));
    assert.equal(left.transport.send(n2, Uint8Array.of(1)), true);
    await atRight.untilCount('frame', 2);
    assert.deepEqual(
      atRight.frames().map(({ length }) => length),
      [1, long.length],
    );
    assert.deepEqual(atRight.frames()[1], long);
  }));

/** A clock whose ticks advance only on command. */
class PausedClock extends SystemClock {
  readonly turns: (() => void)[] = [];

  override setImmediate(callback: () => void): void {
    this.turns.push(callback);
  }

  endTurn(): void {
    for (const callback of this.turns.splice(0)) callback();
  }
}

test('frames sent within `flushAfter` leave immediately after the queued frames, without a later flush', () => {
  const clock = new PausedClock();
  return withConnectedPair(
    async (left, right, _atLeft, atRight) => {
      const send = (text: string): void =>
        assert.ok(left.transport.send(right.id, new TextEncoder().encode(text)));
      const received = (): readonly string[] =>
        atRight.frames().map((frame) => new TextDecoder().decode(frame));

      left.transport.flushAfter(() => send('alone'));
      await atRight.untilCount('frame', 1);
      assert.equal(clock.turns.length, 0);

      send('queued');
      left.transport.flushAfter(() => send('last'));
      await atRight.untilCount('frame', 3);
      assert.deepEqual(received(), ['alone', 'queued', 'last']);

      clock.endTurn();
      send('next');
      assert.equal(clock.turns.length, 1);
      clock.endTurn();
      await atRight.untilCount('frame', 4);
      assert.deepEqual(received().at(-1), 'next');
    },
    (ids, body) => withTcpMembers(ids, body, { clock }),
  );
});

test('a frame that is empty or too long is not sent, and harms nothing', () =>
  withConnectedPair(async (left, _right, _atLeft, atRight) => {
    assert.equal(left.transport.send(n2, new Uint8Array(0)), false);
    assert.equal(left.transport.send(n2, new Uint8Array(300_001)), false);
    assert.equal(left.transport.send(n2, Uint8Array.of(1)), true);
    await atRight.untilCount('frame', 1);
    assert.equal(atRight.events.length, 2);
  }));

test('the dialling node reconnects after either end closes the connection', () =>
  withConnectedPair(async (left, right, atLeft, atRight) => {
    for (const [member, other, round] of [
      [left, n2, 1],
      [right, n1, 2],
    ] as const) {
      member.transport.disconnect(other, 'no heartbeat');
      assert.equal(member.transport.isConnected(other), false);
      await Promise.all([
        atLeft.untilCount('connected', round + 1),
        atRight.untilCount('connected', round + 1),
      ]);
    }
    const reasons = atLeft.events.flatMap((event) => (event.kind === 'disconnected' ? [event.reason] : []));
    assert.equal(reasons[0], 'no heartbeat');
  }));

test('a silent connection is replaced automatically', () =>
  withConnectedPair(
    async (_left, _right, atLeft, atRight) => {
      await Promise.all([atLeft.untilCount('connected', 2), atRight.untilCount('connected', 2)]);
      const reasons = [atLeft, atRight].flatMap(({ events }) =>
        events.flatMap((event) => (event.kind === 'disconnected' ? [event.reason] : [])),
      );
      // Either end may notice first.
      assert.ok(reasons.includes('received nothing for 200 ms, not even a heartbeat'), reasons.join());
    },
    (ids, body) => withTcpMembers(ids, body, { idleTimeoutMs: 200 }),
  ));

/** A clock whose short timers fire soon. It records the requested delays, and tests can set it forward. */
class ShortTimeoutClock extends SystemClock {
  readonly delaysMs: number[] = [];
  aheadMs = 0;

  override monotonicNow(): number {
    return super.monotonicNow() + this.aheadMs;
  }

  override startTimer(delayMs: number, callback: () => void): CancelTimer {
    if (delayMs > networkLimits.reconnectDelayMsMax) return super.startTimer(delayMs, callback);
    this.delaysMs.push(delayMs);
    return super.startTimer(2, callback);
  }
}

test('an address without a listener is retried with growing delays, and logged once', async (context) => {
  const observer = new RecordingObserver();
  const clock = new ShortTimeoutClock();
  const transport = transportOf({
    self: { id: n1, incarnation: 1, life: 1, log: { generation: 'k3f9xa', since: 0, entries: 0 } },
    peers: [{ id: n2, host: '127.0.0.1', port: await refusingPort(context) }],
    observer,
    clock,
  });
  await transport.start(new RecordingHandler());
  await observer.untilLogged('peer.unreachable', /ECONNREFUSED 127\.0\.0\.1/);
  while (clock.delaysMs.length < 8) await new Promise((resolve) => setImmediate(resolve));
  await transport.stop();
  assert.equal(observer.messages('peer.unreachable').length, 1);
  for (const [failures, ceilingMs] of [50, 100, 200, 400, 800, 1_600, 2_000, 2_000].entries()) {
    const delayMs = clock.delaysMs[failures] ?? 0;
    assert.ok(delayMs >= ceilingMs / 2 && delayMs <= ceilingMs, `pause ${failures} was ${delayMs} ms`);
  }
});

test('the reconnect delay resets after a stable connection', () =>
  withTcpMembers([n1, n2], async ([left, right]) => {
    assert.ok(left !== undefined && right !== undefined);
    const clock = new ShortTimeoutClock();
    left.options = { clock };
    const handler = new RecordingHandler();
    await left.transport.start(handler);
    // No peer listens yet, so some attempts fail.
    while (clock.delaysMs.length < 4) await new Promise((resolve) => setImmediate(resolve));
    await right.transport.start(new RecordingHandler());
    await handler.untilCount('connected', 1);
    const pauseAfterLoss = async (): Promise<number> => {
      const known = clock.delaysMs.length;
      const connections = handler.events.filter((event) => event.kind === 'connected').length;
      left.transport.disconnect(n2, 'test');
      await handler.untilCount('connected', connections + 1);
      return clock.delaysMs[known] ?? 0;
    };
    assert.ok((await pauseAfterLoss()) >= 200, 'a connection that broke at once is another failure');
    clock.aheadMs += networkLimits.connectionStableAfterMs;
    assert.ok((await pauseAfterLoss()) <= 50);
  }));

test('a peer that accepts connections and stays silent costs one socket at a time [slow]', async () => {
  let open = 0;
  let openMost = 0;
  let accepted = 0;
  const silent = createServer((socket: Socket) => {
    accepted += 1;
    open += 1;
    openMost = Math.max(openMost, open);
    socket.resume();
    socket.on('error', () => {}).on('close', () => (open -= 1));
  });
  await once(silent.listen(0, '127.0.0.1'), 'listening');
  const transport = transportOf({
    self: { id: n1, incarnation: 1, life: 1, log: { generation: 'k3f9xa', since: 0, entries: 0 } },
    peers: [{ id: n2, host: '127.0.0.1', port: portOf(silent.address()) }],
    handshakeTimeoutMs: 20,
  });
  await transport.start(new RecordingHandler());
  while (accepted < 4) await once(silent, 'connection');
  await transport.stop();
  silent.close();
  assert.equal(openMost, 1);
});

test(
  'a paused peer costs one socket, however much is sent to it [slow]',
  { skip: withoutLinux },
  async () => {
    const child = spawnNode(
      `
    const port = new SharedPort({ host: '127.0.0.1', port: 0, protocols: transport.protocols, clock, observer });
    process.send(await port.listen());`,
      { id: 'n2', peers: [{ id: 'n1', host: '127.0.0.1', port: 1 }] },
    );
    try {
      const port = Number(String(await once(child, 'message')).split(',')[0]);
      const transport = transportOf({
        self: { id: n1, incarnation: 1, life: 1, log: { generation: 'k3f9xa', since: 0, entries: 0 } },
        peers: [{ id: n2, host: '127.0.0.1', port }],
        queueBytesMax: 8_000_000,
      });
      const handler = new RecordingHandler();
      await transport.start(handler);
      try {
        await handler.untilCount('connected', 1);
        child.kill('SIGSTOP');
        let refused = 0;
        while (refused < 2_000) {
          if (transport.send(n2, new Uint8Array(10_000))) continue;
          refused += 1;
          if (refused % 100 === 0) await new Promise((resolve) => setImmediate(resolve));
        }
        assert.equal(await socketsTo(port), 1);
        assert.equal(transport.isConnected(n2), true, 'a pause alone is for the heartbeats above to judge');
      } finally {
        await transport.stop();
      }
    } finally {
      child.kill('SIGKILL');
    }
  },
);

test('after stopping nothing keeps the process alive, whatever the state of its connections [slow]', async (context) => {
  const silent = createServer((socket) => socket.on('error', () => {}).resume());
  await once(silent.listen(0, '127.0.0.1'), 'listening');
  const child = spawnNode(
    `
    const port = new SharedPort({ host: '127.0.0.1', port: 0, protocols: transport.protocols, clock, observer });
    const other = new TcpTransport({ ...options, self: { id: 'n0', incarnation: 1, life: 1, log: { generation: 'k3f9xa', since: 0, entries: 0 } },
      peers: [{ id: 'n1', host: '127.0.0.1', port: await port.listen() }] });
    const connected = Promise.withResolvers();
    await other.start({ onFrame() {}, onConnected: connected.resolve, onDisconnected() {} });
    await connected.promise;
    await Promise.all([transport.stop(), other.stop()]);
    port.close();
    process.disconnect();`,
    {
      id: 'n1',
      peers: [
        { id: 'n0', host: '127.0.0.1', port: 1 },
        { id: 'n8', host: '127.0.0.1', port: await refusingPort(context) },
        { id: 'n9', host: '127.0.0.1', port: portOf(silent.address()) },
      ],
    },
  );
  const exited = once(child, 'exit');
  await Promise.race([once(silent, 'connection'), exited]);
  const [code] = await exited;
  silent.close();
  assert.equal(code, 0);
});

const hasIpv6 = Object.values(networkInterfaces()).some((addresses) =>
  addresses?.some((address) => address.address === '::1'),
);
test(
  'nodes find each other by IPv6 addresses',
  { skip: !hasIpv6 && unsupported('there is no ::1') },
  async () => {
    const acceptor = transportOf({
      self: { id: n2, incarnation: 1, life: 1, log: { generation: 'k3f9xa', since: 0, entries: 0 } },
      peers: [{ id: n1, host: '::1', port: 1 }],
    });
    const port = new SharedPort({
      host: '::1',
      port: 0,
      protocols: acceptor.protocols,
      clock: new SystemClock(),
      observer: silentObserver,
    });
    const peers = [{ id: n2, host: '::1', port: await port.listen() }];
    const dialler = transportOf({
      self: { id: n1, incarnation: 1, life: 1, log: { generation: 'k3f9xa', since: 0, entries: 0 } },
      peers,
    });
    const handlers = [new RecordingHandler(), new RecordingHandler()] as const;
    await acceptor.start(handlers[0]);
    await dialler.start(handlers[1]);
    await Promise.all(handlers.map((handler) => handler.untilCount('connected', 1)));
    await Promise.all([dialler.stop(), acceptor.stop()]);
    port.close();
  },
);

/** A process that starts one transport, called `transport`, and then runs `script`. */
function spawnNode(
  script: string,
  options: { id: string; peers: readonly object[] },
): ReturnType<typeof spawn> {
  const url = (file: string): string => JSON.stringify(new URL(file, import.meta.url).href);
  const program = `
    import { TcpTransport } from ${url('./tcp-transport.ts')};
    import { SharedPort } from ${url('./shared-port.ts')};
    import { SystemClock } from ${url('../system-clock.ts')};
    import { SystemRandom } from ${url('../system-random.ts')};
    const clock = new SystemClock();
    const observer = { log() {}, count() {} };
    const options = { clusterName: 'test', epoch: 1, fingerprint: 1, record: { version: 1, level: 7 }, frameBytesMax: 2_000_000, handshakeTimeoutMs: 3_600_000,
      clock, random: new SystemRandom(), observer, self: { id: ${JSON.stringify(options.id)}, incarnation: 1, life: 1, log: { generation: 'k3f9xa', since: 0, entries: 0 } },
      peers: ${JSON.stringify(options.peers)} };
    const transport = new TcpTransport(options);
    await transport.start({ onFrame() {}, onConnected() {}, onDisconnected() {} });
    ${script}`;
  return spawn(process.execPath, ['--input-type=module-typescript', '--eval', program], {
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  });
}

/**
 * Sockets of this machine with that remote port, in any state, as long as a process owns them. A socket in TIME_WAIT from an
 * earlier test has no owner.
 */
async function socketsTo(port: number): Promise<number> {
  const remote = `0100007F:${port.toString(16).toUpperCase().padStart(4, '0')}`;
  const table = await readFile('/proc/net/tcp', 'utf8');
  return table.split('\n').filter((line) => {
    const fields = line.trim().split(/\s+/);
    return fields[2] === remote && fields[9] !== '0';
  }).length;
}

function portOf(address: AddressInfo | string | null): number {
  assert.ok(address !== null && typeof address === 'object');
  return address.port;
}
