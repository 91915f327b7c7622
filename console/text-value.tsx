/** The editor for a text or JSON value. A value that is too large to show in full is read-only. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { EditorProps } from './editor.ts';
import { isJson, lineStyleOf, oneLineJson, prettyJson, type LineStyle } from './json-text.ts';
import { base64Of, bytesOf, pathOf } from './key-names.ts';
import { aligned } from './merging.ts';
import { Refusal, run, send, textOf, wordOf } from './node.ts';
import { useReading } from './reading.ts';
import { Outcome, SaveBar, type Change } from './save-bar.tsx';
import { Sides } from './siblings.tsx';
import { sizeOf } from './text.ts';

/** The size limit for showing a whole value. Larger values would slow the page down, so only their first `beginningBytes` are shown. */
const wholeBytesMax = 256 * 1024;
const beginningBytes = 16 * 1024;

/** A version of the value as read from the node. Saving replaces only this version, and keeps the value's content type and expiry. */
interface Stored {
  readonly shown: string;
  readonly etag: string;
  /** The causal context; null unless the key is configured to keep siblings. */
  readonly context: string | null;
  /** The content type; undefined if the writer did not specify it. */
  readonly type: string | undefined;
  readonly expiresAt: string | null;
  readonly lineEnd: string;
  /** If single-line JSON is shown pretty-printed, its original style (compact or spaced). Saving restores this style. */
  readonly lineStyle: LineStyle | undefined;
  readonly canEdit: boolean;
  readonly about: string;
}

/** The edited text, and the version that was shown when editing began. A save succeeds only if that version is still current. */
interface Draft {
  readonly text: string;
  readonly over: Stored | undefined;
}

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

export function TextValue({ name, about, version, mayWrite, onSaved }: EditorProps): JSX.Element {
  const [draft, setDraft] = useState<Draft>();
  /** The version that another client saved during the edit. */
  const [other, setOther] = useState<Stored>();
  const [isSaved, setSaved] = useState(false);
  const isNew = about.type === null;
  const readStored = async (): Promise<Stored | undefined> =>
    isNew ? undefined : await read(name, about.bytes ?? 0);
  const { value: stored, problem, show } = useReading(readStored, [version]);

  const save = async (): Promise<void> => {
    if (draft === undefined) return;
    try {
      await write(name, draft.text, isNew ? undefined : (other ?? draft.over), about.newType);
    } catch (error) {
      if (!(error instanceof Refusal) || error.status !== 412) throw error;
      setOther(await read(name, 0));
      return;
    }
    const written = await read(name, 0);
    show(written);
    // Keep any text that the user typed while the save was in flight.
    setDraft((now) => (now === undefined || now === draft ? undefined : { text: now.text, over: written }));
    setOther(undefined);
    setSaved(true);
    onSaved();
  };
  const discard = (): void => {
    if (other !== undefined) show(other);
    setOther(undefined);
    setDraft(undefined);
  };
  const type = (text: string): void => {
    const { over } = draft ?? { over: stored };
    setDraft(text === over?.shown && other === undefined ? undefined : { text, over });
    setSaved(false);
  };
  const isOfJson = /json/.test(stored?.type ?? about.newType ?? '');
  const text = draft?.text ?? stored?.shown ?? '';
  const missing = mayWrite
    ? 'This key does not exist yet. Saving will create it.'
    : 'This key does not exist.';
  const unread = isNew ? missing : 'Reading…';
  const outcome = problem || (isSaved ? 'Saved.' : stored === undefined ? unread : '');
  const isReadOnly = !mayWrite || !(isNew || stored?.canEdit === true);
  return (
    <>
      <p class="facts">
        {stored?.about ?? (isNew && mayWrite ? 'A new key.' : '')}
        {!mayWrite && <strong>You have read-only access to this key.</strong>}
      </p>
      <div class="body">
        {other !== undefined && (
          <Sides
            sides={[
              { title: 'Saved by another client', text: other.shown },
              { title: 'Yours', text },
            ]}
          />
        )}
        <textarea
          id="value"
          aria-label={`Value of ${name}`}
          spellcheck={false}
          readOnly={isReadOnly}
          value={text}
          onInput={({ currentTarget }) => type(currentTarget.value)}
        />
      </div>
      {mayWrite && (
        <SaveBar
          changes={draft === undefined ? [] : changesOf(name, draft.over?.shown ?? '', text)}
          isReady={isNew || stored !== undefined}
          problem={draft !== undefined && isOfJson && !isJson(text) ? 'This is not valid JSON.' : ''}
          outcome={outcome}
          saveLabel={other === undefined ? 'Save' : 'Save yours'}
          discardLabel={other === undefined ? 'Discard' : 'Discard yours'}
          onSave={save}
          onDiscard={discard}
        >
          {other !== undefined && (
            <p class="trouble">
              <i class="mark down" />
              Another client saved a different value while you were editing. Choose which to keep.
            </p>
          )}
        </SaveBar>
      )}
      {!mayWrite && <Outcome text={outcome} />}
    </>
  );
}

