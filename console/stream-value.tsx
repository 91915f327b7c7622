/** Shows a stream. Consumer groups and their pending entries come first, so that stuck consumers stand out. The entries follow. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { formatSize } from '../src/core/text/format-size.ts';
import { formatDuration } from '../src/core/text/format-duration.ts';
import { inflect, pluralize } from '../src/core/text/pluralize.ts';
import { ActionButton } from './action-button.tsx';
import { useDraft } from './drafts.ts';
import type { EditorProps } from './editor.ts';
import { run } from './api-client.ts';
import { usePolling } from './use-polling.ts';
import { Outcome } from './save-bar.tsx';
import {
  entriesPerPage,
  readStream,
  type Entry,
  type Group,
  type PendingEntry,
  type Position,
  type Stream,
} from './streams.ts';
import { Table } from './table.tsx';
import { formatCount, formatTime } from './format.ts';

/** A consumer with pending entries is flagged once it has been idle this long. */
const idleThresholdMs = 60_000;
const refreshMs = 3_000;
const emptyStream: Stream = { groups: [], entries: [], pendingEntries: [], group: '' };
const newest: Position = { order: 'newest', from: '+' };
const oldest: Position = { order: 'oldest', from: '-' };

/** A table has a column for this many field names. One more column holds all other fields. */
const fieldColumnsMax = 8;

/** Returns the props of a button that changes the stream with a command. */
type Mutate = (words: readonly string[], onDone?: () => void) => Parameters<typeof ActionButton>[0];

export function StreamValue(props: EditorProps): JSX.Element {
  const { name, metadata, version, canWrite, onSaved } = props;
  const [selected, setSelected] = useState('');
  const [position, setPosition] = useState(newest);
  const [outcome, setOutcome] = useState('');
  const [isAdding, setAdding] = useState(metadata.type === null);
  const read = async (): Promise<Stream> =>
    metadata.type === null ? emptyStream : await readStream(name, position, selected);
  const { value: stream = emptyStream, errorText } = usePolling(
    read,
    [version, position, selected],
    refreshMs,
  );
  const { groups, entries, pendingEntries } = stream;
  const group = groups.find((each) => each.name === stream.group);

  const mutate: Mutate = (words, onDone) => ({
    action: async () => {
      await run(...words);
      onDone?.();
      await onSaved();
      return 'Done.';
    },
    onOutcome: setOutcome,
  });
  return (
    <>
      <Summary {...props} groups={groups} onAdd={() => setAdding(true)} />
      <div class="body" tabIndex={0} role="region" aria-label="Groups and entries">
        {isAdding && canWrite && <NewEntry name={name} mutate={mutate} onClose={() => setAdding(false)} />}
        {groups.length > 0 && <Groups groups={groups} selected={stream.group} onSelect={setSelected} />}
        {group !== undefined && pendingEntries.length > 0 && (
          <PendingEntries
            name={name}
            group={group}
            pendingEntries={pendingEntries}
            mutate={canWrite ? mutate : undefined}
          />
        )}
        <EntriesHeading position={position} onChange={setPosition} />
        <Entries entries={entries} />
        {entries.length === entriesPerPage && (
          <p class="pages">
            <button
              type="button"
              onClick={() => setPosition({ ...position, from: `(${entries.at(-1)?.id}` })}
            >
              {position.order === 'newest' ? 'Older' : 'Newer'} entries
            </button>
          </p>
        )}
      </div>
      <Outcome text={errorText || outcome} />
    </>
  );
}

/** The heading of the entries, with the controls that go to either end of the stream, or to an id. */
function EntriesHeading({
  position,
  onChange,
}: {
  readonly position: Position;
  readonly onChange: (position: Position) => void;
}): JSX.Element {
  const [id, setId] = useState('');
  const goToId = (event: Event): void => {
    event.preventDefault();
    onChange({ order: 'oldest', from: id });
  };
  const { order, from } = position;
  const start = from.startsWith('(')
    ? ` ${order === 'newest' ? 'before' : 'after'} ${from.slice(1)}`
    : ` from ${from}`;
  return (
    <div class="pages entries">
      <h3>
        Entries{position !== newest && position !== oldest && start}, {order} first
      </h3>
      <button type="button" disabled={position === newest} onClick={() => onChange(newest)}>
        Newest
      </button>
      <button type="button" disabled={position === oldest} onClick={() => onChange(oldest)}>
        Oldest
      </button>
      <form onSubmit={goToId}>
        <input
          class="field"
          aria-label="Go to id"
          placeholder="Go to id"
          title="An id such as 1700000000000-0, or a time in milliseconds"
          required
          pattern="\d+(-\d+)?"
          value={id}
          onInput={({ currentTarget }) => setId(currentTarget.value.trim())}
        />
      </form>
    </div>
  );
}

