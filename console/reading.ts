/**
 * Polls the node for a view. Only one request is in flight at a time, so requests do not pile up on a slow node, and its late
 * replies are still shown. A failed read is retried, and a hidden page sends no requests.
 */

import { useEffect, useState } from 'preact/hooks';
import { messageOf, Refusal } from './node.ts';

const retryMs = 2_000;

export interface Reading<Value> {
  /** The latest result; undefined before the first. It is kept while reads fail. */
  readonly value: Value | undefined;
  /** Why the latest read failed; empty if it succeeded. */
  readonly problem: string;
  /** Shows a value that the view has fetched on its own. */
  readonly show: (value: Value) => void;
}

/** Reads at once, whenever one of `inputs` changes, and `everyMs` after each reply if that is given. */
export function useReading<Value>(
  read: () => Promise<Value>,
  inputs: readonly unknown[],
  everyMs?: number,
): Reading<Value> {
  const [value, show] = useState<Value>();
  const [problem, setProblem] = useState('');
  useEffect(() => {
    let isOver = false;
    /** Resolves to the time until the next read; undefined for none. */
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
        // A user without the permission would be refused on every retry.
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

/** Resolves after the delay, and once the page is visible. */
export async function rest(durationMs: number): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, durationMs));
  if (document.hidden)
    await new Promise((resolve) => document.addEventListener('visibilitychange', resolve, { once: true }));
}
