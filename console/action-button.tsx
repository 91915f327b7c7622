/**
 * The button for every action that writes. The page runs one action at a time, and ignores a second click or key press that follows at once.
 * That input may reach another button, because the first has removed a row or met a conflict, so the guard covers the whole page.
 */

import type { ButtonHTMLAttributes, JSX } from 'preact';
import { errorMessage, isOutcomeUnknown } from './api-client.ts';
import { PageState } from './page-state.ts';
import { usePageState } from './use-page-state.ts';

/** Operating systems take two clicks within 500 ms for a double click. */
const doubleClickMs = 700;

const isRunning = new PageState(false);
/** True for `doubleClickMs` after an action has shown its result, unless the user types. */
const isJustDone = new PageState(false);
let guardTimer: ReturnType<typeof setTimeout> | undefined;

addEventListener('input', () => (isJustDone.value = false));

interface ActionButtonProps extends ButtonHTMLAttributes<HTMLButtonElement> {
  /** Settles once the view shows the result. May resolve to a message. */
  readonly action: () => Promise<string | void>;
  /** Called with the action's message, or with the reason for its failure. */
  readonly onOutcome: (text: string) => void;
}

/** Whether a click is the second half of a double click, wherever the first half has landed. */
export function isRepeatedClick({ detail }: MouseEvent): boolean {
  return detail > 1;
}

/** In a form, it is also the button that the Enter key presses. */
export function ActionButton({ action, onOutcome, ...attributes }: ActionButtonProps): JSX.Element {
  const isBlocked = [usePageState(isRunning), usePageState(isJustDone)].includes(true);
  const onClick = async (event: MouseEvent): Promise<void> => {
    event.preventDefault();
    if (isRunning.value || isJustDone.value || isRepeatedClick(event)) return;
    isRunning.value = true;
    try {
      onOutcome((await action()) ?? '');
    } catch (error) {
      const doubt = isOutcomeUnknown(error) ? ' The write may still have been applied.' : '';
      onOutcome(errorMessage(error) + doubt);
    }
    isRunning.value = false;
    isJustDone.value = true;
    clearTimeout(guardTimer);
    guardTimer = setTimeout(() => (isJustDone.value = false), doubleClickMs);
  };
  // A button with the attribute `disabled` would lose the focus.
  return <button {...attributes} aria-disabled={isBlocked} onClick={(event) => void onClick(event)} />;
}
