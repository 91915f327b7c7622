import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crc32 } from '../../core/bytes/crc32.ts';
import { encodeRecord } from '../../core/record/record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import type { ReadOutcome } from '../requests/api/request-outcomes.ts';
import { collectAtomically } from './atomic-collect.ts';

test('if the round of a backlogged read fails, the read still needs two passes that agree', async () => {
  const keys = ['a', 'b'].map((key) => new TextEncoder().encode(key));
  const history = {
    ancestors: [],
    isComplete: true,
    isRewrite: false,
    lastTransaction: { wallMs: 1, counter: 0 },
  };
  const toOutcome = (key: Uint8Array): ReadOutcome => {
    const record = encodeRecord(
      { key, value: key, dot: { wallMs: 1, counter: 0, actor: 'n1.test' }, history },
      crc32,
      murmur3,
    );
    return { kind: 'found', version: record.version, record, answered: 2, required: 2 };
  };
  let passCount = 0;
  const reads = await collectAtomically(keys, {
    records: {
      wallNow: () => 0,
      runWideRead: (_work, _command, read) => read(),
      isIsolatedPerKey: () => false,
      localRecordBytes: () => undefined,
      hasBacklog: () => true,
      localConsensusBytes: () => 1,
      updateRecords: () => Promise.resolve({ kind: 'refused', code: 'OVERLOADED', message: 'busy' }),
    },
    read: (key) => Promise.resolve(toOutcome(key)),
    readMany: (passKeys) => {
      passCount++;
      return Promise.resolve(passKeys.map(toOutcome));
    },
    command: { isolation: 'read atomic' },
    yieldToEventLoop: () => Promise.resolve(),
  });
  assert.ok(!('kind' in reads));
  assert.deepEqual([reads.length, passCount], [2, 2]);
});
