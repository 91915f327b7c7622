import assert from 'node:assert/strict';
import dns from 'node:dns';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { syncBuiltinESMExports } from 'node:module';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';

import { surveyCluster } from './survey.ts';

test('the requests to a node share one look-up, so that a silent name cannot fill the queue of the resolver', async (t) => {
  const direct = t.mock.method(dns, 'lookup', (_host: string, _: unknown, callback: (error: Error) => void) =>
    process.nextTick(callback, new Error('no answer')),
  );
  const shared = t.mock.method(dns.promises, 'lookup', async () => {
    await nextTurn();
    throw new Error('no answer');
  });
  syncBuiltinESMExports();
  // Test files share a process, and restoring a mock does not restore the named exports.
  t.after(() => {
    t.mock.restoreAll();
    syncBuiltinESMExports();
  });
  const { members } = await surveyCluster({ config: '', addr: { host: 'silent.test', port: 9001 } });
  assert.equal(members[0]?.hasAnswered, false);
  assert.equal(direct.mock.callCount() + shared.mock.callCount(), 1);
});

test('nodes that refuse the credentials are named only if another node accepts them', async (t) => {
  // The deadline never comes, however slow the machine is.
  t.mock.method(performance, 'now', () => -600_000);
  const folder = mkdtempSync(join(tmpdir(), 'mini-dynamo-survey-'));
  t.after(() => rmSync(folder, { recursive: true }));
  let statuses: readonly number[] = [];
  const nodes = ['n1', 'n2', 'n3'].map(async (id, index) => {
    const server = createServer((_, response) =>
      response.writeHead(statuses[index] ?? 0).end(JSON.stringify({ id, tls: null, peers: [] })),
    );
    t.after(() => server.close().closeAllConnections());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return { id, addr: `127.0.0.1:${(server.address() as AddressInfo).port}` };
  });
  const config = join(folder, 'nodes.json');
  writeFileSync(config, JSON.stringify({ nodes: await Promise.all(nodes) }));
  for (const [replies, message] of [
    [[200, 401, 200], /\nn2 refused this command, but n1, n3 accepted it/],
    [[403, 401, 200], /\nn1, n2 refused this command, but n3 accepted it/],
    [[401, 401, 503], /\nGive credentials.*$/],
  ] as const) {
    statuses = replies;
    await assert.rejects(surveyCluster({ config }), { message });
  }
});
