/** Requests of clients, seen by a collector of traces: through the node that was asked, and through the others. */

import assert from 'node:assert/strict';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { after, before, test } from 'node:test';
import { text } from 'node:stream/consumers';

import { formatAddress } from '../../src/program/address.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { waitUntil } from '../../src/program/wait-until.ts';
import { multibulk, RawRedisClient } from '../support/redis/test-harness.ts';
import { until } from '../support/wait.ts';
import { isAtLatestLevel } from './placement-check.ts';
import { waitTimeoutMs } from './wait-timeout.ts';

interface Attribute {
  readonly key: string;
  readonly value: { readonly stringValue?: string };
}

interface CollectedSpan {
  readonly name: string;
  readonly traceId: string;
  readonly spanId: string;
  readonly parentSpanId?: string;
  readonly node: string;
  readonly attributes: readonly Attribute[];
  readonly status: { readonly code: number };
}

/** The parts of the OTLP format that the test looks at. */
interface SentSpans {
  readonly resourceSpans: readonly {
    readonly resource: { readonly attributes: readonly Attribute[] };
    readonly scopeSpans: readonly { readonly spans: readonly Omit<CollectedSpan, 'node'>[] }[];
  }[];
}

const spans: CollectedSpan[] = [];
/** All that the nodes have sent. */
let sent = '';
let collector: Server;
let cluster: TemporaryCluster;
let redis: RawRedisClient;

before(async () => {
  collector = createServer((request, response) => {
    void text(request).then((body) => {
      sent += body;
      for (const { resource, scopeSpans } of (JSON.parse(body) as SentSpans).resourceSpans) {
        const node = attributeOf(resource, 'service.instance.id') ?? '';
        for (const scope of scopeSpans) spans.push(...scope.spans.map((span) => ({ ...span, node })));
      }
      response.writeHead(200, { 'Content-Type': 'application/json' }).end('{}');
    });
  });
  await new Promise<void>((resolve) => collector.listen(0, '127.0.0.1', resolve));
  const { port } = collector.address() as AddressInfo;
  // The nodes get the environment of this process, which no other test shares.
  process.env['OTEL_EXPORTER_OTLP_ENDPOINT'] = `http://127.0.0.1:${port}`;
  process.env['OTEL_BSP_SCHEDULE_DELAY'] = '100';
  cluster = await TemporaryCluster.create({ nodes: 3 });
  await cluster.start();
  await until(() => isAtLatestLevel(cluster.client('n1')));
  redis = new RawRedisClient(cluster.node('n1').address.port);
});

after(async () => {
  redis.close();
  await cluster.remove();
  collector.close();
});

function attributeOf(
  { attributes }: { readonly attributes: readonly Attribute[] },
  name: string,
): string | undefined {
  return attributes.find(({ key }) => key === name)?.value.stringValue;
}

/** Waits until the trace of a request has `count` spans besides prepares, which only a busy machine needs, and returns them. */
async function traceOf({ traceId }: Pick<CollectedSpan, 'traceId'>, count: number): Promise<CollectedSpan[]> {
  const ofTrace = (): CollectedSpan[] =>
    spans.filter((span) => span.traceId === traceId && !span.name.startsWith('claim'));
  await waitUntil(() => Promise.resolve(ofTrace().length >= count), { timeoutMs: waitTimeoutMs });
  return ofTrace();
}

/** The children of a span, besides prepares. */
function childrenOf({ spanId }: CollectedSpan): CollectedSpan[] {
  return spans.filter(({ parentSpanId, name }) => parentSpanId === spanId && !name.startsWith('claim'));
}

/** Sends a request to the first node as a part of a trace, and returns its span. */
async function spanOfHttp(
  traceId: string,
  { method, path, body }: { readonly method: string; readonly path: string; readonly body?: string },
): Promise<CollectedSpan> {
  const response = await fetch(`http://${formatAddress(cluster.node('n1').address)}${path}`, {
    method,
    headers: { traceparent: `00-${traceId}-00f067aa0ba902b7-01` },
    ...(body === undefined ? {} : { body }),
  });
  assert.ok(response.ok, `${response.status} ${await response.text()}`);
  return await spanWhere((span) => span.traceId === traceId && span.parentSpanId === '00f067aa0ba902b7');
}

/** Sends Redis commands to the first node together, and returns the span of the last. */
async function spanOfRedis(...commands: readonly (readonly string[])[]): Promise<CollectedSpan> {
  const former = new Set(spans);
  const name = commands.at(-1)?.[0];
  redis.send(Buffer.concat(commands.map((words) => multibulk(...words))));
  await redis.replies(commands.length);
  return await spanWhere(
    (span) => span.name === name && span.parentSpanId === undefined && !former.has(span),
  );
}

async function spanWhere(isIt: (span: CollectedSpan) => boolean): Promise<CollectedSpan> {
  await waitUntil(() => Promise.resolve(spans.some(isIt)), { timeoutMs: waitTimeoutMs });
  const span = spans.find(isIt);
  assert.ok(span !== undefined);
  return span;
}

