import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { NodeId } from '../../core/config.ts';
import { stored, write } from '../../../test/support/sim/histories.ts';
import type { PowerLoss } from '../disk/power-loss.ts';
import { checkDurabilityBounds, mayBeLostInPowerLoss } from './durability-bounds.ts';

const [n1, n2] = ['n1' as NodeId, 'n2' as NodeId];

function loss(node: NodeId, durableUntilMicros: number, atMicros: number): PowerLoss {
  return { node, atMicros, durableUntilMicros, servingSinceMicros: 0 };
}

describe('losses-stay-within-the-level', () => {
  test('a write may be lost only if W nodes lost power before it was durable on them', () => {
    const written = write(1, [1_000, 2_000], stored(5));
    const struck = loss(n1, 1_500, 3_000);
    assert.equal(mayBeLostInPowerLoss(written, [struck, loss(n2, 500, 9_000)]), true);
    assert.equal(mayBeLostInPowerLoss(written, [struck]), false, 'the other holder keeps it');
    assert.equal(mayBeLostInPowerLoss(written, [struck, loss(n1, 500, 4_000)]), false, 'twice the same node');
    assert.equal(mayBeLostInPowerLoss(written, [struck, loss(n2, 2_500, 3_000)]), false, 'it was synced');
    assert.equal(mayBeLostInPowerLoss(written, [struck, loss(n2, 500, 900)]), false, 'it came later');
    assert.equal(mayBeLostInPowerLoss(written, [struck], new Set([n2])), true, 'the other holder is frail');
    assert.equal(
      mayBeLostInPowerLoss(written, [struck], new Set([n1])),
      false,
      'frail and struck is one node',
    );
  });

  test('detects a power loss that destroyed more than the interval, not counting time without a process', () => {
    const durability = { mode: 'interval', intervalMs: 100 } as const;
    const violations = (powerLoss: PowerLoss): number =>
      checkDurabilityBounds({ durability, powerLosses: [powerLoss], slackMicros: 10_000 }).length;
    assert.equal(violations(loss(n1, 1_000_000, 1_110_000)), 0);
    assert.equal(violations(loss(n1, 1_000_000, 1_111_000)), 1);
    assert.equal(violations({ ...loss(n1, 1_000_000, 9_000_000), servingSinceMicros: undefined }), 0);
    assert.equal(violations({ ...loss(n1, 1_000_000, 9_000_000), servingSinceMicros: 8_950_000 }), 0);
  });

  test('the durability level never sets no bound', () => {
    const powerLosses = [loss(n1, 0, 9_000_000)];
    const input = { powerLosses, slackMicros: 0 };
    assert.deepEqual(checkDurabilityBounds({ durability: { mode: 'never' }, ...input }), []);
  });
});
