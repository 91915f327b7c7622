/** The transaction records of a ledger, and how long they stay. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { defaultTiming } from '../../core/config.ts';
import type { Dot } from '../../core/record/dot.ts';
import { decodeLedger, encodeLedger, ledgerKey, type LedgerEntry } from '../../core/transactions/ledger.ts';
import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { UpdateOutcome } from '../requests/api/update-request.ts';
import { TransactionLedgers } from './transaction-ledgers.ts';

const ledger = ledgerKey('n1', 0);
const keys = [new TextEncoder().encode('a')];
const dotAt = (wallMs: number): Dot => ({ wallMs, counter: 0, actor: 'n1.x' });

/** One ledger, whose replicas can be made to reply or not. */
class OneLedger {
  readonly clock = new ManualClock();
  value: Uint8Array = encodeLedger([]);
  /** Whether the intents on the keys can be resolved. */
  canReplace: boolean | Promise<boolean> = true;
  isSilent = false;
  changes = 0;
  readonly ledgers = this.restarted();

  restarted(): TransactionLedgers {
    const nodeContext = {
      clock: this.clock,
      config: { id: 'n1', timing: defaultTiming },
      observer: { count: () => undefined },
    } as unknown as NodeContext;
    return new TransactionLedgers({
      nodeContext: () => nodeContext,
      replaceIntent: () => Promise.resolve(this.canReplace),
      update: (_, decide) => {
        this.changes++;
        const { mutation, result } = decide({ value: this.value } as never);
        if (mutation.kind === 'put') this.value = mutation.value;
        const unknown = { kind: 'unknown', code: 'QUORUM_NOT_MET', message: '', attempts: [] } as const;
        const done = { kind: 'done', result, dot: undefined, acknowledged: 2, required: 2 } as const;
        return Promise.resolve<UpdateOutcome<typeof result>>(this.isSilent ? unknown : done);
      },
    });
  }

  get entries(): readonly LedgerEntry[] {
    return decodeLedger(this.value);
  }

  async commit(wallMs: number, isValid = true, ledgers = this.ledgers): Promise<boolean | undefined> {
    ledgers.begin(dotAt(wallMs));
    const transaction = { dot: dotAt(wallMs), ledger, keys, isValid: () => isValid };
    return await ledgers.commit({ ...transaction, graceMs: 0 });
  }

  async rest(): Promise<void> {
    for (let turn = 0; turn < 20; turn++) await Promise.resolve();
    this.clock.advance(replicaLimits.ledgerIdleMs);
    for (let turn = 0; turn < 20; turn++) await Promise.resolve();
  }
}

test('a commit record is removed once its keys have later versions, and not before', async () => {
  const one = new OneLedger();
  assert.equal(await one.commit(1), true);
  one.canReplace = false;
  await one.ledgers.rollForward({ dot: dotAt(1), ledger, keys });
  await one.rest();
  assert.equal(one.entries.length, 1);
  one.canReplace = true;
  // The next transaction finds it there.
  assert.equal(await one.commit(2), true);
  await one.ledgers.rollForward({ dot: dotAt(2), ledger, keys });
  await one.rest();
  assert.deepEqual(one.entries, []);
});

test('transactions from before a restart are resolved, and a transaction that others have aborted never commits', async () => {
  const one = new OneLedger();
  assert.equal(await one.commit(1), true);
  const ended = { dot: dotAt(2), isCommitted: false, keys: [] };
  one.value = encodeLedger([...one.entries, ended]);
  const next = one.restarted();
  assert.equal(await one.commit(2, true, next), false);
  await one.rest();
  assert.deepEqual(one.entries, []);
});

test('an abort record is kept for as long as its transaction could still commit', async () => {
  const one = new OneLedger();
  one.ledgers.begin(dotAt(5));
  one.value = encodeLedger([{ dot: dotAt(5), isCommitted: false, keys: [] }]);
  assert.equal(await one.commit(6), true);
  assert.equal(await one.commit(5), false);
});

test('other nodes find the abort record of a refused transaction until its intents are rolled back', async () => {
  const one = new OneLedger();
  one.ledgers.begin(dotAt(5));
  let onReplaced = (): void => undefined;
  one.canReplace = new Promise((resolve) => (onReplaced = () => resolve(true)));
  void one.ledgers.abort({ dot: dotAt(5), ledger, keys });
  assert.equal(await one.commit(6), true);
  assert.deepEqual(
    one.entries.map(({ dot: { wallMs }, isCommitted }) => [wallMs, isCommitted]),
    [
      [5, false],
      [6, true],
    ],
  );
  onReplaced();
  await one.rest();
  assert.deepEqual(
    one.entries.map(({ dot: { wallMs } }) => wallMs),
    [6],
  );
});

test('a transaction whose promises have expired does not commit, and one without a reply is unknown', async () => {
  const one = new OneLedger();
  assert.equal(await one.commit(1, false), false);
  assert.deepEqual(one.entries, []);
  one.isSilent = true;
  assert.equal(await one.commit(2), undefined);
});

test('transactions that are ready together share one update of the ledger, and each has its own answer', async () => {
  const one = new OneLedger();
  assert.deepEqual(await Promise.all([one.commit(1), one.commit(2, false), one.commit(3)]), [
    true,
    false,
    true,
  ]);
  assert.deepEqual([one.changes, one.entries.map(({ dot }) => dot.wallMs)], [1, [1, 3]]);
});
