/** The middle pane: one key with its expiry, and the editor for its type. */

import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { KeyInfoPage } from '../src/api/console-schemas.ts';
import { ActionButton } from './action-button.tsx';
import { askToConfirm } from './confirmation.ts';
import { draftCount, mayDropDrafts } from './drafts.ts';
import type { EditorProps, ValueMetadata } from './editor.ts';
import { formatName } from './escapes.ts';
import { ExpiryContext, ExpiryField, useExpiryDraft } from './expiry-field.tsx';
import { toKeyFields } from './key-names.ts';
import { types } from './keys.tsx';
import { isError, post, run, runAll } from './api-client.ts';
import { filterQueues } from './queue-search.ts';
import { QueueValue } from './queue-value.tsx';
import { findJob } from './queues.ts';
import { usePageState } from './use-page-state.ts';
import { usePolling } from './use-polling.ts';
import { Siblings } from './siblings.tsx';
import { StreamValue } from './stream-value.tsx';
import { TableValue } from './table-value.tsx';
import { TextValue } from './text-value.tsx';

const refreshMs = 2_000;

interface KeyViewProps {
  readonly name: string;
  readonly canWrite: boolean;
  /** Called once the key is known to exist. */
  readonly onFound: () => void;
  /** Called once the name is known to be a queue's. */
  readonly onQueue: () => void;
  readonly onDeleted: () => void;
}

interface KeyState extends ValueMetadata {
  /** The editor that the stored value needs; undefined if there is no such key. */
  readonly editor: string | undefined;
}

export function KeyView({ name, canWrite, onFound, onQueue, onDeleted }: KeyViewProps): JSX.Element {
  const [failure, setFailure] = useState('');
  const [reloads, setReloads] = useState(0);
  const {
    value: metadata,
    errorText: readError,
    refresh,
  } = usePolling(() => fetchState(name), [], refreshMs);
  const { editor, notice, chooseNewType } = useEditor(metadata);
  const reload = (): Promise<void> => refresh().then(() => setReloads((count) => count + 1));
  const atMs = metadata?.expires_at ?? undefined;
  const expiry = useExpiryDraft(name, atMs, reload);
  const errorText = failure || readError || notice;
  const exists = metadata !== undefined && metadata.type !== null;
  const isNew = metadata !== undefined && metadata.editor === undefined && canWrite;
  useEffect(() => {
    if (exists) onFound();
    if (editor === 'queue') onQueue();
  }, [exists, editor === 'queue']);

  return (
    <article aria-label={name}>
      <header class="head">
        <h2>{formatName(name)}</h2>
        {editor === 'queue' && <span class="chip">BullMQ queue</span>}
        {(exists || (isNew && editor !== 'stream')) && (
          <ExpiryField draft={expiry} atMs={atMs} exists={exists} canWrite={canWrite} />
        )}
        {isNew && <TypeChoice type={editor} onChange={chooseNewType} />}
        {exists && canWrite && (
          <ActionButton id="delete" action={() => deleteKey(name, onDeleted)} onOutcome={setFailure}>
            Delete key
          </ActionButton>
        )}
      </header>
      {errorText !== '' && <p class="facts trouble">{errorText}</p>}
      <ExpiryContext.Provider value={expiry}>
        {metadata !== undefined && (
          <Value
            name={name}
            editor={editor}
            metadata={metadata}
            version={`${metadata.version} ${atMs} ${reloads}`}
            canWrite={canWrite}
            onSaved={reload}
          />
        )}
      </ExpiryContext.Provider>
    </article>
  );
}

