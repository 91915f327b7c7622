import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeId } from '../../../core/config.ts';
import { crc32 } from '../../../core/bytes/crc32.ts';
import { limits } from '../../../core/limits.ts';
import { replicaLimits } from '../../base/replica-limits.ts';
import { encodeRecord } from '../../../core/record/record.ts';
import type { Transport } from '../../../ports/transport.ts';
import { decodeMessage } from '../../../protocol/message-codec.ts';
import type { MessageHeader } from '../../../protocol/message-frame.ts';
import { encodeRun } from '../../../../test/support/core/encode-run.ts';
import { murmur3 } from '../../../core/ring/partitioner.ts';
import { ManualClock } from '../../../../test/support/sim/manual-clock.ts';
import { RemoteCalls, type CallResult } from './remote-calls.ts';

const n2 = 'n2' as NodeId;
const n3 = 'n3' as NodeId;
const zero = { wallMs: 0, counter: 0 };

/** Calls of incarnation 7 to peers of incarnation 1; sent frames land in `sent`. */
function calls(suspicion?: ConstructorParameters<typeof RemoteCalls>[0]['suspicion']): {
  clock: ManualClock;
  remote: RemoteCalls;
  sent: [NodeId, MessageHeader][];
  tails: (Uint8Array | undefined)[];
} {
  const clock = new ManualClock();
  const sent: [NodeId, MessageHeader][] = [];
  const tails: (Uint8Array | undefined)[] = [];
  const transport: Pick<Transport, 'send'> = {
    send(to, frame, tail) {
      tails.push(tail);
      const whole = tail === undefined ? frame : new Uint8Array(Buffer.concat([frame, tail]));
      sent.push([to, decodeMessage(whole, murmur3).header]);
      return to !== n3;
    },
  };
  const remote = new RemoteCalls({
    transport: transport as Transport,
    clock,
    epoch: 1,
    incarnation: 7,
    clockReading: () => zero,
    peerIncarnation: () => 1,
    ...(suspicion === undefined ? {} : { suspicion }),
  });
  return { clock, remote, sent, tails };
}

function headerSent(sent: readonly [NodeId, MessageHeader][]): MessageHeader {
  const header = sent.at(-1)?.[1];
  assert.ok(header !== undefined);
  return header;
}

test('a reply from the incarnation that was asked finishes the call and cancels its timer', () => {
  const { clock, remote, sent } = calls();
  const results: CallResult[] = [];
  remote.call([n2], { kind: 'ping', logEntries: 7 }, 100, (_, result) => results.push(result));
  const header = headerSent(sent);
  remote.onReply({ id: n2, incarnation: 1, life: 1 }, header, { kind: 'pong' });
  remote.onReply({ id: n2, incarnation: 1, life: 1 }, header, { kind: 'pong' });
  assert.deepEqual(results, [{ kind: 'pong' }]);
  assert.equal(clock.timers, 0);
});

test('a large record is sent to each peer without a copy', () => {
  const { remote, tails } = calls();
  const fields = { key: Uint8Array.of(1), dot: { wallMs: 1, counter: 0, actor: 'n1.abc123' } };
  const long = encodeRecord({ ...fields, value: new Uint8Array(limits.peerFragmentBytes) }, crc32, murmur3);
  const short = encodeRecord(fields, crc32, murmur3);
  for (const record of [long, short]) {
    const run = encodeRun([record]);
    const put = { kind: 'put', hintFor: undefined, path: 'write', ageMsMax: 100, run } as const;
    remote.call([n2, n3], put, 100, () => undefined);
    if (record === long)
      assert.deepEqual(
        tails.map((tail) => tail?.buffer),
        [run.source.buffer, run.source.buffer],
      );
  }
  assert.deepEqual(tails.slice(2), [undefined, undefined]);
});

test('replies to or from a past incarnation, or from a node that was not asked, are ignored', () => {
  const { remote, sent } = calls();
  const results: CallResult[] = [];
  remote.call([n2], { kind: 'ping', logEntries: 7 }, 100, (_, result) => results.push(result));
  const header = headerSent(sent);
  remote.onReply({ id: n2, incarnation: 1, life: 1 }, { ...header, incarnation: 6 }, { kind: 'pong' });
  remote.onReply({ id: n2, incarnation: 2, life: 1 }, header, { kind: 'pong' });
  remote.onReply({ id: n3, incarnation: 1, life: 1 }, header, { kind: 'pong' });
  assert.deepEqual(results, []);
});

