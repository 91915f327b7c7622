import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { formatDot } from '../../core/record/dot.ts';
import { dot, found, missing, read, stored, unknown, write } from '../../../test/support/sim/histories.ts';
import { checkKeysAreRegisters } from '../checkers/keys-are-registers.ts';
import type { Operation } from '../clients/history.ts';
import { formatHistoryJson } from './history-json.ts';
import { KeyRegister } from './key-register.ts';

function problems(history: readonly Operation[]): string[] {
  return checkKeysAreRegisters({ history }).map(({ message }) => message);
}

describe('the register of a key', () => {
  test('a write without a reply is identified by the value that is read, and may take effect late', () => {
    const history = [
      write(1, [0, 10], { kind: 'lost' }),
      write(2, [20, 30], stored(5)),
      read(3, [40, 50], found(5, 2)),
      read(4, [60, 70], found(7, 1)),
    ];
    assert.deepEqual(problems(history), []);
    const late = new KeyRegister(history).operations().find((operation) => operation.id === 1);
    assert.deepEqual(late, {
      id: 1,
      kind: 'write',
      value: formatDot(dot(7)),
      startMicros: 0,
      endMicros: undefined,
    });
  });

  test('a tombstone needs an unanswered delete at the node in its dot', () => {
    const lost = write(1, [0, 10], { kind: 'lost' }, 'delete');
    assert.deepEqual(problems([lost, read(2, [20, 30], missing(5))]), []);
    assert.match(problems([lost, read(2, [20, 30], missing(5, 'n3'))])[0] ?? '', /nobody wrote/);
    assert.match(problems([read(2, [20, 30], missing(5))])[0] ?? '', /nobody wrote/);
    const refused = write(1, [0, 10], { kind: 'not-sent' }, 'delete');
    assert.match(problems([refused, read(2, [20, 30], missing(5))])[0] ?? '', /nobody wrote/);
  });

  test('a write whose quorum was missed may take effect after the next one, but not before it started', () => {
    const history = [write(1, [10, 20], unknown(5)), write(2, [30, 40], stored(4))];
    assert.deepEqual(
      problems([...history, read(3, [50, 60], found(4, 2)), read(4, [70, 80], found(5, 1))]),
      [],
    );
    assert.match(problems([read(3, [0, 5], found(5, 1)), ...history]).join(), /before that write started/);
  });

  test('an overtaken write is a violation', () => {
    const history = [
      write(1, [0, 10], stored(9)),
      write(2, [20, 30], stored(5)),
      read(3, [40, 50], found(9, 1)),
    ];
    const [timestamp, zones] = problems(history);
    assert.match(
      timestamp ?? '',
      /#1 \(put\) returned 9-0.*the later write #2 was given the earlier timestamp 5-0/,
    );
    assert.match(zones ?? '', /neither value can be ordered before the other/);
  });

  test('a version is known from the first read that shows it, too', () => {
    const history = [
      write(1, [0, 10], unknown(9)),
      read(2, [12, 15], found(9, 1)),
      write(3, [20, 30], stored(5)),
    ];
    assert.match(
      problems(history)[0] ?? '',
      /#2 \(get\) returned 9-0.*the later write #3 was given the earlier timestamp 5-0/,
    );
  });

  test('a stale read is a violation', () => {
    const history = [
      write(1, [0, 10], stored(5)),
      write(2, [20, 60], stored(7)),
      read(3, [30, 35], found(7, 2)),
      read(4, [40, 45], found(5, 1)),
    ];
    assert.equal(problems(history).length, 1);
  });
});

describe('a long history', () => {
  test('ten thousand operations on one key pass, and fail with one stale read', () => {
    const history = Array.from({ length: 5_000 }, (_, index) => {
      const [id, startMicros] = [2 * index + 1, 100 * index];
      const outcome = index % 10 === 9 ? ({ kind: 'lost' } as const) : stored(startMicros);
      const seen = index % 10 === 9 ? index - 1 : index;
      return [
        write(id, [startMicros, startMicros + 50], outcome),
        read(id + 1, [startMicros + 60, startMicros + 130], found(100 * seen, 2 * seen + 1)),
      ];
    }).flat();
    assert.deepEqual(problems(history), []);
    const stale = read(10_001, [1_000_000, 1_000_010], found(0, 1));
    assert.equal(problems([...history, stale]).length, 1);
  });
});

describe('a history as JSON', () => {
  const history = [
    write(1, [0, 10], stored(5)),
    write(2, [5, 30], { kind: 'lost' }, 'delete'),
    read(3, [11, 20], found(5, 1)),
    read(4, [40, 50], missing(6)),
  ];

  test('it has one entry per operation, with its input and output', () => {
    const parsed: unknown = JSON.parse(formatHistoryJson(history));
    const common = { key: 'k', node: 'n1' };
    assert.deepEqual(parsed, {
      format: 'mini-dynamo-history',
      version: 1,
      operations: [
        {
          ...common,
          id: 1,
          client: 0,
          call: 0,
          return: 10,
          input: { kind: 'put', value: '1', context: null },
          output: { kind: 'stored', dot: '5-0-n1.aaaaaa' },
        },
        {
          ...common,
          id: 2,
          client: 1,
          call: 5,
          return: 30,
          input: { kind: 'delete', context: null },
          output: { kind: 'lost' },
        },
        {
          ...common,
          id: 3,
          client: 0,
          call: 11,
          return: 20,
          input: { kind: 'get' },
          output: { kind: 'found', value: '1', dot: '5-0-n1.aaaaaa' },
        },
        {
          ...common,
          id: 4,
          client: 0,
          call: 40,
          return: 50,
          input: { kind: 'get' },
          output: { kind: 'missing', dot: '6-0-n1.aaaaaa' },
        },
      ],
    });
  });

  test('no client starts an operation before its previous operation finished, or after a write that may still take effect', () => {
    const last = read(5, [41, 51], missing(6));
    const clients = (
      JSON.parse(formatHistoryJson([...history, last])) as { operations: { client: number }[] }
    ).operations.map(({ client }) => client);
    assert.deepEqual(clients, [0, 1, 0, 0, 2]);
  });
});
