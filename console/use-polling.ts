/**
 * Polls the node on behalf of a view. Only one request is in flight at a time, so requests do not pile up on a slow node, and a newer poll
 * never makes a slow reply obsolete. Failed reads are retried. Polling pauses while the page is hidden.
 */

import { useEffect, useState } from 'preact/hooks';
import { errorMessage, ApiError } from './api-client.ts';

const retryMs = 2_000;

export interface PollResult<Value> {
  /** The last successful result; undefined until a read succeeds. A failed read leaves it unchanged. */
  readonly value: Value | undefined;
  /** Why the latest read failed; empty if it succeeded. */
  readonly errorText: string;
  /** Replaces `value` with a value that the view fetched itself. */
  readonly setValue: (value: Value) => void;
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
  useEffect(() => {
    let isCancelled = false;
    /** Reads once. Resolves to the delay before the next read, or to undefined to stop polling. */
    const readOnce = async (): Promise<number | undefined> => {
      try {
        const result = await read();
        if (isCancelled) return undefined;
        setValue(result);
        setErrorText('');
        return intervalMs;
      } catch (error) {
        if (isCancelled) return undefined;
        setErrorText(errorMessage(error));
        // Stop polling after a permission error, since every retry would fail too.
        return error instanceof ApiError && error.status === 403 ? undefined : (intervalMs ?? retryMs);
      }
    };
    void (async () => {
      for (let delayMs = await readOnce(); delayMs !== undefined;) {
        await sleepUntilVisible(delayMs);
        delayMs = isCancelled ? undefined : await readOnce();
      }
    })();
    return () => {
      isCancelled = true;
    };
  }, [...inputs, intervalMs]);
  return { value, errorText, setValue };
}

/** Waits for the given duration and then, if the page is hidden, until it becomes visible. */
export async function sleepUntilVisible(durationMs: number): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, durationMs));
  if (document.hidden)
    await new Promise((resolve) => document.addEventListener('visibilitychange', resolve, { once: true }));
}
