import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import { isCounterRight, judgeCells, type Activity, type Cell, type Sample } from './cell-verdict.ts';
import { formatSummary, listFailures, type TrialResult } from './report.ts';
import { judgeStatus, type Diagnosis, type StatusRun } from './status-verdict.ts';

const healedMs = 15_000;
const counter = {
  name: 'INCR',
  acknowledged: 10,
  unknown: 2,
  resent: 1,
  finalValues: [10],
  repeatedReplies: 0,
};

/** Judges one request of 10 ms for each second from -4 s to 19 s. `change` alters the request that starts in a given second. */
function judge(activity: Activity, change: (second: number) => Partial<Sample> | false): Cell {
  const samples = Array.from({ length: 24 }, (_, index) => index - 4).map((second) => ({
    activity,
    startMs: second * 1_000,
    durationMs: 10,
    ...change(second),
  }));
  const [cell] = judgeCells(samples, healedMs);
  assert.ok(cell);
  return cell;
}

describe('a cell', () => {
  const failure = 'NOQUORUM 1 of 2 replicas';
  const cases: readonly [string, Activity, Parameters<typeof judge>[1], 'good' | 'bad' | 'lasting'][] = [
    ['a request of 2 s', 'healthy/GET', (second) => second === 1 && { durationMs: 2_000 }, 'good'],
    ['a request of over 2 s', 'healthy/GET', (second) => second === 1 && { durationMs: 2_001 }, 'bad'],
    ['a failure before the onset', 'healthy/GET', (second) => second === -1 && { failure }, 'good'],
    ['a stall across the onset', 'healthy/GET', (second) => second === -1 && { durationMs: 3_000 }, 'bad'],
    ['a failure in the last 5 s', 'healthy/GET', (second) => second === 10 && { failure }, 'lasting'],
    ['a failure after the healing', 'healthy/GET', (second) => second === 16 && { failure }, 'bad'],
    ['a median of 50 ms', 'healthy/GET', (second) => ({ durationMs: second < 0 ? 1 : 50 }), 'good'],
    ['5 times the baseline', 'healthy/GET', (second) => ({ durationMs: second < 0 ? 20 : 100 }), 'good'],
    ['6 times the baseline', 'healthy/GET', (second) => second >= 0 && { durationMs: 60 }, 'lasting'],
    ['failures in the first 5 s', 'routed/GET', (second) => second < 5 && { failure }, 'good'],
    ['a request of over 1 s', 'routed/GET', (second) => second === 5 && { durationMs: 1_001 }, 'bad'],
    ['a high median', 'routed/GET', (second) => second >= 0 && { durationMs: 900 }, 'good'],
    ['only failures', 'sick/GET', () => ({ failure }), 'good'],
  ];
  for (const [title, activity, change, expected] of cases) {
    test(`of ${activity} with ${title} is ${expected}`, () => {
      const { isBad, lacksRecovery } = judge(activity, change);
      assert.deepEqual([isBad, lacksRecovery], [expected !== 'good', expected === 'lasting']);
    });
  }
});

test('a counter may exceed its acknowledged increments only by the unknown and resent ones', () => {
  const verdicts = [9, 10, 13, 14].map((value) => isCounterRight({ ...counter, finalValues: [value] }));
  assert.deepEqual(verdicts, [false, true, true, false]);
  assert.equal(isCounterRight({ ...counter, finalValues: [10, 11] }), false);
  assert.equal(isCounterRight({ ...counter, repeatedReplies: 1 }), false);
});

