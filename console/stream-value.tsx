/** Shows a stream. Consumer groups and their pending entries come first, so that stuck consumers stand out. The latest entries follow. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { EditorProps } from './editor.ts';
import { messageOf, run, wordOf, type Word } from './node.ts';
import { useReading } from './reading.ts';
import { Outcome } from './save-bar.tsx';
import { entriesAtOnce, readStream, type Entry, type Group, type Held, type Stream } from './streams.ts';
import { Table } from './table.tsx';
import { countOf, durationOf, several, sizeOf, timeOf } from './text.ts';

/** A consumer with pending entries is flagged once it has been idle this long. */
const silentMs = 60_000;
const refreshMs = 3_000;
const emptyStream: Stream = { groups: [], entries: [], held: [], group: '' };

/** Runs a command that changes the stream. */
type Change = (...words: readonly Word[]) => void;

export function StreamValue(props: EditorProps): JSX.Element {
  const { name, about, version, mayWrite, onSaved } = props;
  const [chosen, setChosen] = useState('');
  const [from, setFrom] = useState('+');
  const [outcome, setOutcome] = useState('');
  const [isAdding, setAdding] = useState(about.type === null);
  const read = async (): Promise<Stream> =>
    about.type === null ? emptyStream : await readStream(name, from, chosen);
  const { value: stream = emptyStream, problem } = useReading(read, [version, from, chosen], refreshMs);
  const { groups, entries, held } = stream;
  const group = groups.find((each) => each.name === stream.group);

  const change: Change = (...words) => {
    run(...words).then(
      () => {
        setOutcome('Done.');
        onSaved();
      },
      (error: unknown) => setOutcome(messageOf(error)),
    );
  };
  const add = (fields: readonly (readonly [string, string])[]): void => {
    change('XADD', wordOf(name), '*', ...fields.flat().map(wordOf));
    setAdding(false);
  };
  return (
    <>
      <Facts {...props} groups={groups} onAdd={() => setAdding(!isAdding)} />
      <div class="body" tabIndex={0} role="region" aria-label="Groups and entries">
        {isAdding && mayWrite && <NewEntry onAdd={add} />}
        {groups.length > 0 && <Groups groups={groups} chosen={stream.group} onChoose={setChosen} />}
        {group !== undefined && held.length > 0 && (
          <HeldEntries name={name} group={group} held={held} change={mayWrite ? change : undefined} />
        )}
        <h3>{from === '+' ? 'Entries, newest first' : 'Older entries'}</h3>
        <Entries entries={entries} />
        <p class="pages">
          {from !== '+' && (
            <button type="button" onClick={() => setFrom('+')}>
              Newest
            </button>
          )}
          {entries.length === entriesAtOnce && (
            <button type="button" onClick={() => setFrom(`(${entries.at(-1)?.id}`)}>
              Older entries
            </button>
          )}
        </p>
      </div>
      <Outcome text={problem || outcome} />
    </>
  );
}

function Facts({
  about: { elements = null, bytes = 0 },
  mayWrite,
  groups,
  onAdd,
}: EditorProps & { readonly groups: readonly Group[]; readonly onAdd: () => void }): JSX.Element {
  const [worst] = groups.flatMap(({ name: group, consumers }) =>
    consumers.filter(isSilent).map((consumer) => ({ ...consumer, group })),
  );
  return (
    <div class="facts">
      <p>
        {worst !== undefined && (
          <strong class="trouble">
            <i class="mark down" />
            {worst.name} has been idle for {durationOf(worst.idleMs)} and has{' '}
            {several(worst.pending, 'entry', 'entries')} pending in the group {worst.group}.{' '}
          </strong>
        )}
        {elements === null
          ? 'A new stream.'
          : `Stream of ${several(elements, 'entry', 'entries')}, ${sizeOf(bytes)}.`}
        {!mayWrite && <strong> You have read-only access to this key.</strong>}
      </p>
      {mayWrite && (
        <button type="button" onClick={onAdd}>
          Add entry
        </button>
      )}
    </div>
  );
}

function isSilent({ pending, idleMs }: Group['consumers'][number]): boolean {
  return pending > 0 && idleMs > silentMs;
}

