/** Shows a collection as an editable, paginated table. Saving sends only the changed elements. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import {
  applyEdits,
  collections,
  commandText,
  Overtaken,
  pageLength,
  type CollectionKind,
  type Page,
} from './collections.ts';
import type { EditorProps } from './editor.ts';
import { duplicateName, type Edit, type Element } from './element-changes.ts';
import { useReading, type Reading } from './reading.ts';
import { Outcome, SaveBar, type Change } from './save-bar.tsx';
import { msOfDuration, several, sizeOf } from './text.ts';

const linesShownMax = 6;

interface ShownPage extends Page {
  /** The position of the page's first element; undefined for search results. */
  readonly start?: number;
}

interface Conflict {
  readonly id: string;
  readonly found: string | undefined;
}

export function TableValue(props: EditorProps & { readonly type: string }): JSX.Element | null {
  const kind = collections[props.type];
  return kind === undefined ? null : <Table {...props} kind={kind} />;
}

interface TableProps extends EditorProps {
  readonly kind: CollectionKind;
}

function Table(props: TableProps): JSX.Element {
  const { name, mayWrite, kind } = props;
  /** The start cursors of all pages visited so far. The last cursor belongs to the current page. */
  const [places, setPlaces] = useState<readonly string[]>(['0']);
  const [sought, setSought] = useState('');
  const from = places.at(-1) ?? '0';
  const { value: page, problem } = usePage(props, { from, sought });
  const editing = useEdits(props);
  const { edits, conflict } = editing;
  return (
    <>
      <Facts {...props} onFind={setSought} onAdd={editing.add} />
      <div class="body" tabIndex={0} role="region" aria-label={`${kind.title} ${name}`}>
        <table class={`cells${kind.hasPlaces ? ' places' : ''}`}>
          <Heads kind={kind} mayWrite={mayWrite} />
          <tbody onKeyDown={walkRows}>
            <Rows
              kind={kind}
              elements={page?.elements ?? []}
              start={page?.start}
              editing={editing}
              mayWrite={mayWrite}
            />
          </tbody>
        </table>
        {sought !== '' && page?.elements.length === 0 && <p class="facts">No {kind.element} matches.</p>}
        {sought === '' && (places.length > 1 || page?.next !== undefined) && (
          <p class="pages">
            <button
              type="button"
              disabled={places.length === 1}
              onClick={() => setPlaces(places.slice(0, -1))}
            >
              Previous {pageLength}
            </button>
            <button
              type="button"
              disabled={page?.next === undefined || page.next === from}
              onClick={() => setPlaces([...places, page?.next ?? '0'])}
            >
              Next {pageLength}
            </button>
          </p>
        )}
      </div>
      {mayWrite ? (
        <SaveBar
          changes={Array.from(edits.values(), (change) => changeOf(name, kind, change))}
          isReady={page !== undefined}
          problem={problemOf(kind, edits)}
          outcome={problem || editing.outcome}
          onSave={editing.save}
          onDiscard={editing.discard}
        >
          {conflict !== undefined && (
            <p class="trouble">
              <i class="mark down" />
              While you were editing, another client{' '}
              {conflict.found === undefined
                ? `removed ${conflict.id}`
                : `changed ${conflict.id} to ${conflict.found}`}
              .{' '}
              {conflict.found !== undefined && (
                <button type="button" onClick={editing.accept}>
                  Keep my edit
                </button>
              )}
            </p>
          )}
        </SaveBar>
      ) : (
        <Outcome text={problem} />
      )}
    </>
  );
}

/** Reads a page of elements, or the results of a search. Reads again when the key changes or a field expires. */
function usePage(
  { kind, name, version, about: { type, elements } }: TableProps,
  { from, sought }: { readonly from: string; readonly sought: string },
): Reading<ShownPage> {
  return useReading<ShownPage>(async () => {
    if (type === null) return { elements: [], next: undefined };
    if (sought !== '') return { elements: await kind.find(name, sought), next: undefined };
    return { ...(await kind.read(name, from)), start: Number(from) };
  }, [version, elements, from, sought]);
}

interface Editing {
  readonly edits: ReadonlyMap<string, Edit>;
  readonly conflict: Conflict | undefined;
  readonly outcome: string;
  readonly edit: (id: string, change: Edit) => void;
  readonly drop: (id: string) => void;
  readonly add: () => void;
  readonly save: () => Promise<void>;
  /** Resolves a conflict, so that the next save overwrites the other client's value. */
  readonly accept: () => void;
  readonly discard: () => void;
}

