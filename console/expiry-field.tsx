/** The field for a key's expiry. Its draft is saved together with the value, or alone by its own button. */

import { createContext, type JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { formatDuration } from '../src/core/text/format-duration.ts';
import { ActionButton } from './action-button.tsx';
import { isOutcomeUnknown } from './api-client.ts';
import { useDraft } from './drafts.ts';
import { formatTime, parseDurationMs } from './format.ts';
import { ExpiryConflictError, recordSave, saveExpiry, type ExpiryEdit } from './save.ts';

export interface ExpiryDraft {
  /** The stored expiry as text, such as `in 4 d 9 h` or `never`. */
  readonly storedText: string;
  /** What the user has typed; undefined if the expiry is unedited. */
  readonly text: string | undefined;
  readonly errorText: string;
  /** Whether the last save has found another expiry than the user had seen. */
  readonly isConflicting: boolean;
  readonly setText: (text: string | undefined) => void;
  /** The countdown stands still while its field has the focus. */
  readonly setFocused: (isFocused: boolean) => void;
  /** Calls `write` with the edit, if any, and drops the draft once `write` resolves to true. By default, saves only the expiry. */
  readonly save: (write?: (expiry: ExpiryEdit | undefined) => Promise<boolean>) => Promise<void>;
}

export const ExpiryContext = createContext<ExpiryDraft | undefined>(undefined);

interface Draft {
  readonly text: string;
  readonly seenAtMs: number | undefined;
  readonly isConflicting?: true;
}

export function useExpiryDraft(
  name: string,
  atMs: number | undefined,
  onSaved: () => Promise<void>,
): ExpiryDraft {
  const [draft, setDraft] = useState<Draft>();
  const [isFocused, setFocused] = useState(false);
  useDraft(draft !== undefined);
  const shown = useRef({ atMs, nowMs: Date.now() });
  if (!isFocused || shown.current.atMs !== atMs) shown.current = { atMs, nowMs: Date.now() };
  const storedText = atMs === undefined ? 'never' : `in ${formatDuration(atMs - shown.current.nowMs)}`;
  const ttlMs = draft && parseDurationMs(draft.text);
  const errorText =
    draft !== undefined && ttlMs === undefined
      ? 'Enter a duration such as “10 min”, “4 d 9 h”, “1 month” or “never”.'
      : '';
  const save: ExpiryDraft['save'] = async (write) => {
    const expiry = draft && ttlMs !== undefined ? { seenAtMs: draft.seenAtMs, ttlMs } : undefined;
    try {
      if (write !== undefined && !(await write(expiry))) return;
      if (write === undefined && expiry !== undefined) await saveExpiry(name, expiry).then(onSaved);
    } catch (error) {
      if (isOutcomeUnknown(error)) recordSave(name, 'unknown');
      if (error instanceof ExpiryConflictError)
        setDraft((current) => current && { ...current, seenAtMs: error.actualAtMs, isConflicting: true });
      throw error;
    }
    recordSave(name, 'saved');
    setDraft((current) => (current === draft ? undefined : current));
  };
  // The displayed duration is rounded, so saving it unedited would shift the expiry.
  const setText = (text: string | undefined): void =>
    setDraft(
      text === undefined || (text === storedText && atMs !== undefined)
        ? undefined
        : { seenAtMs: atMs, ...draft, text },
    );
  const isConflicting = draft?.isConflicting === true;
  return { storedText, text: draft?.text, errorText, isConflicting, setText, setFocused, save };
}

export function ExpiryField({
  draft,
  atMs,
  exists,
  canWrite,
}: {
  readonly draft: ExpiryDraft;
  readonly atMs: number | undefined;
  readonly exists: boolean;
  readonly canWrite: boolean;
}): JSX.Element {
  const [failure, setFailure] = useState('');
  const errorText = draft.text === undefined ? '' : draft.errorText || failure;
  return (
    <form class="expiry" onSubmit={(event) => event.preventDefault()}>
      <label>
        Expires
        <input
          class="field"
          autocomplete="off"
          readOnly={!canWrite}
          value={draft.text ?? draft.storedText}
          onInput={({ currentTarget }) => draft.setText(currentTarget.value)}
          onFocus={() => draft.setFocused(true)}
          onBlur={() => draft.setFocused(false)}
        />
      </label>
      {draft.text !== undefined && exists ? (
        // After a conflict, the button is a new element that Enter in the field does not press.
        <ActionButton
          key={draft.isConflicting}
          type={draft.isConflicting ? 'button' : 'submit'}
          disabled={draft.errorText !== ''}
          action={() => draft.save()}
          onOutcome={setFailure}
        >
          {draft.isConflicting ? 'Set yours' : 'Set'}
        </ActionButton>
      ) : (
        atMs !== undefined && <span class="faint wide">{formatTime(atMs)}</span>
      )}
      {errorText !== '' && <span class="trouble">{errorText}</span>}
    </form>
  );
}