describe('status', () => {
  const right = { nodes: [{ id: 'n1', up: true }], findings: [], advice: ['Check the network of n1.'] };
  const findFaults = (
    report: Partial<NonNullable<StatusRun['report']>>,
    diagnosis: Partial<Diagnosis> = {},
  ) =>
    judgeStatus(
      { durationMs: 4_000, report: { ...right, ...report } },
      { id: 'n1', cause: /network/, ...diagnosis },
    );

  test('must succeed within 4 s', () => {
    assert.deepEqual(findFaults({}), []);
    assert.deepEqual(judgeStatus({ durationMs: 4_001, report: undefined }, undefined), [
      'too slow',
      'failed',
    ]);
  });

  test('must name the sick node and a true cause in one finding or advice', () => {
    assert.deepEqual(findFaults({ advice: [], findings: [{ summary: 'The network of n1-2 is slow.' }] }), []);
    assert.deepEqual(findFaults({ advice: ['Check the network.'] }), ['does not name n1']);
    assert.deepEqual(findFaults({ advice: ['Start n1: /etc/network', 'Check the network.'] }), [
      'no true cause',
    ]);
  });

  test('may mention a healthy node, but not blame it', () => {
    const add = (advice: string) => ({ advice: [...right.advice, advice] });
    assert.deepEqual(findFaults(add('n2 and n3 cannot reach n1: check its network.')), []);
    assert.deepEqual(findFaults(add('n2 delivers its hints soon.')), []);
    assert.deepEqual(findFaults(add('Restart n3.')), ['blames n3']);
    assert.deepEqual(findFaults({ findings: [{ node: 'n3-2', summary: 'It is slow.' }] }), ['blames n3']);
    const brokenLink = add('n2 is unreachable from n1: check the network.');
    assert.deepEqual(findFaults(brokenLink), ['blames n2']);
    assert.deepEqual(findFaults(brokenLink, { otherEnd: 'n2' }), []);
  });

  test('may show only a node as down that may be down', () => {
    const nodes = ['n1', 'n2'].map((id) => ({ id, up: false }));
    const both = ['shows n1 as down', 'shows n2 as down'];
    assert.deepEqual(findFaults({ nodes }), both);
    assert.deepEqual(findFaults({ nodes }, { mayBeDown: true }), ['shows n2 as down']);
    assert.deepEqual(judgeStatus({ durationMs: 1, report: { ...right, nodes } }, undefined), both);
  });
});

describe('the matrix', () => {
  const goodCell = judge('healthy/GET', () => false);
  const badCell = { ...goodCell, isBad: true };
  const masters = (...ids: (string | null)[]) => ids.map((id, index) => ({ sinceMs: 1_000 * index, id }));
  const trial = (changes: Partial<TrialResult>): TrialResult => ({
    name: 'thin',
    description: 'slow',
    isControl: false,
    evidence: '',
    cells: [goodCell],
    counters: [counter],
    masters: masters('n1'),
    status: { durationMs: 500, report: undefined },
    statusFaults: [],
    hasCalmed: true,
    exits: [],
    ownPauseMs: 0,
    idleShare: 0.5,
    ...changes,
  });

  test('passes with two bad cells, a master that leaves a sick node, and a slow control', () => {
    const sick = trial({ cells: [badCell, badCell], masters: masters('n1', 'n2') });
    const control = trial({ isControl: true, cells: [{ ...badCell, lacksRecovery: true }] });
    assert.deepEqual(listFailures([sick, control]), []);
    assert.deepEqual(listFailures([sick, trial({ cells: [badCell] })]), ['more than 2 cells are bad']);
  });

  test('fails for a lack of recovery, a wrong counter, a control that loses its master, or a wrong status', () => {
    const faults: readonly Partial<TrialResult>[] = [
      { cells: [{ ...badCell, lacksRecovery: true }] },
      { hasCalmed: false },
      { counters: [{ ...counter, finalValues: [9] }] },
      { isControl: true, masters: masters('n1', 'n2') },
      { isControl: true, masters: masters('n1', null, 'n1') },
      { statusFaults: ['too slow'] },
    ];
    for (const fault of faults) assert.equal(listFailures([trial(fault)]).length, 1, JSON.stringify(fault));
  });

  test('ends with a row for each trial, and the totals', () => {
    const moved = { masters: masters('n1', null, 'n2', null, 'n2', 'n1'), statusFaults: ['blames n2'] };
    const lines = formatSummary([
      trial({ ...moved, cells: [goodCell, badCell] }),
      trial({ isControl: true }),
    ]);
    assert.deepEqual(lines.split('\n').slice(2), [
      '| `thin`: slow | 1 | 2.0 s, 2 moves | 0.5 s, blames n2 |',
      '| `thin`: slow | control | never | 0.5 s, right |',
      '',
      'Bad cells: 1 of 2. `status` was right in 1 of 2 trials.',
    ]);
  });
});
