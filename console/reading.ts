/**
 * Polls the node on behalf of a view. Only one request is in flight at a time, so requests do not pile up on a slow node, and a newer poll
 * never makes a slow reply obsolete. Failed reads are retried. Polling pauses while the page is hidden.
 */

import { useEffect, useState } from 'preact/hooks';
import { messageOf, Refusal } from './node.ts';

const retryMs = 2_000;

export interface Reading<Value> {
  /** The last successful result; undefined until a read succeeds. A failed read leaves it unchanged. */
  readonly value: Value | undefined;
  /** Why the latest read failed; empty if it succeeded. */
  readonly problem: string;
  /** Replaces `value` with a value that the view fetched itself. */
  readonly show: (value: Value) => void;
}

/**
 * Calls `read` on mount and whenever one of `inputs` changes. If `everyMs` is given, waits that long after each reply and then reads again.
 */
export function useReading<Value>(
  read: () => Promise<Value>,
  inputs: readonly unknown[],
  everyMs?: number,
): Reading<Value> {
  const [value, show] = useState<Value>();
  const [problem, setProblem] = useState('');
  useEffect(() => {
    let isOver = false;
    /** Reads once. Resolves to the delay before the next read, or to undefined to stop polling. */
    const readOnce = async (): Promise<number | undefined> => {
      try {
        const found = await read();
        if (isOver) return undefined;
        show(found);
        setProblem('');
        return everyMs;
      } catch (error) {
        if (isOver) return undefined;
        setProblem(messageOf(error));
        // Stop polling after a permission error, since every retry would fail too.
        return error instanceof Refusal && error.status === 403 ? undefined : (everyMs ?? retryMs);
      }
    };
    void (async () => {
      for (let restMs = await readOnce(); restMs !== undefined;) {
        await rest(restMs);
        restMs = isOver ? undefined : await readOnce();
      }
    })();
    return () => {
      isOver = true;
    };
  }, [...inputs, everyMs]);
  return { value, problem, show };
}

/** Waits for the given duration and then, if the page is hidden, until it becomes visible. */
export async function rest(durationMs: number): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, durationMs));
  if (document.hidden)
    await new Promise((resolve) => document.addEventListener('visibilitychange', resolve, { once: true }));
}
