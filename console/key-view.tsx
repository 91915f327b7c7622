/** The middle pane: one key with its expiry, and the editor for its type. */

import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { AboutPage } from '../src/frontends/http/console/console-schemas.ts';
import type { AboutValue } from './editor.ts';
import { fieldsOfKey } from './key-names.ts';
import { types } from './keys.tsx';
import { messageOf, post, run, wordOf } from './node.ts';
import { isQueueName } from './queues.ts';
import { QueueValue } from './queue-value.tsx';
import { useReading } from './reading.ts';
import { Unsaved } from './save-bar.tsx';
import { Siblings } from './siblings.tsx';
import { StreamValue } from './stream-value.tsx';
import { TableValue } from './table-value.tsx';
import { TextValue } from './text-value.tsx';
import { durationOf, msOfDuration, timeOf } from './text.ts';

const refreshMs = 2_000;

interface KeyViewProps {
  readonly name: string;
  readonly mayWrite: boolean;
  /** Called once the key is known to exist. */
  readonly onFound: () => void;
  readonly onUnsaved: (isChanged: boolean) => void;
  readonly onDeleted: () => void;
}

export function KeyView({ name, mayWrite, onFound, onUnsaved, onDeleted }: KeyViewProps): JSX.Element {
  const [newType, setNewType] = useState('text');
  const [failure, setFailure] = useState('');
  const [renewals, setRenewals] = useState(0);
  const { value: about, problem: unread } = useReading(() => aboutOf(name), [renewals], refreshMs);
  const problem = failure || unread;
  const isQueue = about?.type === null && isQueueName(name);
  const isThere = about !== undefined && about.type !== null;
  useEffect(() => {
    if (isThere) onFound();
  }, [isThere]);

  const renew = (): void => setRenewals((count) => count + 1);
  const remove = (): void => {
    if (!confirm(`Delete ${name}?`)) return;
    run('DEL', wordOf(name)).then(onDeleted, (error: unknown) => setFailure(messageOf(error)));
  };
  return (
    <article aria-label={name}>
      <header class="head">
        <h2>{name}</h2>
        {isQueue && <span class="chip">BullMQ queue</span>}
        {isThere && (
          <Expiry name={name} expiresAt={about.expires_at ?? null} mayWrite={mayWrite} onChanged={renew} />
        )}
        {about?.type === null && !isQueue && mayWrite && (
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
        {isThere && mayWrite && (
          <button id="delete" type="button" onClick={remove}>
            Delete key
          </button>
        )}
      </header>
      {problem !== '' && <p class="facts trouble">{problem}</p>}
      <Unsaved.Provider value={onUnsaved}>
        {about !== undefined && (
          <Value
            name={name}
            type={isQueue ? 'queue' : (about.type ?? newType)}
            about={about}
            version={`${about.version} ${renewals}`}
            mayWrite={mayWrite}
            onSaved={renew}
          />
        )}
      </Unsaved.Provider>
    </article>
  );
}

async function aboutOf(name: string): Promise<AboutValue | undefined> {
  const { keys } = await post<AboutPage>('keys/about', { keys: [fieldsOfKey(name)] });
  return keys[0];
}

function Value({
  type,
  about,
  ...props
}: Parameters<typeof TextValue>[0] & { readonly type: string }): JSX.Element | null {
  if (type === 'queue') return <QueueValue name={props.name} mayWrite={props.mayWrite} />;
  if ((about.values ?? 1) > 1) return <Siblings {...props} about={about} />;
  if (type === 'stream') return <StreamValue {...props} about={about} />;
  if (type === 'text' || type === 'json') {
    const newType = type === 'json' ? 'application/json' : 'text/plain; charset=utf-8';
    return <TextValue {...props} about={{ ...about, newType }} />;
  }
  return <TableValue key={type} {...props} about={about} type={type} />;
}

/** An editable field that shows when the key expires, such as `in 4 d 9 h` or `never`. */
function Expiry({
  name,
  expiresAt,
  mayWrite,
  onChanged,
}: {
  readonly name: string;
  readonly expiresAt: number | null;
  readonly mayWrite: boolean;
  readonly onChanged: () => void;
}): JSX.Element {
  const [draft, setDraft] = useState<string>();
  const [problem, setProblem] = useState('');
  const shown = expiresAt === null ? 'never' : `in ${durationOf(expiresAt - Date.now())}`;
  const ms = draft === undefined ? undefined : msOfDuration(draft);
  const save = (event: Event): void => {
    event.preventDefault();
    // The displayed duration is rounded, so saving it unedited would shift the expiry.
    if (draft === undefined || draft === shown) return;
    if (ms === undefined)
      return setProblem('Enter a duration such as “10 min”, “4 d 9 h”, “1 month” or “never”.');
    const words = ms === Infinity ? ['PERSIST', wordOf(name)] : ['PEXPIRE', wordOf(name), ms];
    run(...words).then(
      () => {
        setDraft(undefined);
        setProblem('');
        onChanged();
      },
      (error: unknown) => setProblem(messageOf(error)),
    );
  };
  return (
    <form class="expiry" onSubmit={save}>
      <label>
        Expires
        <input
          class="field"
          autocomplete="off"
          readOnly={!mayWrite}
          value={draft ?? shown}
          onInput={({ currentTarget }) => setDraft(currentTarget.value)}
        />
      </label>
      {draft !== undefined && draft !== shown ? (
        <button>Set</button>
      ) : (
        expiresAt !== null && <span class="faint wide">{timeOf(expiresAt)}</span>
      )}
      {problem !== '' && <span class="trouble">{problem}</span>}
    </form>
  );
}
