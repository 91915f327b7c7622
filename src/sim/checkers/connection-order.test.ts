import assert from 'node:assert/strict';
import { test } from 'node:test';
import { buildRequests } from '../../../test/support/sim/pipelined-requests.ts';
import {
  absent,
  type KeyAccess,
  type PipelinedRequest,
  type RequestKind,
} from '../clients/pipelines/pipeline-history.ts';
import { checkConnectionOrder } from './connection-order.ts';

type Request = Partial<PipelinedRequest>;

const write = (key: string): KeyAccess => ({ key, kind: 'write' });
const remove = (key: string): KeyAccess => ({ key, kind: 'delete' });
const read = (key: string, observedId: number): KeyAccess => ({ key, kind: 'read', observedId });
const send = (kind: RequestKind, ...accesses: KeyAccess[]): Request => ({ kind, accesses });
const command = (access: KeyAccess): Request => send('command', access);
/** An atomic request of another client, which takes 5 µs. */
const other = (startMicros: number, ...accesses: KeyAccess[]): Request => ({
  connection: 'other',
  startMicros,
  endMicros: startMicros + 5,
  accesses,
});
const cycle = /no order explains/;

function check(
  requests: readonly Request[],
  logs: Record<string, number[]> = {},
  maySwapSmallSets = false,
): string {
  const writeOrders = new Map(Object.entries(logs).map(([key, ids]) => [key, { ids, isComplete: true }]));
  return checkConnectionOrder({
    requests: buildRequests(requests),
    writeOrders,
    unorderedPrefixes: ['rl:'],
    maySwapSmallSets,
    isSloppy: false,
  })
    .map(({ message }) => message)
    .join('\n');
}

for (const [earlier, later, mayOvertake] of [
  ['publish', 'transaction', true],
  ['command', 'command', false],
  ['one-key script', 'command', false],
  ['waking write', 'command', false],
  ['small set', 'small set', false],
  ['command', 'one-key script', false],
  ['one-key script', 'one-key script', false],
  ['command', 'waking write', false],
  ['command', 'transaction', false],
  ['command', 'publish', false],
  ['command', 'multi-key command', false],
  ['transaction', 'command', false],
  ['multi-key script', 'command', false],
  ['multi-key command', 'command', false],
] as const) {
  test(`a ${later} ${mayOvertake ? 'may' : 'must not'} overtake a ${earlier} on another key`, () => {
    const pipeline = [send(earlier, write('a')), send(later, write('b'))];
    const expected = mayOvertake ? /^$/ : cycle;
    assert.match(check([...pipeline, other(10, read('b', 2)), other(20, read('a', absent))]), expected);
    assert.match(check([...pipeline, other(10, read('b', 2), read('a', absent))]), expected);
    assert.equal(check([...pipeline, other(10, read('a', absent)), other(20, read('b', 2))]), '');
  });
}

test('no write may overtake from behind many unfinished writes', () => {
  const writes = Array.from({ length: 20 }, (_, index) => command(write(`a${index}`)));
  assert.match(check([...writes, other(10, read('a19', 20), read('a0', absent))]), cycle);
});

test('where small SETs may swap, only two of different keys may', () => {
  const overtakes = (kind: RequestKind): string =>
    check(
      [send(kind, write('a')), send('small set', write('b')), other(10, read('b', 2), read('a', absent))],
      {},
      true,
    );
  assert.equal(overtakes('small set'), '');
  assert.match(overtakes('command'), cycle);
  const set = send('small set', write('a'));
  assert.match(check([set, set], { a: [2, 1] }, true), cycle);
});

test('only a request on one unordered key may overtake a write of another key, in any database', () => {
  const overtakes = (kind: RequestKind, key: string, ...more: KeyAccess[]): string =>
    check([command(write('a')), send(kind, write(key), ...more), other(10, read(key, 2), read('a', absent))]);
  for (const kind of ['one-key script', 'waking write', 'transaction', 'command'] as const)
    for (const key of ['rl:b', '@db1/rl:b']) assert.equal(overtakes(kind, key), '');
  for (const kind of ['function', 'multi-key script'] as const) assert.match(overtakes(kind, 'rl:b'), cycle);
  for (const kind of ['transaction', 'multi-key command'] as const)
    assert.match(overtakes(kind, 'rl:b', write('rl:c')), cycle);
});

