import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { NodeId } from '../../../core/config.ts';
import { replicaLimits } from '../../base/replica-limits.ts';
import { limits } from '../../../core/limits.ts';
import type { IncarnationWithLog } from '../../../core/cluster/incarnation.ts';
import { IncarnationCheck } from './incarnation-check.ts';

const n1 = 'n1' as NodeId;
const n2 = 'n2' as NodeId;
const n3 = 'n3' as NodeId;
const log = { generation: 'abc', since: 0, entries: 5 };
const own = { id: n1, incarnation: 6, life: 60, log };

class Harness {
  nowMs = 0;
  readonly told: string[] = [];
  readonly remembered = new Map<NodeId, IncarnationWithLog>();
  readonly admission = new IncarnationCheck({
    self: own,
    monotonicNow: () => this.nowMs,
    store: {
      get: (peer) => this.remembered.get(peer),
      persist: (peer, life) => void this.remembered.set(peer, life),
      recordLogLength: (peer, entries, nowMs) => void this.told.push(`${peer.id} has ${entries} at ${nowMs}`),
    },
    events: {
      onRolledBack: (by, known) => this.told.push(`rolled back: ${by} knows ${known.incarnation}`),
      onNotMember: () => {},
      onIdInUse: (reason) => this.told.push(reason),
    },
  });

  refused(by: NodeId, code: 'ROLLED_BACK' | 'ID_IN_USE', incarnation = 9): void {
    this.admission.onRefusedBy(by, { code, known: { incarnation, life: 90 } });
  }
}

describe('the incarnations of peers', () => {
  test('are checked against the remembered ones', () => {
    const { admission, remembered } = new Harness();
    const claimed = { id: n2, incarnation: 3, life: 1, log };
    assert.equal(
      admission.check(claimed, () => false),
      undefined,
    );
    void admission.persist(claimed);
    assert.equal(
      admission.check(claimed, () => true),
      undefined,
    );
    const known = { incarnation: 4, life: 1, log };
    remembered.set(n2, known);
    assert.deepEqual(
      admission.check(claimed, () => false),
      { code: 'ROLLED_BACK', known },
    );
    assert.deepEqual(
      admission.check(claimed, () => true),
      { code: 'ID_IN_USE', known },
    );
    assert.equal(
      admission.check({ ...claimed, id: n3 }, () => false),
      undefined,
      'each by its own',
    );
  });

  test('are remembered with the length of their log', () => {
    const harness = new Harness();
    harness.nowMs = 70;
    harness.admission.recordLogLength({ id: n2, incarnation: 3, life: 1 }, 9);
    assert.deepEqual(harness.told, ['n2 has 9 at 70']);
    harness.remembered.set(n2, { incarnation: 3, life: 1, log: { ...log, entries: 9 } });
    const refusal = harness.admission.check({ id: n2, incarnation: 4, life: 1, log }, () => false);
    assert.equal(refusal?.code, 'ROLLED_BACK');
  });

  test('are remembered in memory if there is no file for them', () => {
    const admission = new IncarnationCheck();
    void admission.persist({ id: n2, incarnation: 3, life: 1, log });
    assert.equal(admission.check({ id: n2, incarnation: 2, life: 1, log }, () => false)?.code, 'ROLLED_BACK');
    admission.onRefusedBy(n2, { code: 'ROLLED_BACK', known: { incarnation: 9, life: 1 } });
  });
});

describe('this node', () => {
  test('was rolled back if a peer that never admitted it knows another incarnation, which is reported once', () => {
    const harness = new Harness();
    harness.admission.onAcceptedBy(n3);
    harness.refused(n2, 'ROLLED_BACK');
    harness.refused(n2, 'ROLLED_BACK');
    harness.refused(n3, 'ROLLED_BACK');
    assert.deepEqual(harness.told, ['rolled back: n2 knows 9']);
  });

  test('has a duplicate if a peer that admitted it has seen another incarnation; the message names both', () => {
    for (const code of ['ROLLED_BACK', 'ID_IN_USE'] as const) {
      const harness = new Harness();
      harness.admission.onAcceptedBy(n2);
      harness.refused(n2, code);
      assert.equal(harness.told.length, 1);
      assert.match(
        harness.told[0] ?? '',
        /another process runs as n1: this process is incarnation 6 \(id 0000003c\), but n2 has seen incarnation 9 \(id 0000005a\)/,
      );
    }
  });

  test('has a duplicate if its id stays in use for longer than a dead process seems alive', () => {
    const harness = new Harness();
    harness.refused(n2, 'ID_IN_USE');
    harness.nowMs += replicaLimits.idInUseGraceMs - 1;
    harness.refused(n2, 'ID_IN_USE');
    harness.refused(n3, 'ID_IN_USE');
    assert.deepEqual(harness.told, []);
    harness.nowMs += 1;
    harness.refused(n2, 'ID_IN_USE');
    assert.match(harness.told.join(), /another process runs as n1/);
  });

  test('has no duplicate if a refusal for its former incarnation arrives late', () => {
    const harness = new Harness();
    harness.admission.onAcceptedBy(n2);
    harness.refused(n2, 'ID_IN_USE', own.incarnation - 1);
    assert.deepEqual(harness.told, []);
    harness.refused(n2, 'ID_IN_USE', own.incarnation);
    assert.equal(harness.told.length, 1, 'a copy that began with the same count is another incarnation');
  });

  test('has no duplicate if its id was in use only until its former process was seen to be dead', () => {
    const harness = new Harness();
    harness.refused(n2, 'ID_IN_USE');
    harness.nowMs += limits.peerSilenceMsMax;
    harness.refused(n2, 'ROLLED_BACK');
    assert.deepEqual(harness.told, ['rolled back: n2 knows 9']);
    assert.ok(replicaLimits.idInUseGraceMs > 2 * limits.peerSilenceMsMax);
  });
});
