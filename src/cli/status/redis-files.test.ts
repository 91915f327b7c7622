import assert from 'node:assert/strict';
import { test } from 'node:test';

import { redisFileWarnings } from './redis-files.ts';
import type { Survey } from './survey.ts';

test('the import is advised once for each node, by the first of its workers that reports the files', () => {
  const members = [
    { name: 'n1', node: 'n1', files: undefined },
    { name: 'n1-2', node: 'n1', files: ['/data/dump.rdb'] },
    { name: 'n1-3', node: 'n1', files: ['/data/dump.rdb'] },
    { name: 'n2', node: undefined, files: ['/data/dump.rdb'] },
    { name: 'n3', node: undefined, files: [] },
  ].map(({ name, node, files }) => ({
    inspected: { name, node, address: { host: name, port: 9_001 } },
    storage: files && { redis_files: files },
  }));
  const warnings = redisFileWarnings({ members } as unknown as Survey, { config: 'shop.json' });
  assert.deepEqual(
    warnings.map((warning) => warning.split(':')[0]),
    ['n1-2', 'n2'],
  );
});
