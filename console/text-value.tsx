/** The editor for a text or JSON value. A value that is too large to show in full is read-only. */

import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { formatSize } from '../src/core/text/format-size.ts';
import type { EditorProps } from './editor.ts';
import { useEscapedField } from './escaped-text.ts';
import { escapeValue } from './escapes.ts';
import { isJson, detectLineStyle, toOneLineJson, prettyJson, type LineStyle } from './json-text.ts';
import { fromBytes, isBinary, toBytes, toKeyPath } from './key-names.ts';
import { diffLines } from './diff-merge.ts';
import { ApiError, run, send, toText } from './api-client.ts';
import { usePolling } from './use-polling.ts';
import {
  ConflictError,
  ExpiryConflictError,
  hasUnconfirmedSave,
  nameWriter,
  saveString,
  type ExpiryEdit,
  type SeenVersion,
} from './save.ts';
import { Outcome, SaveBar, savedText, type Change } from './save-bar.tsx';
import { SideBySide } from './siblings.tsx';
import { describeStoredValue, isJsonType } from './stored-type.ts';
import { formatTime } from './format.ts';

/** The size limit for showing a whole value. Larger values would slow the page down, so only their first `previewBytes` are shown. */
const editableBytesMax = 256 * 1024;
const previewBytes = 16 * 1024;

/** A version of the value as read from the node. Saving replaces only this version, and keeps the value's content type and expiry. */
interface StoredVersion extends SeenVersion {
  readonly text: string;
  /** The content type; undefined if the writer did not specify it. */
  readonly type: string | undefined;
  readonly expiresAtMs: number | undefined;
  readonly lineEnd: string;
  /** If single-line JSON is shown pretty-printed, its original style (compact or spaced). Saving restores this style. */
  readonly lineStyle: LineStyle | undefined;
  readonly canEdit: boolean;
  readonly summary: string;
}

/** The edited text, and the version that was shown when editing began. A save succeeds only if that version is still current. */
interface Draft {
  readonly text: string;
  readonly base: StoredVersion | undefined;
  /** Whether saving changes the content type to JSON. */
  readonly becomesJson: boolean;
}

export function TextValue(props: EditorProps): JSX.Element {
  const { name, metadata, canWrite } = props;
  const { stored, draft, conflict, text, isSaved, errorText, edit, save, discard } = useTextEditor(props);
  const conflicting = conflict === 'deleted' ? undefined : conflict;
  const escaped = useEscapedField(text);
  const isNew = metadata.type === null;
  const becomesJson = draft?.becomesJson === true;
  const isStoredAsJson = isJsonType(chooseType(draft?.base ?? stored, metadata.newType));
  const parsesAsJson = useMemo(() => isJson(text), [text]);
  const missing = canWrite
    ? 'This key does not exist yet. Saving will create it.'
    : 'This key does not exist.';
  const emptyStatus = isNew ? missing : 'Reading…';
  const outcome = errorText || (isSaved ? savedText : stored === undefined ? emptyStatus : '');
  const maySaveEmpty = isNew && draft === undefined && !isStoredAsJson;
  const isReadOnly = !canWrite || !(isNew || draft !== undefined || stored?.canEdit === true);
  return (
    <>
      <p class="facts">
        {stored?.summary ?? (isNew && canWrite ? describeNewKey(draft?.base) : '')}
        {!canWrite && <strong>You have read-only access to this key.</strong>}
        {!isReadOnly && !isStoredAsJson && (parsesAsJson || becomesJson) && (
          <JsonOffer isChecked={becomesJson} onChange={(isChecked) => edit({ becomesJson: isChecked })} />
        )}
      </p>
      <div class="body">
        {conflicting !== undefined && (
          <SideBySide
            sides={[
              { title: 'Stored', text: conflicting.text },
              { title: 'Yours', text },
            ]}
          />
        )}
        <textarea
          id="value"
          aria-label={`Value of ${name}`}
          spellcheck={false}
          {...escaped}
          readOnly={isReadOnly || escaped.readOnly}
          onInput={({ currentTarget }) => edit({ text: currentTarget.value })}
        />
      </div>
      {canWrite && (
        <SaveBar
          changes={
            draft === undefined
              ? maySaveEmpty
                ? summarizeEdit(name, '', '')
                : []
              : summarizeDraft(name, draft)
          }
          isUserEdit={draft !== undefined}
          isReady={isNew || stored !== undefined}
          errorText={
            draft !== undefined && (isStoredAsJson || becomesJson) && !parsesAsJson
              ? 'This is not valid JSON.'
              : ''
          }
          outcome={outcome}
          confirmLabel={conflict === undefined ? (maySaveEmpty ? 'Save empty' : undefined) : 'Save yours'}
          discardLabel={conflicting === undefined ? 'Discard' : 'Discard yours'}
          onSave={save}
          onDiscard={discard}
        >
          {conflicting !== undefined && (
            <p class="trouble">
              <i class="mark down" />
              {nameWriter(name)} saved a different value while you were editing. Choose which to keep.
            </p>
          )}
        </SaveBar>
      )}
      {!canWrite && <Outcome text={outcome} />}
    </>
  );
}

