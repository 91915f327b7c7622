/**
 * Golden stories of the Redis protocol: each request must get the recorded reply. `node src/redis/redis-stories.test.ts --update`
 * records them again; review the difference like code.
 *
 *   SET a b               a request, its words split like those of an inline command
 *   > PING | GET a        several requests in one write
 *   raw "*1\r\n..."        exact bytes on a new connection, and all replies until the server closes it
 *   clock +5s             moves the wall clock
 *
 * Keys under `cart/` and `profile/` keep siblings; Redis clients get the newest of `profile/`.
 *
 *   writes unknown | refused | fine, reads unavailable | fine, scans unavailable
 */

import assert from 'node:assert/strict';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { test, type TestContext } from 'node:test';
import type { WriteOutcome } from '../node/requests/api/request-outcomes.ts';
import { parseStory, renderStory } from '../sim/stories/story-script.ts';
import { splitInlineArguments } from './protocol/inline-arguments.ts';
import {
  multibulk,
  startRedisHarness,
  type RawRedisClient,
  type RedisHarness,
} from '../../test/support/redis/test-harness.ts';
import { quorumNotMet } from '../../test/support/node/intercepted-requests.ts';
import {
  fastForward,
  type TestNode,
  startTestCluster,
  startTestNode,
} from '../../test/support/node/test-node.ts';

const folder = path.join(import.meta.dirname, 'stories');
const isUpdate = process.argv.includes('--update');
const stories = readdirSync(folder)
  .filter((name) => name.endsWith('.story'))
  .toSorted();

/** These run on three nodes of which the last is down, and the others on one. */
const clusterStories = new Set(['cluster.story', 'outcomes.story']);

const unknownWrite: Extract<WriteOutcome, { kind: 'unknown' }> = {
  kind: 'unknown',
  code: 'QUORUM_NOT_MET',
  dot: { wallMs: 1, counter: 0, actor: 'n1.test' },
  acknowledged: 1,
  required: 2,
  message: '1 of the required 2 replicas acknowledged the write within 2000 ms; it may still take effect.',
};
const refusedWrite: Extract<WriteOutcome, { kind: 'refused' }> = {
  kind: 'refused',
  code: 'OVERLOADED',
  message: '8192 requests are under way; try again later',
};
const noRead = { ...quorumNotMet, message: '1 of the required 2 replicas answered the read.' };

/** The cursor that the last `SCAN` of a connection returned. */
const lastCursors = new WeakMap<RawRedisClient, string>();

for (const name of stories) {
  const file = path.join(folder, name);
  const text = readFileSync(file, 'utf8');
  test(text.slice(2, text.indexOf('\n')), async (context) => {
    const actual = await runRedisStory(context, text, clusterStories.has(name) ? 'cluster' : 'node');
    if (isUpdate) writeFileSync(file, actual);
    else
      assert.equal(actual, text, `${name} tells something else now; run this file with --update to see what`);
  });
}

test('stories exist, and a story whose recorded output is wrong fails', async (context) => {
  assert.ok(stories.length >= 8);
  const actual = await runRedisStory(context, '# a\nPING\n    +PANG\n');
  assert.equal(actual, '# a\nPING\n    +PONG\n');
});

/** Runs a story, and returns its text with the actual replies. */
async function runRedisStory(
  test: TestContext,
  text: string,
  place: 'node' | 'cluster' = 'node',
): Promise<string> {
  const siblings = [
    { prefix: 'cart/', redis: 'refuse' },
    { prefix: 'profile/', redis: 'newest' },
  ] as const;
  const node = place === 'cluster' ? await startWithPeerDown(test) : await startTestNode(test, { siblings });
  const harness = await startRedisHarness(test, { node });
  const client = await harness.connect();
  const lines = parseStory(text);
  const outputs: string[][] = [];
  for (const { kind, text: line } of lines) {
    if (kind === 'command') outputs.push(await runLine(harness, client, line));
  }
  return renderStory(lines, outputs);
}

async function startWithPeerDown(test: TestContext): Promise<TestNode> {
  const [node, , peer] = await startTestCluster(test);
  await peer.stop();
  await fastForward(node, () => node.peers().some(({ up }) => !up));
  return node;
}

async function runLine(harness: RedisHarness, client: RawRedisClient, line: string): Promise<string[]> {
  const { node } = harness;
  const clock = /^clock \+(\d+)s$/.exec(line)?.[1];
  if (clock !== undefined) {
    node.wallMs += Number(clock) * 1_000;
    return [];
  }
  switch (line) {
    case 'writes unknown':
      node.write = () => Promise.resolve(unknownWrite);
      node.updateOverride = () => Promise.resolve({ ...unknownWrite, attempts: [unknownWrite.dot] });
      return [];
    case 'writes refused':
      node.write = () => Promise.resolve(refusedWrite);
      node.updateOverride = () => Promise.resolve(refusedWrite);
      return [];
    case 'writes fine':
      node.write = undefined;
      node.updateOverride = undefined;
      return [];
    case 'reads unavailable':
      node.read = () => Promise.resolve(noRead);
      node.updateOverride = () => Promise.resolve({ ...noRead, kind: 'refused' });
      return [];
    case 'scans unavailable':
      node.scanOverride = () => Promise.resolve(noRead);
      node.countKeys = () => Promise.resolve(noRead);
      return [];
    case 'reads fine':
      node.read = undefined;
      node.updateOverride = undefined;
      return [];
  }
  if (line.includes('@next')) return await runNext(harness, client, line);
  if (line.startsWith('raw ')) return await runRaw(harness, line.slice(4));
  const requests = line.startsWith('> ') ? line.slice(2).split(' | ') : [line];
  client.send(Buffer.concat(requests.map((request) => multibulk(...argsOf(request)))));
  const replies = await client.replies(requests.length);
  const cursor = /^\*2\r\n\$\d+\r\n(\d+)\r\n/.exec(replies[0] ?? '')?.[1];
  if (cursor !== undefined) lastCursors.set(client, cursor);
  return replies.flatMap(shown);
}

/** Replaces `@next` by the cursor of the last scan. */
async function runNext(harness: RedisHarness, client: RawRedisClient, line: string): Promise<string[]> {
  const cursor = lastCursors.get(client) ?? '0';
  return await runLine(harness, client, line.replace('@next', cursor));
}

/** Uses a new connection, because the server closes it after most of these requests. */
async function runRaw(harness: RedisHarness, quoted: string): Promise<string[]> {
  const client = await harness.connect();
  const [bytes = Buffer.alloc(0)] = argsOf(quoted);
  client.send(bytes);
  client.socket.end();
  const answer = await client.ended();
  return [...shown(answer), '(closed)'];
}

function argsOf(line: string): Buffer[] {
  const args = splitInlineArguments(Buffer.from(line, 'utf8'));
  if (args === undefined) throw new Error(`the quotes of ${line} do not pair up`);
  return args;
}

/** A reply as lines, with unprintable characters escaped. */
function shown(reply: string): string[] {
  return reply
    .split('\r\n')
    .slice(0, -1)
    .map((line) => JSON.stringify(line).slice(1, -1).replaceAll('\\"', '"'));
}
