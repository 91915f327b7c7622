import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ClientPresence } from '../../node/requests/admission/departed-clients.ts';
import { DepartureTimer } from './departure-timer.ts';
import { ShortPauses } from './short-pauses.ts';

/** A number is time in which the process does not run, in milliseconds. At a `tick`, its timers fire. It `runs` with regular ticks. */
type Step =
  | number
  | { readonly runs: number }
  | 'tick'
  | 'input'
  | 'stall'
  | 'onPipelinedInput'
  | 'onReadingPaused'
  | 'onReadingResumed'
  | 'onClientLeft'
  | 'onNodeClosed';

/** Returns for how long after its close a client counts as having left at once. */
function measureGraceMs(steps: readonly Step[], acceptWaitMs = 0): number {
  let nowMs = 0;
  let stalledAtMs: number | undefined;
  let graceMs = Infinity;
  const checks: (() => void)[] = [];
  const shortPauses = new ShortPauses({
    monotonicNow: () => nowMs,
    startTimer: (_, callback) => {
      checks.push(callback);
      return () => undefined;
    },
  });
  shortPauses.watch();
  const measurePauseAgeMs = (): number => nowMs - (stalledAtMs ?? nowMs);
  const after = (delayMs: number): (() => void) => {
    graceMs = delayMs;
    return () => undefined;
  };
  const stalls = { drainedStallCount: 0, measurePauseAgeMs, shortPauses };
  const timer = new DepartureTimer(new ClientPresence(), stalls, { now: () => nowMs, after }, acceptWaitMs);
  const play = (step: Step): void => {
    if (typeof step === 'number') nowMs += step;
    else if (step === 'tick') checks.shift()?.();
    else if (step === 'input') timer.onIdleInput(nowMs);
    else if (step === 'stall') stalledAtMs = nowMs;
    else if (typeof step === 'string') timer[step]();
    else for (let ms = 0; ms < step.runs; ms += 20) for (const part of [20, 'tick'] as const) play(part);
  };
  for (const step of steps) play(step);
  timer.onClientLeft();
  return timer.presence.hasLeftAtOnce ? graceMs : 0;
}

const second = { runs: 1_000 };
const throttled = ['input', 'onReadingPaused'] as const;
const cases: readonly (readonly [string, number, ...Step[]])[] = [
  ['closes after 50 ms', Infinity, 'input', 50],
  ['closes after 100 ms', 0, 'input', { runs: 100 }],
  ['may have closed during a tick of 200 ms', 800, 'input', 200, 'tick'],
  ['may have closed during a tick of a second', 0, 'input', 1_000, 'tick'],
  ['had waited before such a tick', 0, 'input', { runs: 100 }, 200, 'tick'],
  ['has had earlier requests answered', Infinity, 'input', second, 'input'],
  ['still waits for an earlier request', 0, 'input', second, 'onPipelinedInput'],
  ['is throttled for 200 ms', 800, ...throttled, { runs: 200 }],
  ['was throttled for a second, just before', 0, ...throttled, second, 'onReadingResumed', 5, 'input'],
  ['was throttled long ago', Infinity, ...throttled, 'onReadingResumed', second, 'input'],
  ['resets long after its EOF', Infinity, 'input', 'onClientLeft', second],
  ['is cut off by the node', 0, 'input', 'onNodeClosed'],
  ['closes after the clock was set back', 0, 'input', -1_000],
  ['is read right after a pause of 100 ms', 900, 100, 'input'],
  ['is read a tick after such a pause', 900, 100, 'tick', 5, 'input'],
  ['is read after two pauses of 60 ms in a row', 880, 60, 'tick', 60, 'tick', 'input'],
  ['is read soon after a pause, and before 45 ms of work', 755, 200, 'tick', 20, 'tick', 10, 'input', 45],
  ['is read after a pause that is shorter than any timeout', Infinity, 70, 'tick', 'input'],
  [
    'is read between pauses of a busy node',
    Infinity,
    60,
    'tick',
    20,
    'tick',
    60,
    'tick',
    { runs: 20 },
    20,
    'input',
  ],
  ['is read long after a pause', Infinity, 200, 'tick', 30, 'tick', 30, 'tick', 'input'],
  ['is read before 45 ms of work', Infinity, 19, 'input', 45],
  ['is read in the backlog of a stall', 600, 'stall', 300, 'tick', { runs: 100 }, 'input'],
  ['is read in the backlog of a long stall', 0, 'stall', 1_000, 'tick', { runs: 100 }, 'input'],
];

for (const [name, graceMs, ...steps] of cases) {
  const verdict = graceMs === Infinity ? 'has left at once' : `has given up after ${graceMs} ms`;
  test(`a client that ${name} ${verdict}`, () => assert.equal(measureGraceMs(steps), graceMs));
}

test('the wait in the listen backlog counts only if the client could have timed out', () => {
  const graces = [69, 70].map((acceptWaitMs) => measureGraceMs(['input', 30], acceptWaitMs));
  assert.deepEqual(graces, [Infinity, 900]);
});