/** `deleted` is the version on which the draft is based, if the key was deleted during the edit. */
function describeNewKey(deleted: StoredVersion | undefined): string {
  if (deleted?.expiresAtMs === undefined) return 'A new key.';
  return `Saving restores the key's expiry of ${formatTime(deleted.expiresAtMs)}, unless you enter another.`;
}

interface TextEditor {
  readonly stored: StoredVersion | undefined;
  readonly draft: Draft | undefined;
  /** What the last save has found in place of the version that it should replace. */
  readonly conflict: StoredVersion | 'deleted' | undefined;
  /** The text of the draft, or else of the stored version. */
  readonly text: string;
  readonly isSaved: boolean;
  readonly errorText: string;
  readonly edit: (change: Partial<Draft>) => void;
  readonly save: (expiry: ExpiryEdit | undefined) => Promise<boolean>;
  readonly discard: () => void;
}

/** Reads the value, and keeps the user's draft until it is saved or discarded. */
function useTextEditor({ name, metadata, version, onSaved }: EditorProps): TextEditor {
  const [draft, setDraft] = useState<Draft>();
  const [conflict, setConflict] = useState<TextEditor['conflict']>();
  const conflicting = conflict === 'deleted' ? undefined : conflict;
  const [isSaved, setSaved] = useState(false);
  const isNew = metadata.type === null;
  const readStored = async (): Promise<StoredVersion | undefined> =>
    isNew ? undefined : await read(name, metadata.bytes ?? 0);
  const { value: stored, errorText, setValue } = usePolling(readStored, [version]);

  const save: TextEditor['save'] = async (expiry) => {
    const seen = conflicting ?? (isNew ? undefined : draft?.base);
    const saved = draft ?? { text: '', base: undefined, becomesJson: false };
    const other = await write(name, saved, { seen, expiry, newType: metadata.newType });
    setConflict(other);
    if (other !== undefined) {
      setDraft((current) => current ?? saved);
      await onSaved();
      if (other === 'deleted')
        throw new Error('The key is gone, so nothing was saved. Saving yours creates it again.');
      return false;
    }
    const [written] = await Promise.all([read(name, 0), onSaved()]);
    setValue(written);
    // Keep any text that the user typed while the save was in flight.
    setDraft((current) =>
      current === undefined || current === draft
        ? undefined
        : { text: current.text, base: written, becomesJson: false },
    );
    setSaved(true);
    return true;
  };
  const discard = (): void => {
    if (conflicting !== undefined) setValue(conflicting);
    setConflict(undefined);
    setDraft(undefined);
  };
  const text = draft?.text ?? stored?.text ?? '';
  const edit = (change: Partial<Draft>): void => {
    const next = { text, becomesJson: false, base: stored, ...draft, ...change };
    const isUnchanged = next.text === next.base?.text && !next.becomesJson && conflict === undefined;
    setDraft(isUnchanged ? undefined : next);
    setSaved(false);
  };
  return { stored, draft, conflict, text, isSaved, errorText, edit, save, discard };
}

/** The offer to change the content type of text that parses as JSON. Clients parse a value only if its content type says so. */
function JsonOffer({
  isChecked,
  onChange,
}: {
  readonly isChecked: boolean;
  readonly onChange: (isChecked: boolean) => void;
}): JSX.Element {
  return (
    <label class="as-json">
      <input
        type="checkbox"
        checked={isChecked}
        onChange={({ currentTarget }) => onChange(currentTarget.checked)}
      />
      Store as JSON, so that clients parse it
    </label>
  );
}

