/**
 * Polls the node on behalf of a view. Only one request is in flight at a time, so requests do not pile up on a slow node, and a newer poll
 * never makes a slow reply obsolete. Failed reads are retried. Polling pauses while the page is hidden.
 */

import { useEffect, useRef, useState } from 'preact/hooks';
import { errorMessage, ApiError } from './api-client.ts';

const retryMs = 2_000;

export interface PollResult<Value> {
  /** The last successful result; undefined until a read succeeds. A failed read leaves it unchanged. */
  readonly value: Value | undefined;
  /** Why the latest read failed; empty if it succeeded. */
  readonly errorText: string;
  /** Replaces `value` with a value that the view fetched itself. */
  readonly setValue: (value: Value) => void;
  /** Reads at once, and resolves when the result or the failure is shown. After a write, this keeps a view from offering stale data. */
  readonly refresh: () => Promise<void>;
}

/**
 * Calls `read` on mount and whenever one of `inputs` changes. If `intervalMs` is given, waits that long after each reply and then reads again.
 */
export function usePolling<Value>(
  read: () => Promise<Value>,
  inputs: readonly unknown[],
  intervalMs?: number,
): PollResult<Value> {
  const [value, setValue] = useState<Value>();
  const [errorText, setErrorText] = useState('');
  /** Reads are numbered, so that a slow reply never replaces that of a later read. */
  const reads = useRef({ read, startedCount: 0, shownNumber: 0 }).current;
  reads.read = read;
  const readOnce = async (isCancelled: () => boolean): Promise<PromiseSettledResult<Value>> => {
    const number = ++reads.startedCount;
    const [result] = await Promise.allSettled([reads.read()]);
    if (isCancelled() || number < reads.shownNumber) return result;
    reads.shownNumber = number;
    if (result.status === 'fulfilled') setValue(result.value);
    setErrorText(result.status === 'fulfilled' ? '' : errorMessage(result.reason));
    return result;
  };
  useEffect(() => {
    let isCancelled = false;
    void (async () => {
      while (!isCancelled) {
        const result = await readOnce(() => isCancelled);
        const delayMs = result.status === 'fulfilled' ? intervalMs : chooseRetryMs(result.reason, intervalMs);
        if (delayMs === undefined) return;
        await sleepUntilVisible(delayMs);
      }
    })();
    return () => {
      isCancelled = true;
    };
  }, [...inputs, intervalMs]);
  return { value, errorText, setValue, refresh: async () => void (await readOnce(() => false)) };
}

/** Undefined after a permission error, since every retry would fail too. */
function chooseRetryMs(error: unknown, intervalMs = retryMs): number | undefined {
  return error instanceof ApiError && error.status === 403 ? undefined : intervalMs;
}

/** Waits for the given duration and then, if the page is hidden, until it becomes visible. */
export async function sleepUntilVisible(durationMs: number): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, durationMs));
  if (document.hidden)
    await new Promise((resolve) => document.addEventListener('visibilitychange', resolve, { once: true }));
}
