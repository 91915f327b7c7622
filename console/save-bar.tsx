/** The bar below a value: the unsaved changes, their equivalent Redis commands, and the Save button. */

import type { ComponentChildren, JSX } from 'preact';
import { useContext, useEffect, useState } from 'preact/hooks';
import { ActionButton } from './action-button.tsx';
import { useDraft } from './drafts.ts';
import { escapeValue } from './escapes.ts';
import { ExpiryContext } from './expiry-field.tsx';
import type { ExpiryEdit } from './save.ts';

export interface Change {
  readonly label: string;
  readonly from: string;
  readonly to: string;
  /** The equivalent Redis command; empty if there is none. */
  readonly command: string;
}

export const savedText = 'Saved.';
const visibleChangesMax = 2;

export function SaveBar({
  changes: valueChanges,
  isReady,
  isUserEdit = valueChanges.length > 0,
  errorText = '',
  outcome,
  confirmLabel,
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
  /**
   * Replaces “Save” if saving decides something that the user must have seen, such as a conflict. That button is a new element without a
   * shortcut, so no repetition of the last input can press it.
   */
  readonly confirmLabel?: string | undefined;
  readonly discardLabel?: string;
  /** Saves the value together with the edit of its expiry. Resolves to false if it shows a conflict instead. */
  readonly onSave: (expiry: ExpiryEdit | undefined) => Promise<boolean>;
  readonly onDiscard: () => void;
  /** Content shown above the changes. */
  readonly children?: ComponentChildren;
}): JSX.Element {
  const expiry = useContext(ExpiryContext);
  const [result, setResult] = useState('');
  useDraft(isUserEdit);
  const expiryChanges =
    expiry?.text === undefined
      ? []
      : [{ label: 'Expires', from: expiry.storedText, to: expiry.text || 'never', command: '' }];
  const changes = [...valueChanges, ...expiryChanges];
  const confirmation = confirmLabel ?? (expiry?.isConflicting === true ? 'Save yours' : undefined);
  const isChanged = changes.length > 0;
  const hasDraft = isUserEdit || expiryChanges.length > 0;
  useEffect(() => {
    if (hasDraft) setResult('');
  }, [hasDraft]);
  const save = async (): Promise<string> => {
    await expiry?.save(valueChanges.length > 0 ? onSave : undefined);
    return valueChanges.length > 0 ? '' : savedText;
  };
  const discard = (): void => {
    expiry?.setText(undefined);
    setResult('');
    onDiscard();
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
        <p id="outcome" role="status" class={result === '' || result === savedText ? 'faint' : 'trouble'}>
          {result || outcome || (isChanged || children ? '' : 'No unsaved changes.')}
        </p>
      </div>
      {hasDraft && (
        <button type="button" onClick={discard}>
          {discardLabel}
        </button>
      )}
      <ActionButton
        key={confirmation}
        id="write"
        class="main"
        aria-keyshortcuts={confirmation === undefined ? 'Control+S' : undefined}
        disabled={!isReady || !isChanged || errorText !== '' || Boolean(expiry?.errorText)}
        action={save}
        onOutcome={setResult}
      >
        {confirmation ?? 'Save'} {confirmation === undefined && <kbd>Ctrl S</kbd>}
      </ActionButton>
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
  const shown = escapeValue(text.slice(0, lengthMax + 1));
  return shown.length <= lengthMax ? shown : `${shown.slice(0, lengthMax).toWellFormed()}…`;
}
