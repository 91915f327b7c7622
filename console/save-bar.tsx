/** The bar below a value: the unsaved changes, their equivalent Redis commands, and the Save button. */

import { createContext, type ComponentChildren, type JSX } from 'preact';
import { useContext, useEffect, useState } from 'preact/hooks';
import { Absence, messageOf } from './node.ts';

export interface Change {
  readonly what: string;
  readonly from: string;
  readonly to: string;
  /** The equivalent Redis command; empty if there is none. */
  readonly command: string;
}

/** A callback through which the save bar reports whether there are unsaved changes. */
export const Unsaved = createContext<(isChanged: boolean) => void>(() => undefined);

const shownMax = 2;

export function SaveBar({
  changes,
  isReady,
  isTyped = changes.length > 0,
  problem = '',
  outcome,
  saveLabel = 'Save',
  discardLabel = 'Discard',
  onSave,
  onDiscard,
  children,
}: {
  readonly changes: readonly Change[];
  /** Whether the current value has been loaded. Saving is disabled until then. */
  readonly isReady: boolean;
  /** Whether the user typed the changes. False if the console proposed them; the user can then leave the key without a warning. */
  readonly isTyped?: boolean;
  /** Why the changes cannot be saved yet. */
  readonly problem?: string;
  /** The result of the last read or write. */
  readonly outcome: string;
  readonly saveLabel?: string;
  readonly discardLabel?: string;
  readonly onSave: () => Promise<void>;
  readonly onDiscard: () => void;
  /** Content shown above the changes. */
  readonly children?: ComponentChildren;
}): JSX.Element {
  const [isSaving, setSaving] = useState(false);
  const [failure, setFailure] = useState('');
  const tellUnsaved = useContext(Unsaved);
  const isChanged = changes.length > 0;
  useEffect(() => {
    tellUnsaved(isTyped);
    if (!isTyped) return undefined;
    setFailure('');
    const warn = (event: Event): void => event.preventDefault();
    addEventListener('beforeunload', warn);
    return () => removeEventListener('beforeunload', warn);
  }, [isTyped]);
  const save = async (): Promise<void> => {
    setSaving(true);
    try {
      await onSave();
      setFailure('');
    } catch (error) {
      const isOpen = error instanceof Absence;
      setFailure(messageOf(error) + (isOpen ? ' The write may still have been applied.' : ''));
    }
    setSaving(false);
  };
  return (
    <footer class="save">
      <div>
        {children}
        {changes.slice(0, shownMax).map(({ what, from, to, command }) => (
          <p key={what}>
            <strong>{what}</strong> {from !== '' && <>{short(from)} → </>}
            {to === '' ? <em>removed</em> : short(to)} <code class="wide">{short(command, 80)}</code>
          </p>
        ))}
        {changes.length > shownMax && <p class="faint">and {changes.length - shownMax} more</p>}
        {problem !== '' && <p class="trouble">{problem}</p>}
        <p id="outcome" role="status" class={failure === '' ? 'faint' : 'trouble'}>
          {failure || outcome || (isChanged || children ? '' : 'No unsaved changes.')}
        </p>
      </div>
      {isTyped && (
        <button type="button" disabled={isSaving} onClick={onDiscard}>
          {discardLabel}
        </button>
      )}
      <button
        id="write"
        type="button"
        class="main"
        disabled={!isReady || !isChanged || isSaving || problem !== ''}
        onClick={() => void save()}
      >
        {saveLabel} <kbd>Ctrl S</kbd>
      </button>
    </footer>
  );
}

/** A status line for views without a Save button. */
export function Outcome({ text }: { readonly text: string }): JSX.Element | null {
  if (text === '') return null;
  return (
    <footer class="save">
      <p id="outcome" role="status">
        {text}
      </p>
    </footer>
  );
}

function short(text: string, most = 60): string {
  return text.length <= most ? text : `${text.slice(0, most)}…`;
}
