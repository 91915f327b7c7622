import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ClientPresence } from '../../replica/requests/admission/departed-clients.ts';
import { DepartureTimer } from './departure-timer.ts';

/** A number is the time that passes, in milliseconds. */
type Step =
  | number
  | 'input'
  | 'onPipelinedInput'
  | 'onReadingPaused'
  | 'onReadingResumed'
  | 'onClientLeft'
  | 'onNodeClosed';

const cases: readonly (readonly [string, boolean, ...Step[]])[] = [
  ['closes after 50 ms', true, 'input', 50],
  ['closes after 51 ms', false, 'input', 51],
  ['has had earlier requests answered', true, 'input', 1_000, 'input'],
  ['still waits for an earlier request', false, 'input', 1_000, 'onPipelinedInput'],
  ['was throttled just before', false, 'input', 'onReadingPaused', 1_000, 'onReadingResumed', 5, 'input'],
  ['was throttled long ago', true, 'input', 'onReadingPaused', 'onReadingResumed', 1_000, 'input'],
  ['resets long after its EOF', true, 'input', 'onClientLeft', 1_000],
  ['is cut off by the node', false, 'input', 'onNodeClosed'],
  ['closes after the clock was set back', false, 'input', -1_000],
];

for (const [name, expected, ...steps] of cases) {
  test(`a client that ${name} ${expected ? 'has left at once' : 'may have given up'}`, () => {
    let nowMs = 0;
    const stalls = { drainedStallCount: 0, hasPausedSince: () => false };
    const timer = new DepartureTimer(new ClientPresence(), stalls, () => nowMs, 0);
    for (const step of steps) {
      if (typeof step === 'number') nowMs += step;
      else if (step === 'input') timer.onIdleInput(nowMs);
      else timer[step]();
    }
    timer.onClientLeft();
    assert.equal(timer.presence.hasLeftAtOnce, expected);
  });
}

test('the wait in the listen backlog counts only if the client could have timed out', () => {
  const verdicts = [69, 70].map((acceptWaitMs) => {
    const stalls = { drainedStallCount: 0, hasPausedSince: () => false };
    const timer = new DepartureTimer(new ClientPresence(), stalls, () => 30, acceptWaitMs);
    timer.onIdleInput(0);
    timer.onClientLeft();
    return timer.presence.hasLeftAtOnce;
  });
  assert.deepEqual(verdicts, [true, false]);
});
