import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { assert as assertInvariant } from '../../core/errors.ts';
import { inMacrotask } from './drain.ts';
import { runWorld } from './simulation.ts';

describe('simulate', () => {
  test('half an hour of virtual time passes within the call', async () => {
    const { result, virtualMicros } = await inMacrotask(() =>
      runWorld({ seed: 1 }, async (world) => {
        for (let minute = 0; minute < 30; minute++) await world.sleep(60_000_000);
        return 'done';
      }),
    );
    assert.deepEqual([result, virtualMicros], ['done', 1_800_000_000]);
  });

  test('a flow that waits while no event is left is reported as a deadlock', async () => {
    await assert.rejects(
      inMacrotask(() => runWorld({ seed: 1 }, () => new Promise<void>(() => undefined))),
      /stuck at 0 µs \(scheduler result: empty\)/,
    );
  });

  test('an error of the flow aborts the run', async () => {
    const run = inMacrotask(() =>
      runWorld({ seed: 1 }, async (world) => {
        await world.sleep(5);
        throw new Error('broken flow');
      }),
    );
    await assert.rejects(run, /broken flow/);
  });

  test('an unhandled rejection aborts the run', async () => {
    const run = inMacrotask(() =>
      runWorld({ seed: 1 }, async (world) => {
        void Promise.reject(new Error('forgotten'));
        await world.sleep(1_000);
      }),
    );
    await assert.rejects(run, /unhandled promise rejection: forgotten/);
  });

  test('a failed assertion aborts the run, even if its error is caught', async () => {
    const run = inMacrotask(() =>
      runWorld({ seed: 1 }, async (world) => {
        assert.throws(() => assertInvariant(false, 'the invariant must hold'));
        await world.sleep(1_000);
      }),
    );
    await assert.rejects(run, /assertion failed: the invariant must hold/);
  });

  test('the real clock is unavailable during a run, and restored afterwards', async () => {
    const run = inMacrotask(() => runWorld({ seed: 1 }, () => Promise.resolve(Date.now())));
    await assert.rejects(run, /Date.now was called inside a simulation/);
    assert.ok(Date.now() > 0);
  });
});
