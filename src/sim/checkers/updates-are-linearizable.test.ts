import assert from 'node:assert/strict';
import { test } from 'node:test';
import { dot } from '../../../test/support/sim/histories.ts';
import { checkUpdatesLinearizable, type ListOperation } from './updates-are-linearizable.ts';

/** An operation that took a microsecond. `list` is the list in its reply, with a dot of that time. */
function operation(id: number, kind: ListOperation['kind'], list?: readonly number[]): ListOperation {
  const micros = 10 * id;
  const shown = list === undefined ? {} : { result: { dot: dot(micros), list } };
  return { id, key: 'k', kind, startMicros: micros, endMicros: micros + 1, ...shown };
}

function findViolations(...operations: ListOperation[]): string[] {
  return checkUpdatesLinearizable(operations).map(({ message }) => message.replaceAll(/ at [^ )]+/g, ''));
}

const begun = [operation(1, 'append', [1]), operation(2, 'append', [1, 2])];

test('lists that extend each other, are deleted, and start again form one chain', () => {
  const next = [operation(3, 'delete', []), operation(4, 'begin', [4]), operation(5, 'replace', [5])];
  assert.deepEqual(findViolations(...begun, ...next, operation(6, 'read', [5])), []);
});

test('detects an update that a later list lacks', () => {
  const [message = ''] = findViolations(...begun, operation(3, 'append', [1, 3]));
  assert.match(message, /^#3 returned \[1 3\] which does not extend the previous list \[1 2\]/);
});

test('detects a stale reply, an update applied twice, and a refused update that was applied', () => {
  const old = { ...operation(3, 'read', [1]), result: { dot: dot(10), list: [1] } };
  assert.match(findViolations(...begun, old).join(), /^#3 \(read\) returned .* although #2 had returned/);
  assert.match(findViolations(...begun, operation(3, 'read', [1, 2, 2])).join(), /applied twice/);
  const { endMicros: _, ...refused } = { ...operation(3, 'append'), isRefused: true };
  assert.match(
    findViolations(...begun, refused, operation(4, 'read', [1, 2, 3])).join(),
    /#3, which cannot have taken effect/,
  );
});

test('only a plain write into a migrating group may replace a version with a higher dot', () => {
  const { endMicros: _, ...write } = operation(3, 'replace');
  const read = (id: number): ListOperation => ({
    ...operation(id, 'read'),
    result: { dot: dot(15), list: [3] },
  });
  assert.match(findViolations(...begun, write, read(4)).join(), /although #2 had returned/);
  const groupWrite = { ...write, mayLowerDot: true };
  assert.deepEqual(findViolations(...begun, groupWrite, read(4)), []);
  const later = operation(5, 'replace', [5]);
  assert.match(
    findViolations(...begun, groupWrite, read(4), later, read(6)).join(),
    /although #5 had returned/,
  );
});

test('detects an update that was reported as already applied but is in no list', () => {
  for (const kind of ['append', 'replace', 'delete'] as const) {
    const lost = findViolations(...begun, operation(3, kind), operation(4, 'read', [1, 2]));
    assert.deepEqual(lost, [`#3 (${kind}) was confirmed, but the later #4 returned [1 2]`]);
  }
  assert.deepEqual(findViolations(...begun, operation(3, 'append'), operation(4, 'read', [1, 2, 3])), []);
  const replaced = [operation(3, 'append'), operation(4, 'replace', [4]), operation(5, 'read', [4])];
  assert.deepEqual(findViolations(...begun, ...replaced), [], 'its list has ended since');
});
