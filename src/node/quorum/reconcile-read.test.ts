import assert from 'node:assert/strict';
import { test } from 'node:test';

import { bytes, second, withSimCluster } from '../../../test/support/node/sim-harness.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { encodeRecord } from '../../core/record/record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { AtomicUpdates } from '../updates/atomic-updates.ts';
import { createUnavailableOutcome } from './reconcile-read.ts';

test('a read that fails although enough replicas have answered says what was missing', () => {
  const messageOf = (answered: number, timeoutMs?: number): string => {
    const outcome = createUnavailableOutcome({ answered, required: 2, timeoutMs });
    return outcome.kind === 'unavailable' ? outcome.message.replace(/\. .*/, '') : outcome.kind;
  };
  assert.equal(messageOf(1, 1_999.97), '1 of the required 2 replicas answered the read within 2 s');
  assert.equal(
    messageOf(3),
    '3 replicas answered the read, but fewer than 2 could confirm the newest version',
  );
});

test('a read whose round is held up ends once another update has decided the key', (context) => {
  const settle = context.mock.method(AtomicUpdates.prototype, 'settle', () => new Promise(() => undefined));
  return withSimCluster({ antiEntropy: false }, async ({ node, machine, world, slowDown }) => {
    // Only n1 has the value, and a promise keeps the others from storing it.
    const [key, dot] = [bytes('a'), { wallMs: node(1).wallNow(), counter: 0, actor: 'n9.gone' }];
    await machine(1).store?.merge(encodeRecord({ key, value: bytes('old'), dot }, crc32, murmur3));
    const promise = encodeRecord({ key, dot: { ...dot, counter: 1 } }, crc32, murmur3);
    for (const number of [2, 3]) await machine(number).store?.prepare([promise]);
    // A read quorum of n2 and n3 would not see the value.
    slowDown(3, 100);
    const reading = node(1).get({ key });
    await world.sleep(0.4 * second);
    assert.equal(settle.mock.callCount(), 1);
    const mutation = { kind: 'put', value: bytes('new') } as const;
    await node(2).update({ key, decide: () => ({ mutation, result: undefined }) });
    assert.equal((await Promise.race([reading, world.sleep(second)]))?.kind, 'found');
  });
});