/** Tracks unsaved edits by element id, and saves or discards them. */
function useEdits({ name, kind, onSaved }: TableProps): Editing {
  const [edits, setEdits] = useState<ReadonlyMap<string, Edit>>(new Map());
  const [conflict, setConflict] = useState<Conflict>();
  const [outcome, setOutcome] = useState('');
  const put = (changed: ReadonlyMap<string, Edit>): void => {
    setEdits(changed);
    setConflict(undefined);
    setOutcome('');
  };
  const drop = (id: string): void => put(new Map([...edits].filter(([other]) => other !== id)));
  const edit = (id: string, change: Edit): void => {
    const isSame = change.before?.cells.every((cell, at) => cell === change.after?.[at]);
    if (isSame === true) drop(id);
    else put(new Map([...edits, [id, change]]));
  };
  const finish = (told: string): void => {
    put(new Map());
    setOutcome(told);
    onSaved();
  };
  const save = async (): Promise<void> => {
    try {
      await applyEdits(name, kind, [...edits.values()]);
      finish('Saved.');
    } catch (error) {
      if (!(error instanceof Overtaken)) throw error;
      setConflict({ id: [...edits.keys()][error.edit] ?? '', found: error.found });
    }
  };
  const accept = (): void => {
    const own = conflict && edits.get(conflict.id);
    if (own?.before === undefined || conflict?.found === undefined) return;
    const cells = kind.columns.length === 1 ? [conflict.found] : withFound(kind, own.before, conflict.found);
    edit(conflict.id, { before: { ...own.before, cells }, after: own.after });
  };
  const add = (): void => edit(`new ${Date.now()}`, { before: undefined, after: kind.columns.map(() => '') });
  return { edits, conflict, outcome, edit, drop, add, save, accept, discard: () => finish('') };
}

function Facts({
  about: { elements = null, bytes = 0 },
  mayWrite,
  kind,
  onFind,
  onAdd,
}: TableProps & {
  /** Called with the search text, or with an empty string when the search is cleared. */
  readonly onFind: (text: string) => void;
  readonly onAdd: () => void;
}): JSX.Element {
  const [text, setText] = useState('');
  const find = (event: Event): void => {
    event.preventDefault();
    onFind(text);
  };
  return (
    <div class="facts">
      <p>
        {elements === null
          ? `A new ${kind.title.toLowerCase()}.`
          : `${kind.title} of ${several(elements, kind.element)}, ${sizeOf(bytes)}.`}
        {!mayWrite && <strong> You have read-only access to this key.</strong>}
      </p>
      <form role="search" aria-label="This key" onSubmit={find}>
        <input
          class="field"
          type="search"
          aria-label={`Find ${kind.element}`}
          placeholder={`Find ${kind.element}`}
          value={text}
          onInput={({ currentTarget }) => {
            setText(currentTarget.value);
            if (currentTarget.value === '') onFind('');
          }}
        />
      </form>
      {mayWrite && (
        <button type="button" onClick={onAdd}>
          Add {kind.element}
        </button>
      )}
    </div>
  );
}

function Heads({
  kind,
  mayWrite,
}: {
  readonly kind: CollectionKind;
  readonly mayWrite: boolean;
}): JSX.Element {
  return (
    <thead>
      <tr>
        {kind.hasPlaces && (
          <th scope="col" class="place">
            #
          </th>
        )}
        {kind.columns.map((column) => (
          <th key={column} scope="col" class={classOf(column)}>
            {column}
          </th>
        ))}
        {mayWrite && (
          <th scope="col" class="last">
            <span class="unseen">Remove</span>
          </th>
        )}
      </tr>
    </thead>
  );
}

/**
 * Renders newly added elements, then the current page. `start` is the position of the page's first element, or undefined for search
 * results.
 */
function Rows({
  kind,
  elements,
  start,
  editing: { edits, edit, drop },
  mayWrite,
}: {
  readonly kind: CollectionKind;
  readonly elements: readonly Element[];
  readonly start: number | undefined;
  readonly editing: Editing;
  readonly mayWrite: boolean;
}): JSX.Element {
  const added = [...edits].filter(([, { before }]) => before === undefined);
  return (
    <>
      {added.map(([id, { after = [] }]) => (
        <ElementRow
          key={id}
          kind={kind}
          place="new"
          cells={after}
          state="added"
          onEdit={(cells) => edit(id, { before: undefined, after: cells })}
          onRemove={() => drop(id)}
        />
      ))}
      {elements.map((element, at) => {
        const { id } = element;
        const own = edits.get(id);
        const before = own?.before ?? element;
        const isRemoved = own !== undefined && own.after === undefined;
        return (
          <ElementRow
            key={id}
            kind={kind}
            place={placeOf(kind, element, start === undefined ? undefined : start + at)}
            cells={own?.after ?? element.cells}
            state={isRemoved ? 'removed' : own === undefined ? '' : 'changed'}
            onEdit={mayWrite ? (cells) => edit(id, { before, after: cells }) : undefined}
            onRemove={() => edit(id, { before, after: isRemoved ? element.cells : undefined })}
          />
        );
      })}
    </>
  );
}

/** Returns an element's cells with the value or score replaced by `found`, which another client wrote. */
function withFound(kind: CollectionKind, { cells }: Element, found: string): readonly string[] {
  return kind.columns[0] === 'Score' ? cells.with(0, found) : cells.with(1, found);
}

function classOf(column: string | undefined): string {
  return column === 'Score' || column === 'Expires' ? 'score' : '';
}

