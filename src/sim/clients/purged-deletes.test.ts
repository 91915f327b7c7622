import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import {
  found,
  missing,
  node,
  read as readOf,
  stored,
  unknown,
  write as writeOf,
} from '../../../test/support/sim/histories.ts';
import { checkNoResurrection } from '../checkers/no-resurrection.ts';
import { checkTombstonesPurged } from '../checkers/tombstones-are-purged.ts';
import { attributePurgedDeletes } from './purged-deletes.ts';
import { returnedDot, type Operation, type ReadOperation, type WriteOperation } from './history.ts';

/** A write that took a microsecond, and has that time as its timestamp. */
function write(kind: 'put' | 'delete', wallMs: number, outcome = stored): WriteOperation {
  return writeOf(wallMs, [wallMs, wallMs + 1], outcome(wallMs), kind);
}

/** A read that found the version of the given time, or nothing at all. */
function read(atMicros: number, foundMs?: number): ReadOperation {
  return readOf(atMicros, [atMicros, atMicros + 1], foundMs === undefined ? missing() : found(foundMs, 1));
}

function dotsRead(operations: readonly Operation[]): (number | undefined)[] {
  return attributePurgedDeletes(operations)
    .filter(({ kind }) => kind === 'get')
    .map((operation) => returnedDot(operation)?.wallMs);
}

describe('a read that found nothing', () => {
  test('is attributed to the known delete', () => {
    assert.deepEqual(dotsRead([write('put', 10), write('delete', 20), read(30)]), [20]);
  });

  test('is attributed to an unacknowledged delete, if only that delete can explain it', () => {
    assert.deepEqual(dotsRead([write('put', 10), write('delete', 20, unknown), read(30)]), [20]);
  });

  test('is left out if a delete with an unknown timestamp may explain it', () => {
    const lost: WriteOperation = { ...write('delete', 20), end: { micros: 25, outcome: { kind: 'lost' } } };
    assert.deepEqual(dotsRead([write('put', 10), lost, read(30)]), []);
    assert.deepEqual(dotsRead([write('put', 10), read(12), lost]), [undefined]);
  });

  test('is left out after a rewrite that may hide an unacknowledged delete, unless a later write was acknowledged', () => {
    const first = [write('put', 10), write('delete', 20, unknown)];
    assert.deepEqual(dotsRead([...first, read(35, 30), read(40)]), [30]);
    assert.deepEqual(dotsRead([...first, write('put', 25), read(35, 30), read(40)]), [30, undefined]);
  });

  test('stays unchanged if no delete explains it, or if the key never existed', () => {
    assert.deepEqual(dotsRead([read(5), write('put', 10), read(30)]), [undefined, undefined]);
    assert.deepEqual(dotsRead([write('delete', 10), write('put', 20), read(30)]), [undefined]);
  });
});

describe('deletes-stay', () => {
  const toViolations = (...operations: Operation[]): number =>
    checkNoResurrection({ history: operations, readQuorumsIntersect: true }).length;

  test('detects a deleted value that comes back, and reports no other read', () => {
    const history = [write('put', 10), write('delete', 20)];
    assert.equal(toViolations(...history, read(30), read(15, 10)), 0);
    assert.equal(toViolations(...history, write('put', 40), read(50, 40)), 0);
    assert.equal(toViolations(...history, read(30, 10)), 1);
    assert.equal(toViolations(...history, read(20, 10)), 0, 'the delete had not ended');
  });
});

describe('tombstones-go', () => {
  test('detects tombstones in the index and on disk', () => {
    const nodes = [
      { node, tombstoneKeys: ['a'], logEntries: [{ file: 'log/1.seg', key: 'b' }] },
      { node, tombstoneKeys: [], logEntries: [] },
    ];
    assert.deepEqual(
      checkTombstonesPurged({ nodes }).map(({ key }) => key),
      ['a', 'b'],
    );
  });
});
