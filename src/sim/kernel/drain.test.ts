import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import {
  checkpointDrain,
  canDrain,
  inMacrotask,
  findWorkingDrain,
  tickCallbackDrain,
  withRejectionHandler,
} from './drain.ts';

describe('drain', () => {
  test('a chain of forty awaits is finished by one drain', async () => {
    const result = await inMacrotask(() => {
      const drain = findWorkingDrain();
      let steps = 0;
      void (async () => {
        for (; steps < 40; steps++) await undefined;
      })();
      assert.equal(steps, 0);
      drain();
      return steps;
    });
    assert.equal(result, 40);
  });

  test('both ways of draining work on this Node', async () => {
    await inMacrotask(() => {
      for (const drain of [tickCallbackDrain(), checkpointDrain()]) {
        assert.ok(drain !== undefined);
        assert.equal(canDrain(drain), true);
      }
    });
  });

  test('inside a microtask draining is refused instead of doing nothing', async () => {
    await Promise.resolve();
    assert.throws(() => findWorkingDrain(), /from a macrotask/);
  });

  test('an unhandled rejection is reported inside the drain', async () => {
    const reasons = await inMacrotask(() => {
      const drain = findWorkingDrain();
      const seen: unknown[] = [];
      withRejectionHandler(
        (reason) => seen.push(reason),
        () => {
          void Promise.reject(new Error('lost'));
          drain();
        },
      );
      return seen;
    });
    assert.deepEqual(reasons, [new Error('lost')]);
  });
});
