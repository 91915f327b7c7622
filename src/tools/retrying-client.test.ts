import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test, type TestContext } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';

import { budgetBytes, ReplyBudget } from './reply-budget.ts';
import { RetryingClient } from './retrying-client.ts';

test('an unavailable node is asked again, and a permanent refusal is returned at once', async (context) => {
  const statuses = [503, 501, 204];
  const server = createServer((_, response) => response.writeHead(statuses.shift() ?? 500).end());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  context.after(() => server.close());
  using client = new RetryingClient({ host: '127.0.0.1', port: (server.address() as AddressInfo).port });
  assert.equal((await client.send({ method: 'PUT', path: '/kv/a' })).status, 501);
});

test('a reply without a length reserves its real size, and not the whole budget', async (context) => {
  const server = createServer((_, response) => response.writeHead(200).end('value'));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  context.after(() => server.close());
  using client = new RetryingClient({ host: '127.0.0.1', port: (server.address() as AddressInfo).port });
  const budget = new ReplyBudget();
  using reservation = budget.open();
  const { headers } = await client.send({ method: 'GET', path: '/kv/a?r=1' }, { reservation });
  assert.equal(headers['content-length'], undefined);
  using other = budget.open();
  assert.ok(other.tryAccept(budgetBytes));
});

const connectionCount = 64;

/** Sends three requests for each connection, without retries, to a node that replies only when the test says so. */
async function sendToHeldNode(context: TestContext): Promise<{
  readonly outcomes: Promise<readonly string[]>;
  readonly takeTurn: () => Promise<readonly ServerResponse[]>;
}> {
  const held: ServerResponse[] = [];
  const server = createServer((_, response) => void held.push(response));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const client = new RetryingClient({ host: '127.0.0.1', port: (server.address() as AddressInfo).port }, 0);
  context.after(() => {
    client[Symbol.dispose]();
    server.close();
  });
  context.mock.timers.enable({ apis: ['setTimeout'] });
  let hasEnded = false;
  const requests = Array.from({ length: 3 * connectionCount }, () =>
    client.send({ method: 'GET', path: '/large' }).then(() => 'answered', String),
  );
  const outcomes = Promise.all(requests).finally(() => (hasEnded = true));
  const isTurnComplete = (): boolean => held.length >= connectionCount || hasEnded;
  const takeTurn = async (): Promise<readonly ServerResponse[]> => {
    while (!isTurnComplete()) await nextTurn();
    return held.splice(0);
  };
  return { outcomes, takeTurn };
}

test('the wait for a connection does not count towards the timeout of a request', async (context) => {
  const { outcomes, takeTurn } = await sendToHeldNode(context);
  for (let turn = 0; turn < 3; turn++) {
    const responses = await takeTurn();
    context.mock.timers.tick(20_000);
    for (const response of responses) response.end();
  }
  assert.deepEqual([...new Set(await outcomes)], ['answered']);
});

test('a frozen node fails the waiting requests within one timeout', async (context) => {
  const { outcomes, takeTurn } = await sendToHeldNode(context);
  await takeTurn();
  context.mock.timers.tick(30_000);
  assert.equal((await takeTurn()).length, 0);
  for (const outcome of await outcomes) assert.match(outcome, /is not responding: no answer within 30000 ms/);
});
