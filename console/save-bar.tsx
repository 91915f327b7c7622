/** The bar below a value: the unsaved changes, their equivalent Redis commands, and the Save button. */

import { createContext, type ComponentChildren, type JSX } from 'preact';
import { useContext, useEffect, useState } from 'preact/hooks';
import { UnreachableError, errorMessage } from './api-client.ts';

export interface Change {
  readonly label: string;
  readonly from: string;
  readonly to: string;
  /** The equivalent Redis command; empty if there is none. */
  readonly command: string;
}

/** A callback through which the save bar reports whether there are unsaved changes. */
export const UnsavedContext = createContext<(isChanged: boolean) => void>(() => undefined);

const visibleChangesMax = 2;

export function SaveBar({
  changes,
  isReady,
  isUserEdit = changes.length > 0,
  errorText = '',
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
  readonly isUserEdit?: boolean;
  /** Why the changes cannot be saved yet. */
  readonly errorText?: string;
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
  const reportUnsaved = useContext(UnsavedContext);
  const isChanged = changes.length > 0;
  useEffect(() => {
    reportUnsaved(isUserEdit);
    if (!isUserEdit) return undefined;
    setFailure('');
    const warn = (event: Event): void => event.preventDefault();
    addEventListener('beforeunload', warn);
    return () => removeEventListener('beforeunload', warn);
  }, [isUserEdit]);
  const save = async (): Promise<void> => {
    setSaving(true);
    try {
      await onSave();
      setFailure('');
    } catch (error) {
      const isIndeterminate = error instanceof UnreachableError;
      setFailure(errorMessage(error) + (isIndeterminate ? ' The write may still have been applied.' : ''));
    }
    setSaving(false);
  };
  return (
    <footer class="save">
      <div>
        {children}
        {changes.slice(0, visibleChangesMax).map(({ label, from, to, command }) => (
          <p key={label}>
            <strong>{label}</strong> {from !== '' && <>{truncate(from)} → </>}
            {to === '' ? <em>removed</em> : truncate(to)} <code class="wide">{truncate(command, 80)}</code>
          </p>
        ))}
        {changes.length > visibleChangesMax && (
          <p class="faint">and {changes.length - visibleChangesMax} more</p>
        )}
        {errorText !== '' && <p class="trouble">{errorText}</p>}
        <p id="outcome" role="status" class={failure === '' ? 'faint' : 'trouble'}>
          {failure || outcome || (isChanged || children ? '' : 'No unsaved changes.')}
        </p>
      </div>
      {isUserEdit && (
        <button type="button" disabled={isSaving} onClick={onDiscard}>
          {discardLabel}
        </button>
      )}
      <button
        id="write"
        type="button"
        class="main"
        disabled={!isReady || !isChanged || isSaving || errorText !== ''}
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

function truncate(text: string, lengthMax = 60): string {
  return text.length <= lengthMax ? text : `${text.slice(0, lengthMax)}…`;
}
