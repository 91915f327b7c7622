/**
 * A fake clock for client tests in which requests are answered immediately. Time advances only after pending promise callbacks have run.
 */

import type { ClientEnvironment } from '../../../src/client/failover.ts';

export function idleClock(): Pick<ClientEnvironment, 'now' | 'after'> {
  let nowMs = 0;
  return {
    now: () => nowMs,
    after: (delayMs, callback) => {
      const timer = setImmediate(() => {
        nowMs += delayMs;
        callback();
      });
      return () => clearImmediate(timer);
    },
  };
}
