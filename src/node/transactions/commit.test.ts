import assert from 'node:assert/strict';
import { test } from 'node:test';

import { crc32 } from '../../core/bytes/crc32.ts';
import { ledgerKey } from '../../core/transactions/ledger.ts';
import type { DecidedRecord } from '../consensus/decide.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { commitTransaction, type CommitOptions } from './commit.ts';

test('if its ballot lapses between two batches of intents, a transaction withdraws the rest and aborts', async () => {
  const { intentsPerBatch } = replicaLimits;
  const key = { source: Uint8Array.of(1), token: { high: 0, low: 0 } };
  const record = { roundRecord: { key, prepareResult: {} }, isChanged: false } as unknown as DecidedRecord;
  const roundRecords = Array.from({ length: intentsPerBatch + 3 }, () => record);
  const events: string[] = [];
  const options = {
    nodeContext: { clock: { setImmediate }, checksum: crc32 },
    ledgers: { begin: () => undefined, abort: () => events.push('abort') },
    ledgerPool: { reserve: () => ({ ledger: ledgerKey('n1', 0), release: () => events.push('release') }) },
    dot: { wallMs: 5, counter: 0, actor: 'n1.a' },
    accept: ({ length }: readonly DecidedRecord[]) => {
      events.push(`accept ${length}`);
      return Promise.resolve('chosen');
    },
    withdraw: ({ length }: readonly DecidedRecord[]) => events.push(`withdraw ${length}`),
    isValid: () => events.length === 0,
  } as unknown as CommitOptions;
  assert.equal(
    await commitTransaction({ updates: [], roundRecords, isTransaction: true, isTagged: false }, options),
    'failed',
  );
  assert.deepEqual(events, [`accept ${intentsPerBatch}`, 'withdraw 3', 'abort', 'release']);
});
