import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { NodeId } from '../core/config.ts';
import { logMasterChanges } from './master-log.ts';

test('each change of master is logged with the former master, even after a time without one', () => {
  const masters = [undefined, 'n1', 'n2', undefined, 'n2', undefined, 'n3'] as (NodeId | undefined)[];
  const lines: unknown[] = [];
  logMasterChanges(
    { follow: (listener) => masters.forEach((id) => listener.onMasterChange(id)) },
    { log: (_level, _event, message, fields) => void lines.push([message, fields]) },
  );
  const lost = ['this node no longer reports n2 as the Sentinel master, and knows no other', { from: 'n2' }];
  assert.deepEqual(lines, [
    ['the Sentinel master is n1', { to: 'n1' }],
    ['the Sentinel master changed from n1 to n2', { from: 'n1', to: 'n2' }],
    lost,
    ['the Sentinel master is n2 again', { from: 'n2', to: 'n2' }],
    lost,
    ['the Sentinel master changed from n2 to n3', { from: 'n2', to: 'n3' }],
  ]);
});