function placeOf(kind: CollectionKind, { id }: Element, at: number | undefined): string {
  if (!kind.hasPlaces) return '';
  // List positions count from 0, as in the Redis commands. Ranks in a sorted set count from 1.
  if (kind.title === 'List') return Number(id).toLocaleString('en');
  return at === undefined ? '' : (at + 1).toLocaleString('en');
}

function changeOf(name: string, kind: CollectionKind, { before, after }: Edit): Change {
  // Show no command for a removed list item, since Redis has no command that removes by index.
  const [call] =
    kind.title === 'List' && after === undefined ? [] : kind.planner.plan([{ before, after }]).calls;
  // Show only the changed cell, not the whole row.
  const at = after?.findIndex((cell, index) => cell !== before?.cells[index]) ?? 0;
  return {
    what:
      kind.title === 'List' && before !== undefined
        ? `Item ${before.id}`
        : (before?.id ?? `New ${kind.element}`),
    from: before?.cells[Math.max(0, at)] ?? '',
    to:
      after === undefined
        ? ''
        : before === undefined
          ? after.join(' ').trimEnd() || '…'
          : after[at] || '(empty)',
    command: call === undefined ? '' : commandText(name, call),
  };
}

function problemOf(kind: CollectionKind, edits: ReadonlyMap<string, Edit>): string {
  const changed = [...edits.values()].flatMap(({ after }) => (after === undefined ? [] : [after]));
  if (
    kind.title === 'Sorted set' &&
    changed.some(([score = '']) => !/^[+-]?(?:inf|\d*\.?\d+(?:e[+-]?\d+)?)$/i.test(score))
  )
    return 'A score must be a number.';
  const isWrongExpiry = ({ before, after }: Edit): boolean =>
    after?.[2] !== undefined && after[2] !== before?.cells[2] && msOfDuration(after[2]) === undefined;
  if ([...edits.values()].some(isWrongExpiry))
    return 'An expiry must be a duration such as “10 min” or “4 d”, or “never”.';
  const duplicate = duplicateName(kind.planner, [...edits.values()]);
  return duplicate === undefined ? '' : `The ${kind.element} “${duplicate}” appears twice.`;
}

function ElementRow({
  kind,
  place,
  cells,
  state,
  onEdit,
  onRemove,
}: {
  readonly kind: CollectionKind;
  readonly place: string;
  readonly cells: readonly string[];
  readonly state: '' | 'added' | 'changed' | 'removed';
  readonly onEdit: ((cells: readonly string[]) => void) | undefined;
  readonly onRemove: () => void;
}): JSX.Element {
  const label = cells[1] ?? cells[0] ?? '';
  return (
    <tr class={state}>
      {kind.hasPlaces && (
        <th scope="row" class="place">
          {place}
        </th>
      )}
      {cells.map((cell, at) => (
        <td key={at} class={classOf(kind.columns[at])}>
          <Cell
            label={`${kind.columns[at]} ${kind.hasPlaces ? `at position ${place}` : `of ${cells[0] ?? ''}`}`}
            text={cell}
            placeholder={kind.columns[at] === 'Expires' ? 'never' : ''}
            onEdit={
              onEdit === undefined || state === 'removed' ? undefined : (text) => onEdit(cells.with(at, text))
            }
          />
        </td>
      ))}
      {onEdit !== undefined && (
        <td class="last">
          <button
            type="button"
            class="plain"
            aria-label={state === 'removed' ? `Keep ${label}` : `Remove ${label}`}
            onClick={onRemove}
          >
            {state === 'removed' ? '↺' : '×'}
          </button>
        </td>
      )}
    </tr>
  );
}

function Cell({
  label,
  text,
  placeholder,
  onEdit,
}: {
  readonly label: string;
  readonly text: string;
  /** Shown when the text is empty. */
  readonly placeholder: string;
  readonly onEdit: ((text: string) => void) | undefined;
}): JSX.Element {
  // Keep the textarea even after its last line break is deleted. Switching to an input would lose the focus.
  const [hadLines] = useState(text.includes('\n'));
  // Input fields strip carriage returns, so text that contains them is read-only.
  if (onEdit === undefined || text.includes('\r')) return <span class="cell">{text || placeholder}</span>;
  const field = {
    'aria-label': label,
    spellcheck: false,
    value: text,
    placeholder,
    onInput: ({ currentTarget }: { readonly currentTarget: { readonly value: string } }) =>
      onEdit(currentTarget.value),
  };
  if (!hadLines && !text.includes('\n')) return <input {...field} autocomplete="off" />;
  return <textarea {...field} rows={Math.min(text.split('\n').length, linesShownMax)} />;
}

/** Handles the up and down arrow keys by moving the focus to the same column of the adjacent row. */
function walkRows(event: KeyboardEvent): void {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  const { target } = event;
  if (step === undefined || !(target instanceof HTMLElement) || target.matches('textarea')) return;
  const row = target.closest('tr');
  const column = [...(row?.querySelectorAll('input, textarea, button') ?? [])].indexOf(target);
  const next = step === 1 ? row?.nextElementSibling : row?.previousElementSibling;
  const other = next?.querySelectorAll<HTMLElement>('input, textarea, button')[column];
  if (other === undefined) return;
  other.focus();
  event.preventDefault();
}