function Summary({
  metadata: { elements = null, bytes = 0 },
  canWrite,
  groups,
  onAdd,
}: EditorProps & { readonly groups: readonly Group[]; readonly onAdd: () => void }): JSX.Element {
  const [stalledConsumer] = groups.flatMap(({ name: group, consumers }) =>
    consumers.filter(isStalled).map((consumer) => ({ ...consumer, group })),
  );
  return (
    <div class="facts">
      <p>
        {stalledConsumer !== undefined && (
          <strong class="trouble">
            <i class="mark down" />
            {stalledConsumer.name} has been idle for {formatDuration(stalledConsumer.idleMs)} and has{' '}
            {pluralize(stalledConsumer.pending, 'entry', 'entries')} pending in the group{' '}
            {stalledConsumer.group}.{' '}
          </strong>
        )}
        {elements === null
          ? 'A new stream.'
          : `Stream of ${elements.toLocaleString('en')} ${inflect(elements, 'entry', 'entries')}, ${formatSize(bytes)}.`}
        {!canWrite && <strong> You have read-only access to this key.</strong>}
      </p>
      {canWrite && (
        <button type="button" onClick={onAdd}>
          Add entry
        </button>
      )}
    </div>
  );
}

function isStalled({ pending, idleMs }: Group['consumers'][number]): boolean {
  return pending > 0 && idleMs > idleThresholdMs;
}

function Groups({
  groups,
  selected,
  onSelect,
}: {
  readonly groups: readonly Group[];
  readonly selected: string;
  readonly onSelect: (name: string) => void;
}): JSX.Element {
  return (
    <Table
      rows={groups}
      keyOf={({ name }) => name}
      selected={selected}
      columns={[
        {
          title: 'Group',
          isRowHeader: true,
          cell: ({ name }) => (
            <button
              type="button"
              class="plain"
              aria-pressed={name === selected}
              onClick={() => onSelect(name)}
            >
              {name}
            </button>
          ),
        },
        { title: 'Undelivered', className: 'n', cell: ({ lag }) => (lag === null ? '–' : formatCount(lag)) },
        { title: 'Unacknowledged', className: 'n', cell: ({ pending }) => formatCount(pending) },
        {
          title: 'Consumers',
          className: 'grow',
          cell: ({ consumers }) =>
            consumers.map((consumer, at) => (
              <span key={consumer.name} class={isStalled(consumer) ? 'trouble' : ''}>
                {at > 0 && ', '}
                {consumer.name}
                {isStalled(consumer) && ' idle'}
              </span>
            )),
        },
      ]}
    />
  );
}

