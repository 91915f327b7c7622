/** The middle pane: one key with its expiry, and the editor for its type. */

import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { KeyInfoPage } from '../src/frontends/http/console/console-schemas.ts';
import type { ValueMetadata } from './editor.ts';
import { escapeName } from './escapes.ts';
import { toKeyFields } from './key-names.ts';
import { types } from './keys.tsx';
import { errorMessage, post, run, toArg } from './api-client.ts';
import { filterQueues } from './queue-search.ts';
import { QueueValue } from './queue-value.tsx';
import { usePolling } from './use-polling.ts';
import { UnsavedContext } from './save-bar.tsx';
import { Siblings } from './siblings.tsx';
import { StreamValue } from './stream-value.tsx';
import { TableValue } from './table-value.tsx';
import { TextValue } from './text-value.tsx';
import { formatDuration, parseDurationMs, formatTime } from './format.ts';

const refreshMs = 2_000;

interface KeyViewProps {
  readonly name: string;
  readonly canWrite: boolean;
  /** Called once the key is known to exist. */
  readonly onFound: () => void;
  /** Called once the name is known to be a queue's. */
  readonly onQueue: () => void;
  readonly onUnsaved: (isChanged: boolean) => void;
  readonly onDeleted: () => void;
}

export function KeyView({
  name,
  canWrite,
  onFound,
  onQueue,
  onUnsaved,
  onDeleted,
}: KeyViewProps): JSX.Element {
  const [newType, setNewType] = useState('text');
  const [failure, setFailure] = useState('');
  const [reloads, setReloads] = useState(0);
  const { value: metadata, errorText: readError } = usePolling(
    () => fetchMetadata(name),
    [reloads],
    refreshMs,
  );
  const errorText = failure || readError;
  const isQueue = metadata?.isQueue === true;
  const exists = metadata !== undefined && metadata.type !== null;
  useEffect(() => {
    if (exists) onFound();
    if (isQueue) onQueue();
  }, [exists, isQueue]);

  const reload = (): void => setReloads((count) => count + 1);
  const remove = (): void => {
    if (!confirm(`Delete ${escapeName(name)}?`)) return;
    run('DEL', toArg(name)).then(onDeleted, (error: unknown) => setFailure(errorMessage(error)));
  };
  return (
    <article aria-label={name}>
      <header class="head">
        <h2>{escapeName(name)}</h2>
        {isQueue && <span class="chip">BullMQ queue</span>}
        {exists && (
          <Expiry
            name={name}
            expiresAt={metadata.expires_at ?? null}
            canWrite={canWrite}
            onChanged={reload}
          />
        )}
        {metadata?.type === null && !isQueue && canWrite && (
          <label>
            New key type
            <select
              class="field"
              value={newType}
              onChange={({ currentTarget }) => setNewType(currentTarget.value)}
            >
              {types.map(([type, title]) => (
                <option key={type} value={type}>
                  {title}
                </option>
              ))}
            </select>
          </label>
        )}
        {exists && canWrite && (
          <button id="delete" type="button" onClick={remove}>
            Delete key
          </button>
        )}
      </header>
      {errorText !== '' && <p class="facts trouble">{errorText}</p>}
      <UnsavedContext.Provider value={onUnsaved}>
        {metadata !== undefined && (
          <Value
            name={name}
            type={isQueue ? 'queue' : (metadata.type ?? newType)}
            metadata={metadata}
            version={`${metadata.version} ${reloads}`}
            canWrite={canWrite}
            onSaved={reload}
          />
        )}
      </UnsavedContext.Provider>
    </article>
  );
}

async function fetchMetadata(
  name: string,
): Promise<(ValueMetadata & { readonly isQueue: boolean }) | undefined> {
  const { keys } = await post<KeyInfoPage>('keys/about', { keys: [toKeyFields(name)] });
  const [key] = keys;
  return key && { ...key, isQueue: key.type === null && (await filterQueues([name])).length > 0 };
}

function Value({
  type,
  metadata,
  ...props
}: Parameters<typeof TextValue>[0] & { readonly type: string }): JSX.Element | null {
  if (type === 'queue') return <QueueValue name={props.name} canWrite={props.canWrite} />;
  if ((metadata.values ?? 1) > 1) return <Siblings {...props} metadata={metadata} />;
  if (type === 'stream') return <StreamValue {...props} metadata={metadata} />;
  if (type === 'text' || type === 'json') {
    const newType = type === 'json' ? 'application/json' : 'text/plain; charset=utf-8';
    return <TextValue {...props} metadata={{ ...metadata, newType }} />;
  }
  return <TableValue key={type} {...props} metadata={metadata} type={type} />;
}

/** An editable field that shows when the key expires, such as `in 4 d 9 h` or `never`. */
function Expiry({
  name,
  expiresAt,
  canWrite,
  onChanged,
}: {
  readonly name: string;
  readonly expiresAt: number | null;
  readonly canWrite: boolean;
  readonly onChanged: () => void;
}): JSX.Element {
  const [draft, setDraft] = useState<string>();
  const [errorText, setErrorText] = useState('');
  const displayText = expiresAt === null ? 'never' : `in ${formatDuration(expiresAt - Date.now())}`;
  const ms = draft === undefined ? undefined : parseDurationMs(draft);
  const save = (event: Event): void => {
    event.preventDefault();
    // The displayed duration is rounded, so saving it unedited would shift the expiry.
    if (draft === undefined || draft === displayText) return;
    if (ms === undefined)
      return setErrorText('Enter a duration such as “10 min”, “4 d 9 h”, “1 month” or “never”.');
    const args = ms === Infinity ? ['PERSIST', toArg(name)] : ['PEXPIRE', toArg(name), ms];
    run(...args).then(
      () => {
        setDraft(undefined);
        setErrorText('');
        onChanged();
      },
      (error: unknown) => setErrorText(errorMessage(error)),
    );
  };
  return (
    <form class="expiry" onSubmit={save}>
      <label>
        Expires
        <input
          class="field"
          autocomplete="off"
          readOnly={!canWrite}
          value={draft ?? displayText}
          onInput={({ currentTarget }) => setDraft(currentTarget.value)}
        />
      </label>
      {draft !== undefined && draft !== displayText ? (
        <button>Set</button>
      ) : (
        expiresAt !== null && <span class="faint wide">{formatTime(expiresAt)}</span>
      )}
      {errorText !== '' && <span class="trouble">{errorText}</span>}
    </form>
  );
}
