/**
 * The button for every action that writes. The page runs one action at a time, and ignores the second half of a double click. That click
 * may land on another button, because the first has removed a row, so the guard covers the whole page.
 */

import type { ButtonHTMLAttributes, JSX } from 'preact';
import { errorMessage, UnreachableError } from './api-client.ts';
import { PageState } from './page-state.ts';
import { usePageState } from './use-page-state.ts';

/** Operating systems take two clicks within 500 ms for a double click. */
const doubleClickMs = 700;

const isRunning = new PageState(false);
const isJustClicked = new PageState(false);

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
  const isBlocked = [usePageState(isRunning), usePageState(isJustClicked)].includes(true);
  const onClick = async (event: MouseEvent): Promise<void> => {
    event.preventDefault();
    const isByPointer = event.detail > 0;
    if (isRunning.value || isRepeatedClick(event) || (isByPointer && isJustClicked.value)) return;
    isRunning.value = true;
    if (isByPointer) {
      isJustClicked.value = true;
      setTimeout(() => (isJustClicked.value = false), doubleClickMs);
    }
    try {
      onOutcome((await action()) ?? '');
    } catch (error) {
      const doubt = error instanceof UnreachableError ? ' The write may still have been applied.' : '';
      onOutcome(errorMessage(error) + doubt);
    }
    isRunning.value = false;
  };
  // A button with the attribute `disabled` would lose the focus.
  return <button {...attributes} aria-disabled={isBlocked} onClick={(event) => void onClick(event)} />;
}
