import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { RecentRequest } from '../../console/cluster-snapshot.ts';
import { groupSlowRequests } from '../../console/slow-groups.ts';
import { remedies } from '../../src/diagnosis/remedies.ts';

function slow(request: string, fields: Partial<RecentRequest> = {}): RecentRequest {
  return {
    node: 'n1',
    at: 0,
    took_ms: 200,
    client: '',
    address: '',
    request,
    code: '',
    result: 'done',
    outcome: 'Done',
    cause: '',
    ...fields,
  };
}

test('slow requests are grouped by their command and their prefix, without ids', () => {
  const keys = [
    'user:1:cart',
    'user:22:name',
    'bull:mails:wait',
    'bull:mails:7:lock',
    '@db2/cart/a',
    'a',
    'b',
  ];
  const groups = groupSlowRequests([
    ...keys.map((key, index) => slow(`${index % 2 === 0 ? 'get' : 'GET'} ${key}`, { key })),
    slow(String.raw`GET "\x80"`, { key_base64: 'gA==' }),
    slow('GET /keys?limit=5'),
    slow('KEYS *'),
  ]);
  assert.deepEqual(
    groups.map(({ name, requests }) => `${requests.length} ${name}`),
    ['3 GET *', '2 GET user:*', '2 GET bull:mails:*', '1 GET @db2/cart/*', '1 GET /keys', '1 KEYS'],
  );
});

test('a group has the reason that took most time, and its remedy if that is known', () => {
  const contended = slow('EXEC', { reason: 'contention' });
  assert.partialDeepStrictEqual(
    groupSlowRequests([
      slow('PING'),
      slow('EXEC', { reason: 'replicas', took_ms: 300 }),
      contended,
      contended,
    ]),
    [
      { name: 'EXEC', slowestMs: 300, reason: 'contention', remedy: remedies.useOneNode },
      { name: 'PING', reason: '', remedy: '' },
    ],
  );
});

test('the keys of a proposed key group get that proposal as their remedy', () => {
  const requests = ['@db1/q:wait', 'other:a'].map((key) => slow('EVAL', { key, reason: 'contention' }));
  const [queue, other] = groupSlowRequests(requests, [
    { kind: 'slow-prefix', prefixes: ['q:'], summary: '', remedy: '' },
  ]);
  assert.match(queue?.remedy ?? '', /key group for “q:”/);
  assert.equal(other?.remedy, remedies.useOneNode);
});
