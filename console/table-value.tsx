/** Shows a collection as an editable, paginated table. Saving sends only the changed elements. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useEscapedField } from './escaped-text.ts';
import {
  applyEdits,
  collections,
  formatCommand,
  ConflictError,
  pageLength,
  type CollectionKind,
  type Page,
} from './collections.ts';
import type { EditorProps } from './editor.ts';
import { findDuplicateName, type Edit, type Element } from './element-changes.ts';
import { usePolling, type PollResult } from './use-polling.ts';
import { Outcome, SaveBar, type Change } from './save-bar.tsx';
import { parseDurationMs, pluralize, formatSize } from './format.ts';

const visibleLinesMax = 6;

interface CurrentPage extends Page {
  /** The position of the page's first element; undefined for search results. */
  readonly start?: number;
}

interface Conflict {
  readonly id: string;
  readonly actual: string | undefined;
}

export function TableValue(props: EditorProps & { readonly type: string }): JSX.Element | null {
  const kind = collections[props.type];
  return kind === undefined ? null : <Table {...props} kind={kind} />;
}

interface TableProps extends EditorProps {
  readonly kind: CollectionKind;
}

function Table(props: TableProps): JSX.Element {
  const { name, canWrite, kind } = props;
  /** The start cursors of all pages visited so far. The last cursor belongs to the current page. */
  const [cursors, setCursors] = useState<readonly string[]>(['0']);
  const [searchText, setSearchText] = useState('');
  const from = cursors.at(-1) ?? '0';
  const { value: page, errorText } = usePage(props, { from, searchText });
  const editState = useEdits(props);
  const { edits, conflict } = editState;
  return (
    <>
      <Summary {...props} onFind={setSearchText} onAdd={editState.add} />
      <div class="body" tabIndex={0} role="region" aria-label={`${kind.title} ${name}`}>
        <table class={`cells${kind.hasPositions ? ' places' : ''}`}>
          <HeaderRow kind={kind} canWrite={canWrite} />
          <tbody onKeyDown={moveRowFocus}>
            <Rows
              kind={kind}
              elements={page?.elements ?? []}
              start={page?.start}
              editState={editState}
              canWrite={canWrite}
            />
          </tbody>
        </table>
        {searchText !== '' && page?.elements.length === 0 && <p class="facts">No {kind.element} matches.</p>}
        {searchText === '' && (cursors.length > 1 || page?.next !== undefined) && (
          <p class="pages">
            <button
              type="button"
              disabled={cursors.length === 1}
              onClick={() => setCursors(cursors.slice(0, -1))}
            >
              Previous {pageLength}
            </button>
            <button
              type="button"
              disabled={page?.next === undefined || page.next === from}
              onClick={() => setCursors([...cursors, page?.next ?? '0'])}
            >
              Next {pageLength}
            </button>
          </p>
        )}
      </div>
      {canWrite ? (
        <SaveBar
          changes={Array.from(edits.values(), (change) => describeEdit(name, kind, change))}
          isReady={page !== undefined}
          errorText={validateEdits(kind, edits)}
          outcome={errorText || editState.outcome}
          onSave={editState.save}
          onDiscard={editState.discard}
        >
          {conflict !== undefined && (
            <p class="trouble">
              <i class="mark down" />
              While you were editing, another client{' '}
              {conflict.actual === undefined
                ? `removed ${conflict.id}`
                : `changed ${conflict.id} to ${conflict.actual}`}
              .{' '}
              {conflict.actual !== undefined && (
                <button type="button" onClick={editState.accept}>
                  Keep my edit
                </button>
              )}
            </p>
          )}
        </SaveBar>
      ) : (
        <Outcome text={errorText} />
      )}
    </>
  );
}