/** Chooses the editor. One that has a draft stays open, even if another client deletes the key or changes its type. */
function useEditor(state: KeyState | undefined): {
  readonly editor: string;
  readonly notice: string;
  readonly chooseNewType: (type: string) => void;
} {
  const [, redraw] = useState({});
  const hasDraft = usePageState(draftCount) > 0;
  const shown = useRef({ editor: 'text', existed: false });
  if (!hasDraft && state !== undefined) {
    const newType = types.find(([type]) => type === shown.current.editor)?.[0] ?? 'text';
    shown.current = { editor: state.editor ?? newType, existed: state.editor !== undefined };
  }
  const { editor, existed } = shown.current;
  const isSameEditor = (other: string): boolean => other === editor || [other, editor].every(isString);
  const chooseNewType = async (type: string): Promise<void> => {
    if (isSameEditor(type) || (await mayDropDrafts())) shown.current.editor = type;
    redraw({});
  };
  let change = '';
  if (state?.editor === undefined) change = existed ? 'has been deleted, or has expired' : '';
  else if (!isSameEditor(state.editor)) change = describeNewEditor(editor, state.editor);
  return {
    editor,
    notice: change && `This key ${change}. Your unsaved changes are still below.`,
    chooseNewType: (type) => void chooseNewType(type),
  };
}

function describeNewEditor(from: string, to: string): string {
  if (to === 'siblings') return 'now has several values';
  return from === 'siblings' && isString(to) ? 'now has only one value' : `now holds another type (${to})`;
}

function isString(editor: string): boolean {
  return editor === 'text' || editor === 'json';
}

function TypeChoice(props: {
  readonly type: string;
  readonly onChange: (type: string) => void;
}): JSX.Element {
  return (
    <label>
      New key type
      <select
        class="field"
        value={props.type}
        onChange={({ currentTarget }) => props.onChange(currentTarget.value)}
      >
        {types.map(([type, title]) => (
          <option key={type} value={type}>
            {title}
          </option>
        ))}
      </select>
    </label>
  );
}

async function fetchState(name: string): Promise<KeyState | undefined> {
  const [key] = (await post<KeyInfoPage>('keys/about', { keys: [toKeyFields(name)] })).keys;
  if (key?.type !== null) return key && { ...key, editor: (key.values ?? 1) > 1 ? 'siblings' : key.type };
  if ((await filterQueues([name])).length > 0) return { ...key, editor: 'queue' };
  // `keys/about` gives a forbidden key the same reply as a missing one.
  const [reply] = await runAll([['EXISTS', name]]);
  const isForbidden = isError(reply) && reply.error.startsWith('NOPERM');
  return { ...key, editor: isForbidden ? 'forbidden' : undefined };
}

/** Deletes a key if the user confirms. Resolves to the reason if the key must stay. */
async function deleteKey(name: string, onDeleted: () => void): Promise<string | void> {
  // The id of a job scheduler's job has colons too, so any colon may end the queue's name.
  const prefixes = Array.from(name.matchAll(/:/g), ({ index }) => name.slice(0, index));
  for (const queue of await filterQueues(prefixes))
    if ((await findJob(queue, name.slice(queue.length + 1))) !== undefined)
      return `This key is a job, which BullMQ would go on counting. Open ${queue}, and remove the job there.`;
  const drafts = draftCount.value > 0 ? ', and your unsaved changes' : '';
  if (!(await askToConfirm(`Delete ${formatName(name)}${drafts}?`))) return;
  await run('DEL', name);
  onDeleted();
}

function Value({ editor, ...props }: EditorProps & { readonly editor: string }): JSX.Element | null {
  if (editor === 'forbidden')
    return <p class="facts">You may not read this key, so it is unknown whether it exists.</p>;
  if (editor === 'queue') return <QueueValue name={props.name} canWrite={props.canWrite} />;
  if (editor === 'siblings') return <Siblings {...props} />;
  if (editor === 'stream') return <StreamValue {...props} />;
  if (isString(editor)) {
    const newType = editor === 'json' ? 'application/json' : 'text/plain; charset=utf-8';
    return <TextValue {...props} metadata={{ ...props.metadata, newType }} />;
  }
  return <TableValue key={editor} {...props} type={editor} />;
}
