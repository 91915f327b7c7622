/** A silent connection is closed; one with traffic stays open. */

import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { test } from 'node:test';

import { silentObserver } from '../../ports/observer.ts';
import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { PeerConnection } from './peer-connection.ts';
import { nodeId } from '../../../test/support/platform/transport-contract-raw-peer.ts';

/** A connection whose socket takes every write, and receives only data that the test sends. */
function newConnection(options: { readonly idleTimeoutMs?: number; readonly unansweredMs?: () => number }): {
  readonly clock: ManualClock;
  readonly connection: PeerConnection;
  readonly lost: string[];
} {
  const clock = new ManualClock();
  const lost: string[] = [];
  const wire = new Duplex({ read: () => undefined, write: (_chunk, _encoding, done) => done() });
  const connection = new PeerConnection({
    socket: wire as unknown as Socket,
    peer: { id: nodeId('n2'), incarnation: 1, life: 1 },
    version: 9,
    frameBytesMax: 1_000,
    queueBytesMax: 1_000_000,
    clock,
    observer: silentObserver,
    onFrame: () => undefined,
    onLost: (_connection, reason) => lost.push(reason),
    ...options,
  });
  return { clock, connection, lost };
}

const frame = Uint8Array.of(0, 0, 0, 1, 7);

test('an idle connection stays open until its peer leaves a probe unanswered', () => {
  let unansweredMs = 0;
  const { clock, lost } = newConnection({ idleTimeoutMs: 800, unansweredMs: () => unansweredMs });
  for (let nowMs = 0; nowMs < 5_000; nowMs += 100) clock.advance(100);
  assert.equal(lost.length, 0);
  for (unansweredMs = 1; unansweredMs <= 800; unansweredMs += 100) clock.advance(100);
  assert.equal(lost.length, 1);
});

test('a connection that receives nothing is closed, even while it sends', () => {
  const { clock, connection, lost } = newConnection({ idleTimeoutMs: 800 });
  for (let nowMs = 0; nowMs < 700; nowMs += 100) {
    clock.advance(100);
    assert.equal(connection.send(frame), true);
    connection.flush();
  }
  assert.deepEqual(lost, []);
  clock.advance(100);
  assert.deepEqual(lost, ['received nothing for 800 ms, not even a heartbeat']);
});

test('a peer that sends occasionally keeps its connection', () => {
  const { clock, connection, lost } = newConnection({ idleTimeoutMs: 800 });
  for (let round = 0; round < 20; round++) {
    clock.advance(600);
    connection.receive(frame);
  }
  assert.deepEqual(lost, []);
});

test("a process that was stalled does not mistake its stall for the peer's silence", () => {
  const { clock, lost } = newConnection({ idleTimeoutMs: 800 });
  for (let round = 0; round < 5; round++) clock.stall(60_000);
  assert.deepEqual(lost, []);
});

test('a closed connection is no longer watched', () => {
  const { clock, connection, lost } = newConnection({ idleTimeoutMs: 800 });
  connection.destroy('enough');
  clock.advance(5_000);
  assert.deepEqual(lost, ['enough']);
  assert.equal(clock.timers, 0);
});

test('a connection without an idle timeout stays open', () => {
  const { clock, lost } = newConnection({});
  clock.advance(1_000_000);
  assert.deepEqual(lost, []);
});
