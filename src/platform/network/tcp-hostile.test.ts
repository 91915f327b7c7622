/** Hostile and broken peers of the real transport are refused, without any effect on other peers. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { networkLimits } from '../network-limits.ts';
import { encodePreface, encodeWelcome } from '../../protocol/handshake/handshake-codec.ts';
import {
  createHello,
  encodeGreeting,
  lengthPrefix,
  nodeId,
  RawPeer,
} from '../../../test/support/platform/transport-contract-raw-peer.ts';
import { withConnectedPeer } from '../../../test/support/platform/transport-contract-members.ts';
import { garbage } from '../../../test/support/platform/garbage.ts';

const n1 = nodeId('n1');
const shortTimeoutMs = 40;

test('random bytes on the port only cause the connection to be closed', async () => {
  await withConnectedPeer(async (node, handler) => {
    const told = handler.events.length;
    for (let attempt = 0; attempt < 40; attempt++) {
      const peer = await RawPeer.connect(node.port);
      peer.socket.resume();
      const bytes = garbage(1 + attempt * 50);
      // Half of them start with a peer's preface.
      if (attempt % 2 === 0) bytes.set(encodePreface().subarray(0, Math.min(5, bytes.length)));
      peer.socket.end(bytes);
      await peer.closed;
    }
    assert.equal(handler.events.length, told);
  });
});

test('a malformed preface is answered with the reason and a closed connection', async () => {
  await withConnectedPeer(async (node) => {
    const peer = await RawPeer.connect(node.port);
    await peer.write(Uint8Array.of(0x00, 0x4d, 0x44, 0x58, 1));
    assert.equal((await peer.nextMessage()).kind, 'preface');
    const message = await peer.nextMessage();
    assert.ok(message.kind === 'refusal');
    assert.equal(message.refusal.code, 'PROTOCOL_INVALID');
    await once(peer.socket, 'end');
    await peer.closed;
  });
});

test('an invalid length prefix closes the connection with the reason', async () => {
  await withConnectedPeer(
    async (node, handler) => {
      for (const [length, reason] of [
        [0x7fff_ffff, /a frame of 2147483647 bytes; at most 1000/],
        [0xffff_ffff, /a frame fragment of 2147483647 bytes; the size must be 1 to 131076/],
        [0, /a frame of length 0/],
        [1_001, /a frame of 1001 bytes; at most 1000/],
      ] as const) {
        const peer = await RawPeer.join(node.port, createHello(n1));
        await peer.write(lengthPrefix(length));
        await peer.closed;
        await node.observer.untilLogged('peer.disconnected', reason);
        const last = handler.events.findLast((event) => event.peer.id === n1);
        assert.ok(last?.kind === 'disconnected');
        assert.match(last.reason, reason);
      }
    },
    { frameBytesMax: 1_000 },
  );
});

test('a peer that connects and sends half a handshake is closed at the timeout', async () => {
  await withConnectedPeer(
    async (node) => {
      const beginnings = [
        encodePreface().subarray(0, 1),
        encodePreface(),
        Buffer.concat([encodePreface(), encodeGreeting(createHello(n1)).subarray(0, 9)]),
        Buffer.concat([encodePreface(), encodeGreeting(createHello(n1))]),
      ];
      for (const beginning of beginnings) {
        const peer = await RawPeer.connect(node.port);
        peer.socket.resume();
        await peer.write(beginning);
        await peer.closed;
      }
      await node.observer.untilLogged('peer.unreachable', /not complete within 40 ms/);
      assert.equal(node.transport.isConnected(n1), false);
    },
    { handshakeTimeoutMs: shortTimeoutMs },
  );
});

test('abandoned handshakes are limited: the oldest is dropped, and a peer still gets in [slow]', async () => {
  await withConnectedPeer(
    async (node, handler) => {
      const stalled: RawPeer[] = [];
      for (let count = 0; count <= networkLimits.peerHandshakesMax; count++) {
        const peer = await RawPeer.connect(node.port);
        peer.socket.resume();
        await peer.write(encodePreface());
        stalled.push(peer);
      }
      assert.equal(
        await Promise.race([stalled[0]?.closed.then(() => 'closed'), sleep(30_000, 'open', { ref: false })]),
        'closed',
      );
      const peer = await RawPeer.join(node.port, createHello(n1));
      await handler.until(() => node.transport.isConnected(n1));
      for (const { socket } of [...stalled, peer]) socket.destroy();
    },
    // Longer than the test waits, so the timeout closes nothing.
    { handshakeTimeoutMs: 60_000 },
  );
});

test('a refused peer that does not disconnect is closed at the timeout', async () => {
  await withConnectedPeer(
    async (node) => {
      const peer = await RawPeer.connect(node.port);
      peer.socket.resume();
      peer.socket.allowHalfOpen = true;
      await peer.write(
        Buffer.concat([encodePreface(), encodeGreeting(createHello(n1, { clusterName: 'x' }))]),
      );
      await once(peer.socket, 'end');
      // It keeps sending. The node must neither believe nor keep these bytes.
      await peer.write(Buffer.concat([encodeWelcome(), lengthPrefix(0xffff_ffff), garbage(100_000)]));
      peer.socket.on('error', () => {});
      await node.observer.untilCounted('peers.refused', 1);
      const writing = setInterval(() => peer.socket.write('more'), 5);
      await peer.closed;
      clearInterval(writing);
      assert.equal(node.transport.isConnected(n1), false);
    },
    { handshakeTimeoutMs: shortTimeoutMs },
  );
});

test('a slow sender is understood, byte by byte', async () => {
  await withConnectedPeer(async (node, handler) => {
    const peer = await RawPeer.connect(node.port);
    const frame = Uint8Array.from({ length: 70 }, (_, index) => index);
    const stream = Buffer.concat([
      encodePreface(),
      encodeGreeting(createHello(n1)),
      encodeWelcome(),
      lengthPrefix(frame.length),
      frame,
      lengthPrefix(3),
      Uint8Array.of(1, 2, 3),
    ]);
    for (const byte of stream) await peer.write(Uint8Array.of(byte));
    await handler.until(() => handler.frames(n1).length === 2);
    assert.deepEqual(
      handler.frames(n1).map((received) => [...received]),
      [[...frame], [1, 2, 3]],
    );
    peer.socket.destroy();
  });
});

test('the handshake and frames are read correctly when split at any byte', async () => {
  await withConnectedPeer(async (node, handler) => {
    const stream = Buffer.concat([
      encodePreface(),
      encodeGreeting(createHello(n1)),
      encodeWelcome(),
      lengthPrefix(5),
      Uint8Array.of(1, 2, 3, 4, 5),
      lengthPrefix(1),
      Uint8Array.of(6),
    ]);
    for (let cut = 1; cut < stream.length; cut++) {
      const peer = await RawPeer.connect(node.port);
      await peer.write(stream.subarray(0, cut));
      await peer.write(stream.subarray(cut));
      await handler.until(() => handler.frames(n1).length === 2 * cut);
      assert.deepEqual(
        handler
          .frames(n1)
          .slice(-2)
          .map((frame) => [...frame]),
        [[1, 2, 3, 4, 5], [6]],
      );
      peer.socket.destroy();
    }
  });
});

test('sending to a peer that never reads fails at the queue limit, and no accepted frame is lost', async () => {
  const queueBytesMax = 1_000_000;
  await withConnectedPeer(
    async (node, handler) => {
      const peer = await RawPeer.join(node.port, createHello(n1));
      await handler.until(() => node.transport.isConnected(n1));
      let accepted = 0;
      let refused = 0;
      // The kernel buffers some more megabytes. After several ticks at the limit there must be no space left.
      for (let attempt = 1; refused < 50; attempt++) {
        if (node.transport.send(n1, new Uint8Array(1_000).fill(accepted % 251))) accepted += 1;
        else refused += 1;
        // Few frames per tick, so that some frames are queued while the socket is congested.
        if (attempt % 20 === 0) await new Promise((resolve) => setImmediate(resolve));
        assert.ok(accepted < 20_000, 'the queue is bounded');
      }
      assert.equal(node.observer.counters.get('frames.dropped'), 50);
      let received = 0;
      let position = 0;
      peer.socket.on('data', (chunk: Buffer) => {
        for (const byte of chunk) {
          // Each frame takes 1004 bytes: its length 1000 in the first four, then its number in every byte.
          const within = position % 1_004;
          const expected = within < 4 ? [0, 0, 3, 232][within] : Math.floor(position / 1_004) % 251;
          if (byte !== expected) assert.fail(`byte ${position} is ${byte}`);
          position += 1;
        }
        received = position / 1_004;
        if (received === accepted) peer.socket.emit('everything');
      });
      await once(peer.socket, 'everything');
      assert.equal(node.transport.send(n1, new Uint8Array(900_000)), true);
      peer.socket.destroy();
    },
    { queueBytesMax, frameBytesMax: 1_000_000 },
  );
});

test('a peer that resets its connection is reported with the reason', async () => {
  await withConnectedPeer(async (node, handler) => {
    const peer = await RawPeer.join(node.port, createHello(n1));
    await handler.until(() => node.transport.isConnected(n1));
    peer.socket.resetAndDestroy();
    await handler.until(() => !node.transport.isConnected(n1));
    await node.observer.untilLogged('peer.disconnected', /ECONNRESET/);
  });
});

test('an exception in the frame handler closes the connection and does not crash the process', async () => {
  await withConnectedPeer(async (node, handler) => {
    handler.onEvent = (event) => {
      if (event.kind === 'frame' && event.frame[0] === 66) throw new Error('a bug');
    };
    const peer = await RawPeer.join(node.port, createHello(n1));
    await peer.write(Buffer.concat([lengthPrefix(1), Uint8Array.of(66), lengthPrefix(1), Uint8Array.of(67)]));
    await peer.closed;
    await node.observer.untilLogged('peer.disconnected', /failed to handle a frame from the peer: a bug/);
    assert.match(
      node.observer.messages('peer.handler-failed').join(),
      /n1: failed to handle a frame from the peer: a bug/,
    );
    assert.equal(handler.frames(n1).length, 1, 'the frame behind it was not delivered');
  });
});

test('a connection closed by the handler delivers nothing more, not even the rest of the chunk', async () => {
  await withConnectedPeer(async (node, handler) => {
    handler.onEvent = (event) => {
      if (event.kind === 'frame' && event.peer.id === n1) node.transport.disconnect(n1, 'enough');
    };
    const peer = await RawPeer.join(node.port, createHello(n1));
    await peer.write(Buffer.concat([lengthPrefix(1), Uint8Array.of(1), lengthPrefix(1), Uint8Array.of(2)]));
    await peer.closed;
    assert.deepEqual(
      handler.events.filter((event) => event.peer.id === n1).map((event) => event.kind),
      ['connected', 'frame', 'disconnected'],
    );
  });
});

test('a refusal arrives even if the refused peer has sent much more data', async () => {
  await withConnectedPeer(async (node) => {
    const peer = await RawPeer.connect(node.port);
    const hello = Buffer.concat([encodePreface(), encodeGreeting(createHello(n1, { clusterName: 'other' }))]);
    peer.socket.write(Buffer.concat([hello, garbage(400_000)]));
    await node.observer.untilCounted('peers.refused', 1);
    assert.equal((await peer.nextMessage()).kind, 'preface');
    assert.equal((await peer.nextMessage()).kind, 'refusal');
    await peer.closed;
  });
});
