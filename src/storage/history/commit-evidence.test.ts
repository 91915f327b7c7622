import assert from 'node:assert/strict';
import { test } from 'node:test';

import { crc32 } from '../../core/bytes/crc32.ts';
import type { Dot } from '../../core/record/dot.ts';
import { nextHistory } from '../../core/record/history.ts';
import { encodeRecord, type StoredRecord } from '../../core/record/record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { encodeLedger, ledgerKey } from '../../core/transactions/ledger.ts';
import { CommitEvidence } from './commit-evidence.ts';

const dotAt = (wallMs: number): Dot => ({ wallMs, counter: 0, actor: 'n1.a' });
const ballot = dotAt(5);

function createLedger(
  wallMs: number,
  base: StoredRecord | undefined,
  outcome?: 'commit' | 'abort',
): StoredRecord {
  const value = encodeLedger(outcome ? [{ dot: ballot, isCommitted: outcome === 'commit', keys: [] }] : []);
  return encodeRecord(
    { key: ledgerKey('n1', 0), dot: dotAt(wallMs), value, history: nextHistory(base) },
    crc32,
    murmur3,
  );
}

function findCommits(...versions: readonly StoredRecord[]): readonly Dot[] {
  const evidence = new CommitEvidence(() => true);
  return [...versions.flatMap((version) => evidence.add(version)), ...evidence.listRemaining()];
}

const empty = createLedger(1, undefined);
const committed = createLedger(10, empty, 'commit');

test('a commit record counts once, while it is in the ledger and after it has left', () => {
  const kept = createLedger(11, committed, 'commit');
  assert.deepEqual(findCommits(empty, committed, kept), [ballot]);
  assert.deepEqual(findCommits(empty, committed, kept, createLedger(12, kept)), [ballot]);
});

test('an abort record that a slow reader adds after the cleanup does not undo the commit', () => {
  const cleaned = createLedger(11, committed);
  assert.deepEqual(findCommits(committed, cleaned, createLedger(12, cleaned, 'abort')), [ballot]);
});

test('a commit record in a version that was never chosen does not count, with or without an abort record', () => {
  assert.deepEqual(findCommits(empty, committed, createLedger(11, empty, 'abort')), []);
  assert.deepEqual(findCommits(empty, committed, createLedger(11, empty)), []);
});