const writes = ['put n2', 'put n3'];
const agreement = writes;

for (const { name, request, span, questions } of [
  {
    name: 'a write',
    request: () =>
      spanOfHttp('4bf92f3577b34da6a3ce929d0e0e0001', { method: 'PUT', path: '/kv/traced', body: 'hello' }),
    span: 'PUT /kv/{key}',
    questions: writes,
  },
  {
    name: 'a change that the owners agree on',
    request: () =>
      spanOfHttp('4bf92f3577b34da6a3ce929d0e0e0002', { method: 'POST', path: '/kv/counted?add=1' }),
    span: 'POST /kv/{key}',
    questions: agreement,
  },
  {
    name: 'a write by Redis',
    request: () => spanOfRedis(['SET', 'redis-traced', 'hello']),
    span: 'SET',
    questions: writes,
  },
  {
    name: 'a Redis command on several keys',
    request: () => spanOfRedis(['MSET', 'one', 'hello', 'two', 'hello']),
    span: 'MSET',
    questions: agreement,
  },
  {
    name: 'a Redis command that the owners agree on',
    request: () => spanOfRedis(['INCR', 'redis-counted']),
    span: 'INCR',
    questions: agreement,
  },
  {
    name: 'a Redis transaction',
    request: () => spanOfRedis(['MULTI'], ['INCR', 'both'], ['INCR', 'both'], ['EXEC']),
    span: 'EXEC',
    questions: agreement,
  },
  {
    name: 'a Redis script',
    request: () => spanOfRedis(['EVAL', "return redis.call('INCR', KEYS[1])", '1', 'scripted']),
    span: 'EVAL',
    questions: agreement,
  },
]) {
  test(`${name} is one trace over its coordinator and the replicas`, async () => {
    const root = await request();
    assert.equal(root.name, span);
    assert.equal(root.node, 'n1');
    assert.equal(root.status.code, 0);
    // A request is sent again if the cluster record changes meanwhile, so there may be more RPCs than `questions`, some of them unanswered.
    const unanswered = (): string[] => {
      const answered = childrenOf(root).filter((question) => childrenOf(question).length > 0);
      const count = (names: readonly string[], rpc: string): number =>
        names.filter((each) => each === rpc).length;
      const names = answered.map((question) => question.name);
      return questions.filter((question) => count(names, question) < count(questions, question));
    };
    await waitUntil(() => Promise.resolve(unanswered().length === 0), { timeoutMs: waitTimeoutMs });
    assert.deepEqual(unanswered(), []);
    const asked = childrenOf(root);
    for (const question of asked) {
      // Which replica is asked for a write's timestamp varies.
      assert.ok(
        questions.includes(question.name) || question.name.startsWith('get-fingerprints '),
        question.name,
      );
      for (const answer of childrenOf(question)) assert.equal(`${answer.name} ${answer.node}`, question.name);
      assert.ok(childrenOf(question).length <= 1);
    }
  });
}

test('Redis commands that come together have a trace each', async () => {
  for (const name of ['GET', 'DECR']) {
    const words = [name, 'requests'];
    await spanOfRedis(words, words);
    const roots = (): CollectedSpan[] => spans.filter((span) => span.name === name);
    await until(() => roots().length === 2);
    // At least one round to two peers. The messages of batched updates appear in the trace of one of them.
    const asking = name === 'GET' ? roots() : roots().slice(0, 1);
    for (const root of asking) assert.ok((await traceOf(root, 3)).length >= 3);
  }
});

test("the span of a Redis command reports its error, and contains none of the client's arguments", async () => {
  const failed = await spanOfRedis(['SET', 'my-secret', 'my-secret'], ['LPUSH', 'my-secret', 'my-secret']);
  assert.equal(failed.status.code, 2);
  assert.equal(attributeOf(failed, 'db.system.name'), 'redis');
  assert.equal(attributeOf(failed, 'db.operation.name'), 'LPUSH');
  assert.equal(attributeOf(failed, 'db.response.status_code'), 'WRONGTYPE');
  const names = new Set(failed.attributes.map(({ key }) => key));
  for (const name of ['reason', 'queued_ms', 'runs', 'rounds'])
    assert.ok(names.has(`mini_dynamo.${name}`), name);
  const raised = await spanOfRedis(['EVAL', "return redis.error_reply('my-secret')", '0']);
  assert.equal(attributeOf(raised, 'error.type'), 'ERR');
  assert.doesNotMatch(sent, /my-secret/);
});

test("a client's decision not to sample a request is respected", async () => {
  const before = spans.length;
  const response = await fetch(`http://${formatAddress(cluster.node('n1').address)}/kv/untraced`, {
    headers: { traceparent: '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00' },
  });
  assert.equal(response.status, 404);
  const last = { method: 'PUT', path: '/kv/last', body: 'x' };
  await traceOf(await spanOfHttp('1af7651916cd43dd8448eb211c80319c', last), 5);
  const others = spans.slice(before).filter(({ traceId }) => traceId === '4bf92f3577b34da6a3ce929d0e0e4736');
  assert.deepEqual(others, []);
});
