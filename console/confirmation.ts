/**
 * Asks the user to confirm an action. The browser's dialog opens with OK focused, so the key that has started the action would confirm it
 * too, if it is held or pressed twice. The dialog therefore opens only once that key has rested.
 */

/** Longer than the default delay before a held key repeats, which is 660 ms under X11. */
const restMs = 700;

let pressedAtMs = -Infinity;
let isWaiting = false;

function recordPress({ key }: KeyboardEvent): void {
  if (key === 'Enter' || key === ' ') pressedAtMs = performance.now();
}

addEventListener('keydown', recordPress, { capture: true });

/** Resolves to false if the user declines, or if another question is about to be asked. */
export async function askToConfirm(question: string): Promise<boolean> {
  if (isWaiting) return false;
  isWaiting = true;
  while (performance.now() < pressedAtMs + restMs)
    await new Promise((resolve) => setTimeout(resolve, restMs / 10));
  isWaiting = false;
  return confirm(question);
}
