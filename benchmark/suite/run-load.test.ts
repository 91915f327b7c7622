import assert from 'node:assert/strict';
import type { RequestListener } from 'node:http';
import { test, type TestContext } from 'node:test';

import { fill } from './fill.ts';
import type { LoadSpec } from './load-spec.ts';
import { gets, workloads } from './mix.ts';
import { keyText } from './payload.ts';
import { runLoad } from './run-load.ts';
import { withServer } from './with-server.ts';

const load: Omit<LoadSpec, 'urls'> = {
  dialog: { kind: 'http' },
  mix: gets,
  connections: 4,
  pipeline: 1,
  keys: 20,
  firstInserted: 1_000,
  valueBytes: 3,
  warmUpMs: 0,
  durationMs: 100,
  pace: { kind: 'closed' },
};

/** Stores values, and records its requests. */
function memoryServer(): { listener: RequestListener; seen: string[] } {
  const keys = new Set<string>();
  const seen: string[] = [];
  const listener: RequestListener = (request, response) => {
    const { method = '', url = '' } = request;
    seen.push(`${method} ${url}`);
    request.resume();
    request.on('end', () => {
      if (method === 'PUT') keys.add(url);
      if (method === 'PUT') response.writeHead(204).end();
      else if (keys.has(url)) response.writeHead(200, { 'Content-Length': 3, ETag: '"1"' }).end('abc');
      else response.writeHead(404, { 'Content-Length': 0 }).end();
    });
  };
  return { listener, seen };
}

/** Makes each gap between the arrivals of an open loop exactly the mean gap. */
function spaceArrivalsEvenly(t: TestContext): void {
  t.mock.method(Math, 'random', () => 1 - 1 / Math.E);
}

test('filling puts every key once', async () => {
  const { listener, seen } = memoryServer();
  await withServer(listener, async (url) => {
    const { dialog, connections, valueBytes } = load;
    const spec = { dialog, connections, valueBytes, urls: [url], pipeline: 1, from: 5, to: 25 };
    assert.deepEqual((await fill(spec)).problems, {});
  });
  const expected = Array.from({ length: 20 }, (_, index) => `PUT /kv/${keyText(index + 5)}`);
  assert.deepEqual(seen.toSorted(), expected);
});

test('a closed loop runs at least one operation per connection, however short the run is', async () => {
  const { listener, seen } = memoryServer();
  await withServer(listener, async (url) => {
    const report = await runLoad({ ...load, urls: [url], durationMs: 0 });
    assert.equal(seen.length, load.connections);
    assert.equal(report.allOperations, load.connections);
  });
});

test('a closed loop counts what the server saw, and reads of missing keys are problems', async () => {
  const { listener, seen } = memoryServer();
  await withServer(listener, async (url) => {
    const report = await runLoad({ ...load, urls: [url] });
    assert.equal(report.operations, 0);
    assert.equal(report.problems['not found'], seen.length);
    assert.equal(report.allOperations, seen.length);
  });
});

for (const [name, mix] of Object.entries(workloads).filter(([letter]) => letter !== 'E')) {
  test(`workload ${name} finds every key that it reads, including its own inserts`, async () => {
    const { listener, seen } = memoryServer();
    await withServer(listener, async (url) => {
      const { dialog, connections, valueBytes } = load;
      await fill({ dialog, connections, valueBytes, urls: [url], pipeline: 1, from: 0, to: load.keys });
      seen.length = 0;
      const report = await runLoad({ ...load, mix, urls: [url] });
      assert.deepEqual(report.problems, {});
      assert.ok(report.operations > 0);
      if (name === 'F')
        assert.ok(seen.length >= report.operations + (report.latencies.get('modify')?.count ?? 0));
    });
  });
}

test('an operation that takes longer than the run counts anyway', async () => {
  const listener: RequestListener = (_request, response) => {
    setTimeout(() => response.writeHead(200, { 'Content-Length': 3 }).end('abc'), 150);
  };
  await withServer(listener, async (url) => {
    const report = await runLoad({ ...load, durationMs: 20, urls: [url] });
    assert.equal(report.operations, load.connections);
    assert.ok(report.durationMs >= 140, `${report.durationMs} ms`);
  });
});

test('in an open loop a stall counts against every operation that was scheduled meanwhile', async (t) => {
  spaceArrivalsEvenly(t);
  const stallMs = 200;
  const perSecond = 500;
  let stalledUntilMs = 0;
  const listener: RequestListener = (_request, response) => {
    stalledUntilMs ||= performance.now() + stallMs;
    const waitMs = Math.max(0, stalledUntilMs - performance.now());
    setTimeout(() => response.writeHead(200, { 'Content-Length': 3 }).end('abc'), waitMs);
  };
  await withServer(listener, async (url) => {
    const report = await runLoad({
      ...load,
      durationMs: 400,
      urls: [url],
      pace: { kind: 'open', perSecond },
    });
    assert.deepEqual(report.problems, {});
    const slow = report.latencies.get('read');
    assert.ok(slow !== undefined && report.lateness !== undefined);
    // Four connections could report only four slow requests. Fifty were scheduled for the first half of the stall.
    const us = slow.percentile(100 * (1 - 25 / slow.count));
    assert.ok(us > (stallMs / 2) * 1_000, `${us} µs`);
    assert.ok(report.backlogMax >= 25);
  });
});

test('in an open loop, operations that the load generator starts late count from their scheduled time [slow]', async (t) => {
  spaceArrivalsEvenly(t);
  const blockMs = 600;
  let isBlocked = false;
  const listener: RequestListener = (_request, response) => {
    // The server here shares its event loop with the load generator, which is held up too.
    const untilMs = performance.now() + (isBlocked ? 0 : blockMs);
    isBlocked = true;
    while (performance.now() < untilMs);
    response.writeHead(200, { 'Content-Length': 3 }).end('abc');
  };
  await withServer(listener, async (url) => {
    const pace = { kind: 'open', perSecond: 200 } as const;
    const report = await runLoad({ ...load, connections: 200, durationMs: 2_000, urls: [url], pace });
    // About 60 operations were meant for the first half of the block.
    for (const histogram of [report.latencies.get('read'), report.lateness]) {
      assert.ok(histogram !== undefined);
      const us = histogram.percentile(100 * (1 - 12 / histogram.count));
      assert.ok(us > (blockMs / 2) * 1_000, `${us} µs`);
    }
  });
});

test('unanswered operations are counted when time is up', async () => {
  await withServer(
    () => undefined,
    async (url) => {
      const pace = { kind: 'open', perSecond: 100 } as const;
      const report = await runLoad({ ...load, urls: [url], pace, drainMs: 50 });
      assert.equal(report.operations, 0);
      assert.ok((report.problems['unanswered'] ?? 0) > 0);
    },
  );
});

test('filling retries when a server is overloaded', async () => {
  let busy = 3;
  const listener: RequestListener = (request, response) => {
    request.resume();
    request.on('end', () => {
      if (busy-- > 0) response.writeHead(503, { 'Content-Length': 21 }).end('{"code":"OVERLOADED"}');
      else response.writeHead(204).end();
    });
  };
  await withServer(listener, async (url) => {
    const { dialog, connections, valueBytes } = load;
    const spec = { dialog, connections, valueBytes, urls: [url], pipeline: 1, from: 0, to: 10 };
    assert.deepEqual((await fill(spec)).problems, {});
  });
  assert.ok(busy < -9);
});
