/** A clock for tests of the client whose requests are answered at once: time passes only when nothing else happens. */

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