test('a silent peer results in a timeout, and an unconnected peer in unreachable', () => {
  const { clock, remote } = calls();
  const results = new Map<NodeId, string>();
  remote.call([n2, n3], { kind: 'ping', logEntries: 7 }, 100, (peer, result) =>
    results.set(peer, result.kind),
  );
  assert.deepEqual([...results], [[n3, 'unreachable']]);
  clock.advance(100);
  assert.equal(results.get(n2), 'timeout');
});

test('a closed connection fails the calls to that peer immediately', () => {
  const { clock, remote } = calls();
  const results: CallResult[] = [];
  remote.call([n2], { kind: 'ping', logEntries: 7 }, 100, (_, result) => results.push(result));
  remote.onDisconnected({ id: n2, incarnation: 1 });
  assert.deepEqual(results, [{ kind: 'unreachable' }]);
  assert.equal(clock.timers, 0);
});

test('a peer that never answers holds no more than its limit of requests', () => {
  const { remote, sent } = calls();
  let unreachable = 0;
  for (let index = 0; index < replicaLimits.peerRequestsInFlightMax + 10; index++) {
    remote.call([n2], { kind: 'ping', logEntries: 7 }, 1_000, (_, result) => {
      if (result.kind === 'unreachable') unreachable++;
    });
  }
  assert.equal(unreachable, 10);
  assert.equal(sent.length, replicaLimits.peerRequestsInFlightMax);
});

test('a reply after the timeout reaches a caller that asked for late replies, once', () => {
  const { clock, remote, sent } = calls();
  const results: string[] = [];
  const late: string[] = [];
  remote.call(
    [n2],
    { kind: 'ping', logEntries: 7 },
    100,
    (_, result) => results.push(result.kind),
    (peer, reply) => late.push(`${peer} ${reply.kind}`),
  );
  clock.advance(150);
  const header = headerSent(sent);
  remote.onReply({ id: n2, incarnation: 2, life: 1 }, header, { kind: 'pong' });
  remote.onReply({ id: n2, incarnation: 1, life: 1 }, header, { kind: 'pong' });
  remote.onReply({ id: n2, incarnation: 1, life: 1 }, header, { kind: 'pong' });
  assert.deepEqual(results, ['timeout']);
  assert.deepEqual(late, ['n2 pong']);
  assert.equal(clock.timers, 0);
});

test('late replies are awaited for a second timeout period, and for a bounded number of calls', () => {
  const { clock, remote, sent } = calls();
  const late: number[] = [];
  for (let index = 0; index <= replicaLimits.lateRepliesMax; index++) {
    const ignore = (): void => undefined;
    remote.call([n2], { kind: 'ping', logEntries: 7 }, 100, ignore, () => late.push(index));
  }
  clock.advance(100);
  const headers = sent.map(([, header]) => header);
  const reply = (index: number): void => {
    const header = headers[index];
    if (header !== undefined) remote.onReply({ id: n2, incarnation: 1, life: 1 }, header, { kind: 'pong' });
  };
  reply(0);
  reply(replicaLimits.lateRepliesMax);
  clock.advance(100);
  reply(1);
  assert.deepEqual(late, [replicaLimits.lateRepliesMax]);
  assert.equal(clock.timers, 0);
});

test('the failure detector is notified of fast replies, timeouts and late timers', () => {
  const told: string[] = [];
  const { clock, remote, sent } = calls({
    onReply: (peer, { sentAtMs, nowMs }) => told.push(`${peer} answered in ${nowMs - sentAtMs}`),
    onTimeout: (peer, { sentAtMs, nowMs }) => told.push(`${peer} silent for ${nowMs - sentAtMs}`),
    detectLocalPause: ({ dueAtMs, nowMs }) => told.push(`timer ${nowMs - dueAtMs} late`) === 0,
  });
  remote.call([n2], { kind: 'ping', logEntries: 7 }, 100, () => undefined);
  clock.advance(3);
  remote.onReply({ id: n2, incarnation: 1, life: 1 }, headerSent(sent), { kind: 'pong' });
  remote.call([n2], { kind: 'ping', logEntries: 7 }, 100, () => undefined);
  clock.advance(200);
  assert.deepEqual(told, ['n2 answered in 3', 'timer 0 late', 'n2 silent for 100']);
});