async function read(name: string, bytes: number): Promise<StoredVersion> {
  if (bytes > editableBytesMax) {
    const preview = decodePreview(toText(await run('GETRANGE', name, 0, previewBytes - 1)));
    const summary = `${formatSize(bytes)}: too large to edit here. Only the beginning is shown.`;
    return {
      text: preview,
      etag: '',
      context: null,
      type: undefined,
      expiresAtMs: undefined,
      lineEnd: '\n',
      lineStyle: undefined,
      canEdit: false,
      summary,
    };
  }
  const reply = await send(toKeyPath(name));
  const { headers } = reply;
  const value = new Uint8Array(await reply.arrayBuffer());
  const type = headers.get('content-type') ?? '';
  const decoded = fromBytes(value);
  const text = isBinary(decoded) ? undefined : decoded;
  // Also inspect the text itself, because Redis clients store JSON without a content type.
  const isJsonValue = text !== undefined && (isJsonType(type) || (/^\s*[{[]/.test(text) && isJson(text)));
  const pretty = isJsonValue ? prettyJson(text) : undefined;
  // A textarea normalises line endings, so remember the original line ending and restore it on save.
  const lineEnd = text?.includes('\r\n') === true ? '\r\n' : '\n';
  const hasMixedLineEnds = /[\r\n]/.test(text?.replaceAll(lineEnd, '') ?? '');
  const contentType = headers.get('x-stored-type') === 'none' ? undefined : type;
  return {
    text: pretty ?? text?.replaceAll(lineEnd, '\n') ?? escapeValue(decoded),
    etag: headers.get('etag') ?? '',
    context: headers.get('x-causal-context'),
    type: contentType,
    expiresAtMs: Number(headers.get('x-expires-at')) || undefined,
    lineEnd,
    lineStyle: isJsonValue && pretty !== text ? detectLineStyle(text) : undefined,
    // With status 300, the body lists siblings that have just appeared.
    canEdit: text !== undefined && !hasMixedLineEnds && reply.status !== 300,
    summary:
      describeStoredValue({ contentType, bytes: value.length, isUtf8: text !== undefined }) +
      (hasMixedLineEnds ? '. Read-only, because an edit would change its line endings.' : ''),
  };
}

/** Decodes a value's first bytes as text, dropping an incomplete last character. Binary data is escaped. */
function decodePreview(text: string): string {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(toBytes(text), { stream: true });
  } catch {
    return escapeValue(text);
  }
}

function chooseType(like: StoredVersion | undefined, newType: string | undefined): string | undefined {
  return like === undefined ? newType : like.type;
}

/**
 * Replaces the version `seen`, or creates the key. If another client has changed the value, writes nothing and resolves to what is stored
 * now. A change of the expiry alone is a conflict only if the save replaces the expiry.
 */
async function write(
  name: string,
  draft: Draft,
  options: {
    readonly seen: StoredVersion | undefined;
    readonly expiry: ExpiryEdit | undefined;
    readonly newType: string | undefined;
  },
): Promise<StoredVersion | 'deleted' | undefined> {
  const { text, becomesJson, base } = draft;
  const { seen, expiry, newType } = options;
  // A key that was deleted during the edit gets its former type, style and expiry again.
  const like = seen ?? base;
  const serialized =
    like?.lineStyle !== undefined && isJson(text)
      ? toOneLineJson(text, like.lineStyle)
      : text.replaceAll('\n', like?.lineEnd ?? '\n');
  const type = becomesJson ? 'application/json' : chooseType(like, newType);
  const body = new TextEncoder().encode(serialized);
  const trySave = async (version: StoredVersion | undefined): Promise<boolean> => {
    try {
      await saveString(name, {
        body,
        type,
        seen: version,
        expiresAtMs: (version ?? base)?.expiresAtMs,
        expiry,
      });
      return true;
    } catch (error) {
      if (error instanceof ConflictError) return false;
      throw error;
    }
  };
  // The edit of the expiry may have begun on another version than the edit of the text.
  const isSameExpiry = expiry === undefined || seen === undefined || expiry.seenAtMs === seen.expiresAtMs;
  if (isSameExpiry && (await trySave(seen))) return undefined;
  const current = await read(name, 0).catch((error: unknown) => {
    if (error instanceof ApiError && error.status === 404) return 'deleted' as const;
    throw error;
  });
  if (current === 'deleted') return current;
  // A save whose reply was lost may have stored this value already.
  const isOwn =
    hasUnconfirmedSave(name) &&
    [text, prettyJson(serialized)].includes(current.text) &&
    current.type === type;
  if (!isOwn && (current.text !== seen?.text || current.type !== seen.type)) return current;
  if (expiry !== undefined && expiry.seenAtMs !== current.expiresAtMs)
    throw new ExpiryConflictError(name, current.expiresAtMs);
  return (await trySave(current)) ? undefined : current;
}

function summarizeDraft(name: string, { text, base, becomesJson }: Draft): readonly Change[] {
  if (!becomesJson) return summarizeEdit(name, base?.text ?? '', text);
  const typeChange = { label: 'Content type', from: base?.type ?? '', to: 'application/json', command: '' };
  return text === base?.text ? [typeChange] : [...summarizeEdit(name, base?.text ?? '', text), typeChange];
}

/** Summarises an edit for the save bar by its first removed line and first added line. */
function summarizeEdit(name: string, from: string, to: string): readonly Change[] {
  const pairs = diffLines(from, to).filter(({ left, right }) => left !== right);
  const removed = pairs.flatMap(({ left }) => left ?? []);
  const added = pairs.flatMap(({ right }) => right ?? []);
  return [
    {
      label: name,
      from: removed[0]?.trim() ?? '',
      to: added[0]?.trim() || (to === '' ? '(empty)' : '…'),
      command: '',
    },
  ];
}