test('an unordered key keeps its own order, and other scripts wait for it', () => {
  const limit = send('transaction', write('rl:a'));
  assert.match(check([limit, limit], { 'rl:a': [2, 1] }), cycle);
  const seen = other(10, read('b', 2), read('rl:a', absent));
  assert.match(check([limit, send('one-key script', write('b')), seen]), cycle);
  assert.equal(check([limit, command(write('b')), seen]), '');
});

test('an MGET of unordered keys is ordered only against the writes of those keys', () => {
  const mget = (key: string): Request => send('multi-key command', read('rl:a', absent), read(key, absent));
  const overtakes = (key: string): string =>
    check([command(write('c')), mget(key), other(10, write('rl:a')), other(20, read('c', absent))]);
  assert.equal(overtakes('rl:b'), '');
  assert.match(overtakes('b'), cycle);
  assert.match(check([command(write('rl:b')), mget('rl:b')]), /was not current/);
});

test('a barrier orders the commands around it', () => {
  assert.match(
    check([
      command(write('a')),
      send('barrier'),
      command(write('b')),
      other(10, read('b', 3), read('a', absent)),
    ]),
    cycle,
  );
});

test('a request with an unknown outcome may take effect late or never, but not early', () => {
  const [first, second] = [command(write('a')), send('transaction', write('b'))];
  const seen = other(10, read('b', 2), read('a', absent));
  assert.equal(check([{ ...first, outcome: 'unknown' }, second, seen], { a: [] }), '');
  assert.equal(
    check([
      { ...first, outcome: 'unknown' },
      second,
      seen,
      other(200, read('a', absent)),
      other(300, read('a', 1)),
    ]),
    '',
  );
  assert.match(check([first, { ...second, outcome: 'unknown' }, seen]), cycle);
});

test('a connection reads its own earlier writes, and not its later ones', () => {
  const around = (id: number): string =>
    check([command(write('a')), command(read('a', id)), command(write('a')), command(remove('a'))]);
  assert.equal(around(1), '');
  for (const id of [absent, 3, NaN]) assert.match(around(id), /was not current/);
});

test('a missing value may come from any delete that was in flight', () => {
  const pipeline = [write('a'), remove('a'), write('a'), remove('a')].map(command);
  assert.equal(
    check([...pipeline, other(10, read('a', 1)), other(20, read('a', absent)), other(30, read('a', 3))]),
    '',
  );
  assert.match(check([...pipeline, other(200, read('a', 3))]), /was not current/);
});

test('writes to a key that a script has not declared keep their order, unless the script is unordered', () => {
  const swapped = (key: string): string =>
    check([send('one-key script', write(key), { ...write('a'), isUndeclared: true }), command(write('a'))], {
      a: [2, 1],
    });
  assert.match(swapped('b'), cycle);
  assert.equal(swapped('rl:b'), '');
});

test('a write takes effect once if it is acknowledged, never if it is refused, and where its reply says', () => {
  const append = command(write('a'));
  assert.match(check([append], { a: [1, 1] }), /twice/);
  assert.match(check([append], { a: [] }), /is lost/);
  assert.match(check([{ ...append, outcome: 'refused' }], { a: [1] }), /although it was refused/);
  assert.match(check([{ ...append, outcome: 'refused' }, other(10, read('a', 1))]), /was not current/);
  assert.match(check([command({ ...write('a'), length: 2 })], { a: [1] }), /its reply was 2/);
});

test('a transaction is atomic, and so is MSET', () => {
  const half = other(10, read('a', 1), read('b', absent));
  assert.match(check([send('transaction', write('a'), write('b')), half]), cycle);
  assert.match(check([send('multi-key command', write('a'), write('b')), half]), cycle);
});

test('no read runs before the lock is taken', () => {
  const early = (kind: RequestKind): string =>
    check(
      [
        command(write('lock')),
        send(kind, read('a', absent)),
        other(10, write('a')),
        other(20, remove('lock')),
      ],
      { lock: [4, 1] },
    );
  assert.match(early('multi-key command'), cycle);
  assert.match(early('command'), cycle);
});

test('no write comes between a watched read and its transaction', () => {
  const requests = [send('transaction', read('a', absent), write('a')), other(10, write('a'))];
  assert.match(check(requests, { a: [2, 1] }), cycle);
  assert.equal(check(requests, { a: [1, 2] }), '');
});
