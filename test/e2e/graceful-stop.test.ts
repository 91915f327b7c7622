/** SIGTERM: requests in flight are answered, and the next start is a clean one. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { after, before, test } from 'node:test';

import { withoutPosix } from '../support/skips.ts';
import { hasStatus, formatStatus } from '../../src/program/api-client/key-client.ts';
import { replyFields } from '../../src/program/api-client/reply-fields.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { waitUntil } from '../../src/program/wait-until.ts';
import { numberedKeys } from './load.ts';
import { patientTiming, waitTimeoutMs } from './wait-timeout.ts';
import { serveNode } from './serve-process.ts';

const inFlight = 32;

let cluster: TemporaryCluster;
let snapshotBytesBefore = 0;
before(async () => {
  cluster = await TemporaryCluster.create({ nodes: 3, settings: { timing: patientTiming } });
  await cluster.launch('n2', 'n3');
});
after(() => cluster.remove());

test(
  'SIGTERM answers the writes that are in flight, then the process exits with exit code 0',
  { skip: withoutPosix },
  async () => {
    const n1 = await serveNode(cluster, 'n1');
    await cluster.waitUntilSettled();
    // A new node writes an empty checkpoint once its peers have said that nothing is missing.
    snapshotBytesBefore = await snapshotBytesOf('n1');
    const keys = numberedKeys('under-way', inFlight);
    const writes = await Promise.all(keys.map((key) => halfSentPut(key)));
    n1.child.kill('SIGTERM');
    const refusing = await waitUntil(
      async () => (await cluster.client('n1').get('any')).kind === 'unreachable',
      { timeoutMs: waitTimeoutMs },
    );
    assert.ok(refusing, 'the node still takes connections after SIGTERM');
    const answers = await Promise.all(writes.map((write) => write.finish()));
    for (const answer of answers) assert.match(answer, /^HTTP\/1\.1 204 /);
    const { code, stderr } = await n1.ended;
    assert.equal(code, 0, stderr);
    assert.match(stderr, /node\.stopping {2}SIGTERM/);
    assert.match(stderr, /node\.stopped {2}stopped cleanly/);

    for (const key of keys) {
      const reply = await cluster.client('n2').get(key);
      assert.ok(hasStatus(reply, 200), `${key}: ${formatStatus(reply)}`);
      assert.equal(reply.body.toString(), key);
    }
  },
);

test('a clean stop leaves a checkpoint, and the next start loads it', { skip: withoutPosix }, async () => {
  const n1 = await serveNode(cluster, 'n1');
  const snapshotBytes = await snapshotBytesOf('n1');
  assert.ok(snapshotBytes > snapshotBytesBefore, 'the stop before this start wrote no checkpoint');
  const record = await cluster.client('n1').fetchLocalRecord('under-way-1');
  assert.equal(record.kind, 'value');
  const { code, stderr } = await n1.end('SIGINT');
  assert.equal(code, 0, stderr);
  assert.doesNotMatch(stderr, /checkpoint\.rejected/);
});

test(
  'a client that never finishes its request holds the stop up for a bounded time only',
  { skip: withoutPosix, timeout: waitTimeoutMs },
  async () => {
    const n1 = await serveNode(cluster, 'n1');
    const write = await halfSentPut('never-finished');
    const { code, stderr } = await n1.end('SIGTERM');
    assert.equal(code, 0, stderr);
    write.abandon();
  },
);

test('a second signal stops the process at once', { skip: withoutPosix }, async () => {
  const n1 = await serveNode(cluster, 'n1');
  const write = await halfSentPut('never-finished');
  n1.child.kill('SIGTERM');
  await waitUntil(async () => (await cluster.client('n1').get('any')).kind === 'unreachable', {
    timeoutMs: waitTimeoutMs,
  });
  const { code, stderr } = await n1.end('SIGTERM');
  // A stop that runs its course exits with 0, or logs that it took too long.
  assert.equal(code, 1);
  assert.doesNotMatch(stderr, /node\.stop_too_slow/);
  write.abandon();
});

async function snapshotBytesOf(id: string): Promise<number> {
  const reply = await cluster.client(id).request('GET', '/debug/persist');
  assert.ok(hasStatus(reply, 200), formatStatus(reply));
  return Number(replyFields(reply.body).get('snapshot_bytes'));
}

interface HalfSentPut {
  /** Sends the rest and resolves to the answer. */
  finish(): Promise<string>;
  abandon(): void;
}

/** A write whose headers and half of whose body have been sent to the node. */
async function halfSentPut(key: string): Promise<HalfSentPut> {
  const { host, port } = cluster.node('n1').address;
  const socket: Socket = connect({ host, port, allowHalfOpen: true });
  // An exiting process resets its connections; the stream reports that to the reader.
  socket.on('error', () => undefined);
  socket.write(
    `PUT /kv/${key} HTTP/1.1\r\nHost: n1\r\nContent-Length: ${key.length}\r\nExpect: 100-continue\r\n\r\n`,
  );
  const [invitation] = (await once(socket, 'data')) as [Buffer];
  assert.match(invitation.toString(), /^HTTP\/1\.1 100 /);
  socket.write(key.slice(0, 3));
  return {
    async finish() {
      const answer = text(socket);
      socket.write(key.slice(3));
      return await answer;
    },
    abandon: () => void socket.destroy(),
  };
}