async function read(name: string, bytes: number): Promise<Stored> {
  if (bytes > wholeBytesMax) {
    const beginning = beginningOf(textOf(await run('GETRANGE', wordOf(name), 0, beginningBytes - 1)));
    const about = `${sizeOf(bytes)}: too large to edit here. Only the beginning is shown.`;
    return {
      shown: beginning,
      etag: '',
      context: null,
      type: undefined,
      expiresAt: null,
      lineEnd: '\n',
      lineStyle: undefined,
      canEdit: false,
      about,
    };
  }
  const reply = await send(pathOf(name));
  const { headers } = reply;
  const value = new Uint8Array(await reply.arrayBuffer());
  const type = headers.get('content-type') ?? '';
  const text = decoded(value);
  // Also inspect the text itself, because Redis clients store JSON without a content type.
  const isOfJson = text !== undefined && (/json/.test(type) || (/^\s*[{[]/.test(text) && isJson(text)));
  const pretty = isOfJson ? prettyJson(text) : undefined;
  // A textarea normalises line endings, so remember the original line ending and restore it on save.
  const lineEnd = text?.includes('\r\n') === true ? '\r\n' : '\n';
  const canEdit = text !== undefined && !/[\r\n]/.test(text.replaceAll(lineEnd, ''));
  const hasType = headers.get('x-stored-type') !== 'none';
  const kind = isOfJson ? 'JSON' : text === undefined ? 'Binary data, as base64' : 'Text';
  return {
    shown: pretty ?? text?.replaceAll(lineEnd, '\n') ?? base64Of(value),
    etag: headers.get('etag') ?? '',
    context: headers.get('x-causal-context'),
    type: hasType ? type : undefined,
    expiresAt: headers.get('x-expires-at'),
    lineEnd,
    lineStyle: isOfJson && pretty !== text ? lineStyleOf(text) : undefined,
    canEdit,
    about: `${kind}, ${sizeOf(value.length)}${hasType && !/json|text\/plain/.test(type) ? `, ${type}` : ''}`,
  };
}

/** Decodes a value's first bytes as text, dropping an incomplete last character. Binary data stays in base64. */
function beginningOf(shown: string): string {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytesOf(shown), { stream: true });
  } catch {
    return shown;
  }
}

function decoded(value: Uint8Array): string | undefined {
  try {
    return utf8.decode(value);
  } catch {
    return undefined;
  }
}

/** Replaces the version that was read, or creates a new key. Throws a `Refusal` with status 412 if the key has changed since the read. */
async function write(
  name: string,
  text: string,
  over: Stored | undefined,
  newType: string | undefined,
): Promise<void> {
  const whole =
    over?.lineStyle !== undefined && isJson(text)
      ? oneLineJson(text, over.lineStyle)
      : text.replaceAll('\n', over?.lineEnd ?? '\n');
  const type = over === undefined ? newType : over.type;
  const body = new TextEncoder().encode(whole);
  const query = typeof over?.expiresAt === 'string' ? `?expires_at=${over.expiresAt}` : '';
  const put = async (condition: Readonly<Record<string, string>>): Promise<void> => {
    const headers = {
      Accept: 'application/json',
      ...(type === undefined ? {} : { 'Content-Type': type }),
      ...condition,
    };
    await send(pathOf(name) + query, { method: 'PUT', headers, body });
  };
  if (typeof over?.context === 'string') return await put({ 'X-Causal-Context': over.context });
  try {
    await put(over === undefined ? { 'If-None-Match': '*' } : { 'If-Match': over.etag });
  } catch (error) {
    // Active-active keys and keys with siblings reject conditional writes. Fall back to a causal context, which also replaces only the
    // version that was read.
    if (!(error instanceof Refusal) || error.status !== 400) throw error;
    await put(over === undefined ? {} : { 'X-Causal-Context': over.etag });
  }
}

/** Summarises an edit for the save bar by its first removed line and first added line. */
function changesOf(name: string, from: string, to: string): readonly Change[] {
  const pairs = aligned(from, to).filter(({ left, right }) => left !== right);
  const removed = pairs.flatMap(({ left }) => left ?? []);
  const added = pairs.flatMap(({ right }) => right ?? []);
  return [
    {
      what: name,
      from: removed[0]?.trim() ?? '',
      to: added[0]?.trim() || (to === '' ? '(empty)' : '…'),
      command: '',
    },
  ];
}
