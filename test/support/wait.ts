/** Waits in real time. Each function fails its test after `waitTimeoutMs`. */

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';

import { errorMessageOf } from '../../src/core/errors.ts';
import { waitUntil } from '../../src/program/wait-until.ts';
import { waitTimeoutMs } from '../e2e/wait-timeout.ts';

/** An attempt often starts a process, so attempts are further apart than polls. */
const retryDelayMs = 300;

/**
 * Polls until `condition` holds, and fails at once if it throws. Pass a function as `message` to report something that changes during the
 * wait, such as a log.
 */
export async function until(
  condition: () => boolean | Promise<boolean>,
  message: string | (() => string) = `timed out waiting for ${String(condition)}`,
): Promise<void> {
  if (await waitUntil(async () => await condition(), { timeoutMs: waitTimeoutMs })) return;
  assert.fail(typeof message === 'string' ? message : message());
}

/** Repeats `attempt` until it no longer throws, and resolves to its result. A timeout reports the last error. */
export async function eventually<Result>(attempt: () => Promise<Result>): Promise<Result> {
  const deadlineMs = performance.now() + waitTimeoutMs;
  for (;;) {
    try {
      return await attempt();
    } catch (cause) {
      if (performance.now() >= deadlineMs)
        throw new Error(`never succeeded: ${errorMessageOf(cause)}`, { cause });
    }
    await sleep(retryDelayMs);
  }
}