/** Reads a page of elements, or the results of a search. Reads again when the key changes or a field expires. */
function usePage(
  { kind, name, version, metadata: { type, elements } }: TableProps,
  { from, searchText }: { readonly from: string; readonly searchText: string },
): PollResult<CurrentPage> {
  return usePolling<CurrentPage>(async () => {
    if (type === null) return { elements: [], next: undefined };
    if (searchText !== '') return { elements: await kind.find(name, searchText), next: undefined };
    return { ...(await kind.read(name, from)), start: Number(from) };
  }, [version, elements, from, searchText]);
}

interface EditState {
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
function useEdits({ name, kind, onSaved }: TableProps): EditState {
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
  const finish = (message: string): void => {
    put(new Map());
    setOutcome(message);
    onSaved();
  };
  const save = async (): Promise<void> => {
    try {
      await applyEdits(name, kind, [...edits.values()]);
      finish('Saved.');
    } catch (error) {
      if (!(error instanceof ConflictError)) throw error;
      setConflict({ id: [...edits.keys()][error.edit] ?? '', actual: error.actual });
    }
  };
  const accept = (): void => {
    const localEdit = conflict && edits.get(conflict.id);
    if (localEdit?.before === undefined || conflict?.actual === undefined) return;
    const cells =
      kind.columns.length === 1
        ? [conflict.actual]
        : withActualValue(kind, localEdit.before, conflict.actual);
    edit(conflict.id, { before: { ...localEdit.before, cells }, after: localEdit.after });
  };
  const add = (): void => edit(`new ${Date.now()}`, { before: undefined, after: kind.columns.map(() => '') });
  return { edits, conflict, outcome, edit, drop, add, save, accept, discard: () => finish('') };
}

function Summary({
  metadata: { elements = null, bytes = 0 },
  canWrite,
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
          : `${kind.title} of ${pluralize(elements, kind.element)}, ${formatSize(bytes)}.`}
        {!canWrite && <strong> You have read-only access to this key.</strong>}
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
      {canWrite && (
        <button type="button" onClick={onAdd}>
          Add {kind.element}
        </button>
      )}
    </div>
  );
}