function Groups({
  groups,
  chosen,
  onChoose,
}: {
  readonly groups: readonly Group[];
  readonly chosen: string;
  readonly onChoose: (name: string) => void;
}): JSX.Element {
  return (
    <Table
      rows={groups}
      keyOf={({ name }) => name}
      chosen={chosen}
      columns={[
        {
          title: 'Group',
          isName: true,
          cell: ({ name }) => (
            <button type="button" class="plain" aria-pressed={name === chosen} onClick={() => onChoose(name)}>
              {name}
            </button>
          ),
        },
        { title: 'Undelivered', kind: 'n', cell: ({ lag }) => (lag === null ? '–' : countOf(lag)) },
        { title: 'Unacknowledged', kind: 'n', cell: ({ pending }) => countOf(pending) },
        {
          title: 'Consumers',
          kind: 'grow',
          cell: ({ consumers }) =>
            consumers.map((consumer, at) => (
              <span key={consumer.name} class={isSilent(consumer) ? 'trouble' : ''}>
                {at > 0 && ', '}
                {consumer.name}
                {isSilent(consumer) && ' idle'}
              </span>
            )),
        },
      ]}
    />
  );
}

function HeldEntries({
  name,
  group,
  held,
  change,
}: {
  readonly name: string;
  readonly group: Group;
  readonly held: readonly Held[];
  readonly change: Change | undefined;
}): JSX.Element {
  /** The most recently active consumer. The console offers to reassign pending entries to it. */
  const awake = group.consumers.toSorted((left, right) => left.idleMs - right.idleMs)[0]?.name ?? '';
  const [key, groupName] = [wordOf(name), wordOf(group.name)];
  return (
    <>
      <h3>Unacknowledged entries in {group.name}</h3>
      <Table
        rows={held}
        keyOf={({ id }) => id}
        columns={[
          { title: 'Entry', isName: true, cell: ({ id }) => <code>{shownId(id)}</code> },
          {
            title: 'Consumer',
            cell: ({ consumer, idleMs }) => (
              <span class={idleMs > silentMs ? 'trouble' : ''}>{consumer}</span>
            ),
          },
          { title: 'Idle time', kind: 'n', cell: ({ idleMs }) => durationOf(idleMs) },
          {
            title: 'Delivered',
            kind: 'n wide',
            cell: ({ deliveries }) => (deliveries === 1 ? 'once' : `${deliveries} times`),
          },
          {
            title: <span class="unseen">Actions</span>,
            kind: 'text',
            cell: ({ id, consumer }) =>
              change !== undefined && (
                <>
                  {awake !== consumer && (
                    <button
                      type="button"
                      class="plain"
                      onClick={() => change('XCLAIM', key, groupName, wordOf(awake), 0, id)}
                    >
                      Reassign to {awake}
                    </button>
                  )}
                  <button type="button" class="plain" onClick={() => change('XACK', key, groupName, id)}>
                    Acknowledge
                  </button>
                </>
              ),
          },
        ]}
      />
    </>
  );
}

/** Formats an entry id as a time of day if the id is based on a timestamp. */
function shownId(id: string): string {
  const [ms = '', number = '0'] = id.split('-');
  return Number(ms) > 1e12 ? `${timeOf(Number(ms))}.${ms.slice(-3)}-${number}` : id;
}

/** A table of stream entries. It has one column per field, since most entries in a stream have the same fields. */
function Entries({ entries }: { readonly entries: readonly Entry[] }): JSX.Element {
  const names = [...new Set(entries.flatMap(({ fields }) => fields.map(([name]) => name)))].slice(0, 8);
  return (
    <Table
      rows={entries}
      keyOf={({ id }) => id}
      columns={[
        { title: 'Entry', isName: true, cell: ({ id }) => <code title={id}>{shownId(id)}</code> },
        ...names.map((name) => ({
          title: name,
          kind: 'text',
          cell: ({ fields }: Entry) => fields.find(([field]) => field === name)?.[1] ?? '',
        })),
      ]}
    />
  );
}

function NewEntry({
  onAdd,
}: {
  readonly onAdd: (fields: readonly (readonly [string, string])[]) => void;
}): JSX.Element {
  const [text, setText] = useState('');
  const fields = text.split('\n').flatMap((line) => {
    const [, name, value = ''] = /^\s*([^=]+?)\s*=\s?(.*)$/.exec(line) ?? [];
    return name === undefined ? [] : [[name, value] as const];
  });
  return (
    <form
      class="entry"
      onSubmit={(event) => {
        event.preventDefault();
        if (fields.length > 0) onAdd(fields);
      }}
    >
      <label>
        One field per line
        <textarea
          rows={3}
          placeholder={'buyer=ada\nitem=apples'}
          spellcheck={false}
          value={text}
          onInput={({ currentTarget }) => setText(currentTarget.value)}
        />
      </label>
      <button class="main" disabled={fields.length === 0}>
        Add
      </button>
    </form>
  );
}
