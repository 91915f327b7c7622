/** Tests of which nodes may connect: refusals that both operators see, incarnations, one connection for each pair. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RecordingHandler } from '../../../test/support/ports/transport-contract.ts';
import { refusingPort } from '../../../test/support/platform/refusing-port.ts';
import type { PeerEndpoint } from '../../ports/transport.ts';
import {
  encodePreface,
  encodeWelcome,
  supportedProtocols,
} from '../../protocol/handshake/handshake-codec.ts';
import {
  createHello,
  encodeGreeting,
  lengthPrefix,
  nodeId,
  RawPeer,
} from '../../../test/support/platform/transport-contract-raw-peer.ts';
import {
  withTcpMembers,
  type MemberOptions,
  type TcpMember,
} from '../../../test/support/platform/transport-contract-members.ts';

const n1 = nodeId('n1');
const n2 = nodeId('n2');

function withPair(body: (dialler: TcpMember, acceptor: TcpMember) => Promise<void>): Promise<void> {
  return withTcpMembers([n1, n2], async ([dialler, acceptor]) => {
    assert.ok(dialler !== undefined && acceptor !== undefined);
    await body(dialler, acceptor);
  });
}

const mismatches: readonly { what: string; options: MemberOptions; code: string; sentence: RegExp }[] = [
  {
    what: 'another cluster',
    options: { clusterName: 'other' },
    code: 'WRONG_CLUSTER',
    sentence: /n2 belongs to cluster "other", n1 to "test"/,
  },
  {
    what: 'another placement epoch',
    options: { epoch: 4 },
    code: 'PLACEMENT_MISMATCH',
    sentence: /n2 has epoch 4 .* n1 has epoch 1 .*must be the same on all/,
  },
  {
    what: 'another placement table',
    options: { fingerprint: 3 },
    code: 'PLACEMENT_MISMATCH',
    sentence: /\(fingerprint 00000003\)/,
  },
];

for (const { what, options, code, sentence } of mismatches) {
  test(`a node of ${what} is refused, both ends log the reason, and only once`, () =>
    withPair(async (dialler, acceptor) => {
      acceptor.options = options;
      const handlers = [new RecordingHandler(), new RecordingHandler()] as const;
      await dialler.transport.start(handlers[0]);
      await acceptor.transport.start(handlers[1]);
      await acceptor.observer.untilCounted('peers.refused', 3);
      await dialler.observer.untilLogged('peer.refused-us', sentence);
      for (const [member, event] of [
        [acceptor, 'peer.refused'],
        [dialler, 'peer.refused-us'],
      ] as const) {
        const messages = member.observer.messages(event);
        assert.equal(messages.length, 1, messages.join('\n'));
        assert.match(messages[0] ?? '', sentence);
        assert.ok(messages[0]?.startsWith(`${code}: `));
      }
      assert.deepEqual([...handlers[0].events, ...handlers[1].events], []);
    }));
}

test('a refused node connects automatically once the mismatch is fixed', () =>
  withPair(async (dialler, acceptor) => {
    acceptor.options = { clusterName: 'other' };
    const handler = new RecordingHandler();
    await dialler.transport.start(handler);
    await acceptor.transport.start(new RecordingHandler());
    await acceptor.observer.untilCounted('peers.refused', 2);
    acceptor.options = {};
    await acceptor.restart();
    await acceptor.transport.start(new RecordingHandler());
    await handler.untilCount('connected', 1);
  }));

test('a node that is unknown, or has our own id, is told so', () =>
  withPair(async (_, node) => {
    await node.transport.start(new RecordingHandler());
    for (const [id, code] of [
      [nodeId('n0'), 'UNKNOWN_NODE'],
      [n2, 'OWN_ID'],
      [nodeId('n3'), 'UNKNOWN_NODE'],
    ] as const) {
      const peer = await RawPeer.connect(node.port);
      await peer.write(encodePreface());
      await peer.write(encodeGreeting(createHello(id)));
      assert.equal((await peer.nextMessage()).kind, 'preface');
      const answer = await peer.nextMessage();
      assert.ok(answer.kind === 'refusal');
      assert.equal(answer.refusal.code, code);
      await peer.closed;
    }
    assert.match(node.observer.messages('peer.refused')[0] ?? '', /^UNKNOWN_NODE: n2 does not know node n0/);
  }));

test('unknown nodes that connect repeatedly under many names fill neither the log nor the memory', () =>
  withPair(async (_, node) => {
    await node.transport.start(new RecordingHandler());
    for (let name = 0; name < 30; name++) {
      await assert.rejects(RawPeer.join(node.port, createHello(nodeId(`m${name}`))));
    }
    await node.observer.untilCounted('peers.refused', 30);
    assert.ok(
      node.observer.messages('peer.refused').length <= 2,
      node.observer.messages('peer.refused').join('\n'),
    );
  }));

test('a past incarnation is refused and the current connection stays open', () =>
  withPair(async (_, node) => {
    const handler = new RecordingHandler();
    await node.transport.start(handler);
    const present = await RawPeer.join(node.port, createHello(n1, { incarnation: 5 }));
    await handler.untilCount('connected', 1);
    await assert.rejects(RawPeer.join(node.port, createHello(n1, { incarnation: 4 })));
    await node.observer.untilLogged(
      'peer.refused',
      /^ID_IN_USE: n1 presents incarnation 4 .*, but n2 has seen incarnation 5 .* which is connected now/,
    );
    await present.write(lengthPrefix(1));
    await present.write(Uint8Array.of(9));
    await handler.untilCount('frame', 1);
    assert.equal(handler.events.filter((event) => event.kind === 'disconnected').length, 0);
    present.socket.destroy();
    await handler.untilCount('disconnected', 1);
    const late = await RawPeer.connect(node.port);
    await late.write(encodePreface());
    await late.write(encodeGreeting(createHello(n1, { incarnation: 4 })));
    assert.equal((await late.nextMessage()).kind, 'preface');
    const answer = await late.nextMessage();
    assert.ok(answer.kind === 'refusal', 'nor after it is gone');
    assert.equal(answer.refusal.code, 'ROLLED_BACK');
    assert.deepEqual(answer.refusal.known, { incarnation: 5, life: 1 });
    await late.closed;
  }));

test('of two processes whose handshakes overlap, the newer incarnation stays', () =>
  withPair(async (_, node) => {
    const handler = new RecordingHandler();
    await node.transport.start(handler);
    const older = await RawPeer.connect(node.port);
    await older.write(encodePreface());
    await older.write(encodeGreeting(createHello(n1, { incarnation: 5 })));
    assert.equal((await older.nextMessage()).kind, 'preface');
    assert.equal((await older.nextMessage()).kind, 'hello');
    const newer = await RawPeer.join(node.port, createHello(n1, { incarnation: 6 }));
    await handler.untilCount('connected', 1);
    await older.write(encodeWelcome());
    older.socket.resume();
    await older.closed;
    assert.deepEqual(
      handler.events.map((event) => [event.kind, event.peer.incarnation]),
      [['connected', 6]],
    );
    newer.socket.destroy();
  }));

test('a new connection of the same incarnation replaces the old connection; a later incarnation waits until that is closed', () =>
  withPair(async (_, node) => {
    const handler = new RecordingHandler();
    await node.transport.start(handler);
    const first = await RawPeer.join(node.port, createHello(n1, { incarnation: 5 }));
    first.socket.resume();
    const second = await RawPeer.join(node.port, createHello(n1, { incarnation: 5 }));
    await first.closed;
    await handler.untilCount('connected', 2);
    await assert.rejects(RawPeer.join(node.port, createHello(n1, { incarnation: 6 })));
    second.socket.destroy();
    await handler.untilCount('disconnected', 2);
    const later = await RawPeer.join(node.port, createHello(n1, { incarnation: 6 }));
    await handler.untilCount('connected', 3);
    assert.deepEqual(
      handler.events.map((event) => [event.kind, event.peer.incarnation]),
      [
        ['connected', 5],
        ['disconnected', 5],
        ['connected', 5],
        ['disconnected', 5],
        ['connected', 6],
      ],
    );
    assert.equal(node.transport.isConnected(n1), true);
    later.socket.destroy();
  }));

test('nodes of two releases talk as one cluster', () =>
  withPair(async (older, newer) => {
    const { oldest, latest } = supportedProtocols;
    newer.options = { protocolRange: () => ({ oldest, latest: latest + 1 }) };
    const handlers = [new RecordingHandler(), new RecordingHandler()] as const;
    await older.transport.start(handlers[0]);
    await newer.transport.start(handlers[1]);
    await Promise.all(handlers.map((handler) => handler.untilCount('connected', 1)));
    assert.equal(older.transport.send(n2, Uint8Array.of(1)), true);
    assert.equal(newer.transport.send(n1, Uint8Array.of(2)), true);
    await Promise.all(handlers.map((handler) => handler.untilCount('frame', 1)));
  }));

test('once the compatibility level has risen, a node of an earlier release is refused with the reason', () =>
  withPair(async (risen, older) => {
    older.options = { protocolRange: () => ({ oldest: 14, latest: 15 }) };
    const handler = new RecordingHandler();
    await risen.transport.start(handler);
    await older.transport.start(new RecordingHandler());
    await handler.untilCount('connected', 1);
    risen.transport.setPeers([{ id: n2, address: `127.0.0.1:${older.port}` }], { version: 2, level: 8 });
    await handler.untilCount('disconnected', 1);
    await older.observer.untilLogged(
      'peer.refused-us',
      /needs protocol version 16 or later.* upgrade that node/,
    );
  }));

test('a node that its peers no longer dial asks them, and learns of its removal', () =>
  withPair(async (first, second) => {
    second.options = { probeIntervalMs: 20 };
    first.transport.setPeers([], { version: 2, level: 7 });
    const handler = new RecordingHandler();
    await first.transport.start(new RecordingHandler());
    await second.transport.start(handler);
    await second.observer.untilLogged('peer.refused-us', /^UNKNOWN_NODE: n1 does not know node n2/);
    assert.equal(handler.unknownTo[0], 'n1 2');
    // A peer that simply has not dialled yet does not accept a connection in the wrong direction.
    first.transport.setPeers([{ id: n2, address: `127.0.0.1:${second.port}` }], { version: 3, level: 7 });
    await handler.untilCount('connected', 1);
  }));

test('a peer that connects before it is dialled causes no warning', (context) =>
  withPair(async (first, second) => {
    second.options = { probeIntervalMs: 5 };
    const refusing = await refusingPort(context);
    first.transport.setPeers([{ id: n2, address: `127.0.0.1:${refusing}` }], { version: 2, level: 7 });
    await first.transport.start(new RecordingHandler());
    const handler = new RecordingHandler();
    await second.transport.start(handler);
    await first.observer.untilCounted('peers.asking', 1);
    first.transport.setPeers([{ id: n2, address: `127.0.0.1:${second.port}` }], { version: 3, level: 7 });
    await handler.untilCount('connected', 1);
    assert.deepEqual(first.observer.messages('peer.refused'), []);
  }));

test('a new member is dialled, and a removed member is disconnected', () =>
  withTcpMembers([n1, n2, nodeId('n3')], async ([first, second, third]) => {
    assert.ok(first !== undefined && second !== undefined && third !== undefined);
    const handler = new RecordingHandler();
    await first.transport.start(handler);
    await Promise.all([second, third].map((member) => member.transport.start(new RecordingHandler())));
    await handler.untilCount('connected', 2);
    const placeOf = ({ id, port }: TcpMember): PeerEndpoint => ({ id, address: `127.0.0.1:${port}` });
    first.transport.setPeers([placeOf(second)], { version: 2, level: 7 });
    await handler.untilCount('disconnected', 1);
    assert.deepEqual([first.transport.isConnected(n2), first.transport.isConnected(third.id)], [true, false]);
    const stranger = await RawPeer.connect(first.port);
    await stranger.write(Buffer.concat([encodePreface(), encodeGreeting(createHello(third.id))]));
    await first.observer.untilLogged('peer.refused', /n1 does not know node n3/);
    first.transport.setPeers([placeOf(second), placeOf(third)], { version: 3, level: 7 });
    await handler.untilCount('connected', 3);
  }));