function HeaderRow({
  kind,
  canWrite,
}: {
  readonly kind: CollectionKind;
  readonly canWrite: boolean;
}): JSX.Element {
  return (
    <thead>
      <tr>
        {kind.hasPositions && (
          <th scope="col" class="place">
            #
          </th>
        )}
        {kind.columns.map((column) => (
          <th key={column} scope="col" class={columnClass(column)}>
            {column}
          </th>
        ))}
        {canWrite && (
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
  editState: { edits, edit, drop },
  canWrite,
}: {
  readonly kind: CollectionKind;
  readonly elements: readonly Element[];
  readonly start: number | undefined;
  readonly editState: EditState;
  readonly canWrite: boolean;
}): JSX.Element {
  const added = [...edits].filter(([, { before }]) => before === undefined);
  return (
    <>
      {added.map(([id, { after = [] }]) => (
        <ElementRow
          key={id}
          kind={kind}
          position="new"
          cells={after}
          state="added"
          onEdit={(cells) => edit(id, { before: undefined, after: cells })}
          onRemove={() => drop(id)}
        />
      ))}
      {elements.map((element, at) => {
        const { id } = element;
        const localEdit = edits.get(id);
        const before = localEdit?.before ?? element;
        const isRemoved = localEdit !== undefined && localEdit.after === undefined;
        return (
          <ElementRow
            key={id}
            kind={kind}
            position={formatPosition(kind, element, start === undefined ? undefined : start + at)}
            cells={localEdit?.after ?? element.cells}
            state={isRemoved ? 'removed' : localEdit === undefined ? '' : 'changed'}
            onEdit={canWrite ? (cells) => edit(id, { before, after: cells }) : undefined}
            onRemove={() => edit(id, { before, after: isRemoved ? element.cells : undefined })}
          />
        );
      })}
    </>
  );
}

/** Returns an element's cells with the value or score replaced by `actual`, which another client wrote. */
function withActualValue(kind: CollectionKind, { cells }: Element, actual: string): readonly string[] {
  return kind.columns[0] === 'Score' ? cells.with(0, actual) : cells.with(1, actual);
}

function columnClass(column: string | undefined): string {
  return column === 'Score' || column === 'Expires' ? 'score' : '';
}

function formatPosition(kind: CollectionKind, { id }: Element, at: number | undefined): string {
  if (!kind.hasPositions) return '';
  // List positions count from 0, as in the Redis commands. Ranks in a sorted set count from 1.
  if (kind.title === 'List') return Number(id).toLocaleString('en');
  return at === undefined ? '' : (at + 1).toLocaleString('en');
}

function describeEdit(name: string, kind: CollectionKind, { before, after }: Edit): Change {
  // Show no command for a removed list item, since Redis has no command that removes by index.
  const [call] =
    kind.title === 'List' && after === undefined ? [] : kind.planner.plan([{ before, after }]).calls;
  // Show only the changed cell, not the whole row.
  const at = after?.findIndex((cell, index) => cell !== before?.cells[index]) ?? 0;
  return {
    label:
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
    command: call === undefined ? '' : formatCommand(name, call),
  };
}

function validateEdits(kind: CollectionKind, edits: ReadonlyMap<string, Edit>): string {
  const changed = [...edits.values()].flatMap(({ after }) => (after === undefined ? [] : [after]));
  if (
    kind.title === 'Sorted set' &&
    changed.some(([score = '']) => !/^[+-]?(?:inf|\d*\.?\d+(?:e[+-]?\d+)?)$/i.test(score))
  )
    return 'A score must be a number.';
  const isInvalidExpiry = ({ before, after }: Edit): boolean =>
    after?.[2] !== undefined && after[2] !== before?.cells[2] && parseDurationMs(after[2]) === undefined;
  if ([...edits.values()].some(isInvalidExpiry))
    return 'An expiry must be a duration such as “10 min” or “4 d”, or “never”.';
  const duplicate = findDuplicateName(kind.planner, [...edits.values()]);
  return duplicate === undefined ? '' : `The ${kind.element} “${duplicate}” appears twice.`;
}

function ElementRow({
  kind,
  position,
  cells,
  state,
  onEdit,
  onRemove,
}: {
  readonly kind: CollectionKind;
  readonly position: string;
  readonly cells: readonly string[];
  readonly state: '' | 'added' | 'changed' | 'removed';
  readonly onEdit: ((cells: readonly string[]) => void) | undefined;
  readonly onRemove: () => void;
}): JSX.Element {
  const label = cells[1] ?? cells[0] ?? '';
  return (
    <tr class={state}>
      {kind.hasPositions && (
        <th scope="row" class="place">
          {position}
        </th>
      )}
      {cells.map((cell, at) => (
        <td key={at} class={columnClass(kind.columns[at])}>
          <Cell
            label={`${kind.columns[at]} ${kind.hasPositions ? `at position ${position}` : `of ${cells[0] ?? ''}`}`}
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
  const [wasMultiline] = useState(text.includes('\n'));
  const escaped = useEscapedField(text);
  // Input fields strip carriage returns, so text that contains them is read-only.
  if (onEdit === undefined || text.includes('\r')) return <span class="cell">{text || placeholder}</span>;
  const field = {
    'aria-label': label,
    spellcheck: false,
    ...escaped,
    placeholder,
    onInput: ({ currentTarget }: { readonly currentTarget: { readonly value: string } }) =>
      onEdit(currentTarget.value),
  };
  if (!wasMultiline && !text.includes('\n')) return <input {...field} autocomplete="off" />;
  return <textarea {...field} rows={Math.min(text.split('\n').length, visibleLinesMax)} />;
}

/** Handles the up and down arrow keys by moving the focus to the same column of the adjacent row. */
function moveRowFocus(event: KeyboardEvent): void {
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
