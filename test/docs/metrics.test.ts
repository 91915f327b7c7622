/** docs/operations/monitoring.md names only metrics of the code, and every alert says what to do. */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { metrics } from '../../src/diagnosis/metric-table.ts';
import { alertRules } from './deploy-files.ts';

test('every metric has a help text, and docs/operations/monitoring.md names no unknown metric', () => {
  const page = readFileSync(new URL('../../docs/operations/monitoring.md', import.meta.url), 'utf8');
  const [, section = ''] = /^## Metrics\n([^]*?)^## /m.exec(page) ?? [];
  const named = section.match(/mini_dynamo_\w+/g) ?? [];
  const known = metrics.map(({ name }) => name);
  assert.notEqual(named.length, 0);
  for (const name of named) assert.ok(known.includes(name), name);
  for (const { name, help } of metrics) assert.notEqual(help, '', name);
});

test('every alert gives its impact on clients, a remedy, and a page of the manual', () => {
  for (const { alert, annotations } of alertRules()) {
    assert.match(annotations.impact, /\.$/, alert);
    assert.match(annotations.remedy, /\.$/, alert);
    assert.match(annotations.help, /^docs\/operations\//, alert);
  }
});