function PendingEntries({
  name,
  group,
  pendingEntries,
  mutate,
}: {
  readonly name: string;
  readonly group: Group;
  readonly pendingEntries: readonly PendingEntry[];
  readonly mutate: Mutate | undefined;
}): JSX.Element {
  /** The most recently active consumer. The console offers to reassign pending entries to it. */
  const activeConsumer = group.consumers.toSorted((left, right) => left.idleMs - right.idleMs)[0]?.name ?? '';
  return (
    <>
      <h3>
        Unacknowledged entries in {group.name}
        {group.pending > pendingEntries.length &&
          `: the oldest ${pendingEntries.length} of ${formatCount(group.pending)}`}
      </h3>
      <Table
        rows={pendingEntries}
        keyOf={({ id }) => id}
        columns={[
          { title: 'Entry', isRowHeader: true, cell: ({ id }) => <code>{formatEntryId(id)}</code> },
          {
            title: 'Consumer',
            cell: ({ consumer, idleMs }) => (
              <span class={idleMs > idleThresholdMs ? 'trouble' : ''}>{consumer}</span>
            ),
          },
          { title: 'Idle time', className: 'n', cell: ({ idleMs }) => formatDuration(idleMs) },
          {
            title: 'Delivered',
            className: 'n wide',
            cell: ({ deliveries }) => (deliveries === 1 ? 'once' : `${deliveries} times`),
          },
          {
            title: <span class="unseen">Actions</span>,
            className: 'text',
            cell: ({ id, consumer }) =>
              mutate !== undefined && (
                <>
                  {activeConsumer !== consumer && (
                    <ActionButton
                      class="plain"
                      {...mutate(['XCLAIM', name, group.name, activeConsumer, '0', id])}
                    >
                      Reassign to {activeConsumer}
                    </ActionButton>
                  )}
                  <ActionButton class="plain" {...mutate(['XACK', name, group.name, id])}>
                    Acknowledge
                  </ActionButton>
                </>
              ),
          },
        ]}
      />
    </>
  );
}

/** Formats an entry id as a time of day if the id is based on a timestamp. */
function formatEntryId(id: string): string {
  const [ms = '', number = '0'] = id.split('-');
  return Number(ms) > 1e12 && Number(ms) < 1e13 ? `${formatTime(Number(ms))}.${ms.slice(-3)}-${number}` : id;
}

/** A table of stream entries. It has one column per field, since most entries in a stream have the same fields. */
function Entries({ entries }: { readonly entries: readonly Entry[] }): JSX.Element {
  const names = [...new Set(entries.flatMap(({ fields }) => fields.map(([name]) => name)))].slice(
    0,
    fieldColumnsMax,
  );
  const formatOthers = ({ fields }: Entry): string =>
    fields
      .filter(([name], at) => !names.includes(name) || fields.findIndex(([other]) => other === name) < at)
      .map((field) => field.join('='))
      .join('\n');
  return (
    <Table
      rows={entries}
      keyOf={({ id }) => id}
      columns={[
        { title: 'Entry', isRowHeader: true, cell: ({ id }) => <code title={id}>{formatEntryId(id)}</code> },
        ...names.map((name) => ({
          title: name,
          className: 'text',
          cell: ({ fields }: Entry) => fields.find(([field]) => field === name)?.[1] ?? '',
        })),
        ...(entries.some(formatOthers)
          ? [{ title: 'Other fields', className: 'text', cell: formatOthers }]
          : []),
      ]}
    />
  );
}

function NewEntry({
  name,
  mutate,
  onClose,
}: {
  readonly name: string;
  readonly mutate: Mutate;
  readonly onClose: () => void;
}): JSX.Element {
  const [text, setText] = useState('');
  const [isSaving, setSaving] = useState(false);
  useDraft(text !== '');
  const lines = text.split('\n').filter((line) => line.trim() !== '');
  const fields = lines.map((line) => /^([^=]+)=(.*)$/s.exec(line)?.slice(1) ?? []);
  const invalidLine = lines.find((_, at) => fields[at]?.length === 0);
  const { action, onOutcome } = mutate(['XADD', name, '*', ...fields.flat()], onClose);
  // The form closes once the entry is added, so what is typed meanwhile would be lost.
  const add = (): ReturnType<typeof action> => {
    setSaving(true);
    return action().finally(() => setSaving(false));
  };
  return (
    <div class="entry">
      <label>
        One field per line
        <textarea
          rows={3}
          placeholder={'buyer=ada\nitem=apples'}
          spellcheck={false}
          readOnly={isSaving}
          value={text}
          onInput={({ currentTarget }) => setText(currentTarget.value)}
        />
        {invalidLine !== undefined && (
          <span class="trouble">“{invalidLine}” is not of the form name=value.</span>
        )}
      </label>
      <button type="button" onClick={onClose}>
        Discard
      </button>
      <ActionButton
        class="main"
        disabled={lines.length === 0 || invalidLine !== undefined}
        action={add}
        onOutcome={onOutcome}
      >
        Add
      </ActionButton>
    </div>
  );
}
