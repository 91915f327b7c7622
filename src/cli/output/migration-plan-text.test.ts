import assert from 'node:assert/strict';
import { test } from 'node:test';

import { formatMigrationPlan } from './migration-plan-text.ts';

test("a plan escapes the server's text, and its command still names the same group", () => {
  const text = formatMigrationPlan({
    unsupported: [],
    flushes: [],
    modules: ['two\nlines'],
    groups: ['jobs\u009b:'],
    ungrouped: new Map(),
    scannedCount: 1,
    refusedCount: 0,
    refused: new Map(),
    unread: new Map([['a key', 'NOPERM \u001b[2J']]),
  });
  assert.doesNotMatch(text, /(?!\n)\p{Cc}|^lines/mu);
  assert.match(text, /--groups .\[.*"jobs['\\]+u009b:"\]/);
});
