import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { ClusterSettingsPage } from '../../api/response-schemas.ts';
import {
  formatCaches,
  formatClusterWideSettings,
  formatRemovedPrefixes,
  formatSettings,
} from './settings-text.ts';

const cart = pageOf(['cart/'], []);
const both = pageOf(['cart/', { prefix: 'profile/', redis: 'newest' }], ['siblings']);
const none = pageOf([], ['siblings']);

function pageOf(
  siblings: ClusterSettingsPage['settings']['siblings'],
  agreed: readonly string[],
): ClusterSettingsPage {
  return {
    settings: { siblings, groups: [] },
    settings_agreed: [...agreed],
    groups_taking_in: [],
    homes: [],
  };
}

test('settings are shown with their source, and members shows only the cluster-wide settings', () => {
  assert.equal(formatSettings(cart), 'Keys under cart/ keep siblings, as set in the nodes files.');
  const agreed = 'according to the cluster-wide setting, which overrides the nodes files.';
  assert.equal(formatSettings(both), `Keys under cart/, profile/ (Redis: newest) keep siblings, ${agreed}`);
  assert.equal(formatSettings(none), `No keys keep siblings, ${agreed}`);
  assert.deepEqual(
    [formatClusterWideSettings(cart), formatClusterWideSettings(none)],
    ['', formatSettings(none)],
  );
});

test('turning siblings off explains what happens to existing siblings', () => {
  assert.match(formatRemovedPrefixes(both, none), /^Keys under cart\/, profile\/ have one value again/);
  const wider = pageOf(['c'], ['siblings']);
  assert.match(formatRemovedPrefixes(both, wider), /^Keys under profile\/ have/);
  assert.equal(formatRemovedPrefixes(cart, both), '');
});

test('key groups get their own line, and a migration in progress is shown', () => {
  const page = { ...none, settings: { siblings: [], groups: ['{}', 'bull:', ''] } };
  const [, line, ...others] = formatSettings(page).split('\n');
  assert.match(line ?? '', /keys that share a \{tag\}; keys under bull:; all other keys\.$/);
  assert.deepEqual(others, []);
  assert.match(
    formatSettings({ ...page, groups_taking_in: ['bull:'] }),
    /\nExisting keys are migrating into their groups\.$/,
  );
});

test('prefixes are shown with their home region', () => {
  const homes = [
    { prefix: '', home: 'us', is_open: true },
    { prefix: 'cart:', home: 'any', is_open: false },
    { prefix: 'session:', home: 'any', is_open: true },
  ];
  assert.deepEqual(
    formatSettings({ ...none, homes })
      .split('\n')
      .slice(1),
    [
      'All other keys have the home region us.',
      'Keys under cart: are becoming active-active.',
      'Keys under session: are active-active: every region accepts their writes.',
    ],
  );
});

test('each cache is shown with its size and its eviction cutoff', () => {
  const caches = [
    { prefix: 'cache:', bytes: 2e9, used_bytes: 1_934_567_890, gone_before_ms: 1_797_764_919_169 },
    { prefix: 'page:', bytes: 500_000, used_bytes: null, gone_before_ms: null },
    { prefix: '{a', bytes: 1024, used_bytes: null, gone_before_ms: null, warning: 'It evicts nothing.' },
  ];
  assert.deepEqual(formatCaches({ caches }).split('\n'), [
    'Keys under cache: are limited to 1.86 GiB in total (now 1.8 GiB); keys last used before 2026-12-20T11:08:39.169Z were evicted.',
    'Keys under page: are limited to 488 KiB in total.',
    'Keys under {a are limited to 1 KiB in total. It evicts nothing.',
  ]);
  assert.equal(formatCaches({ caches: [] }), '');
});
