/** Shows a collection as an editable, paginated table. Saving sends only the changed elements. */

import type { JSX } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { formatSize } from '../src/core/text/format-size.ts';
import { inflect } from '../src/core/text/pluralize.ts';
import { isRepeatedClick } from './action-button.tsx';
import { useEscapedField } from './escaped-text.ts';
import {
  applyEdits,
  collections,
  formatCommand,
  pageLength,
  rebaseEdit,
  validateEdits,
  type CollectionKind,
  type Page,
} from './collections.ts';
import { escapeName } from './escapes.ts';
import type { EditorProps } from './editor.ts';
import { expiryColumn, type Edit, type Element } from './element-changes.ts';
import { isBinary } from './key-names.ts';
import { usePolling, type PollResult } from './use-polling.ts';
import { ConflictError, nameWriter, type ExpiryEdit } from './save.ts';
import { Outcome, SaveBar, savedText, type Change } from './save-bar.tsx';

const visibleLinesMax = 6;

interface CurrentPage extends Page {
  /** The position of the page's first element; undefined for search results. */
  readonly start?: number;
}

interface Conflict {
  /** The key of the edit. */
  readonly id: string;
  /** What has happened, such as `Another client removed a`. */
  readonly text: string;
  /** The edit that overrides the other client; undefined if there is no safe one. */
  readonly override: Edit | undefined;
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
  const { value: page, errorText, refresh } = usePage(props, { from, searchText });
  const editState = useEdits(props, refresh);
  const { changes, conflict } = editState;
  return (
    <>
      <Summary
        {...props}
        onFind={(text) => {
          setSearchText(text);
          setCursors(['0']);
        }}
        onAdd={editState.add}
      />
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
        {searchText !== '' && page !== undefined && <p class="facts">{describeSearch(kind, page, from)}</p>}
        {(cursors.length > 1 || page?.next !== undefined) && (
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
          changes={changes.map((change) => describeEdit(name, kind, change))}
          isReady={page !== undefined}
          errorText={validateEdits(kind, changes)}
          outcome={editState.isSaving ? 'Saving…' : errorText || editState.outcome}
          onSave={editState.save}
          onDiscard={editState.discard}
        >
          {conflict !== undefined && <ConflictChoice conflict={conflict} editState={editState} />}
        </SaveBar>
      ) : (
        <Outcome text={errorText} />
      )}
    </>
  );
}

function describeSearch(kind: CollectionKind, { elements, next }: Page, from: string): string {
  if (next !== undefined) return 'The search has paused. The next page continues it.';
  return elements.length > 0 ? '' : `No ${from === '0' ? '' : 'further '}${kind.element} matches.`;
}

function ConflictChoice({
  conflict: { id, text, override },
  editState: { edit, drop },
}: {
  readonly conflict: Conflict;
  readonly editState: EditState;
}): JSX.Element {
  return (
    <p class="trouble">
      <i class="mark down" />
      Nothing was saved. {text} while you were editing.{' '}
      {override !== undefined && (
        <button type="button" onClick={() => edit(id, override)}>
          Keep my edit
        </button>
      )}{' '}
      <button type="button" onClick={() => drop(id)}>
        Drop my edit
      </button>
    </p>
  );
}

/** Reads a page of elements, or the results of a search. Reads again when the key changes or a field expires. */
function usePage(
  { kind, name, version, metadata: { elements } }: TableProps,
  { from, searchText }: { readonly from: string; readonly searchText: string },
): PollResult<CurrentPage> {
  return usePolling<CurrentPage>(async () => {
    if (searchText !== '') return await kind.find(name, from, searchText);
    return { ...(await kind.read(name, from)), start: Number(from) };
  }, [version, elements, from, searchText]);
}

interface EditState {
  readonly edits: ReadonlyMap<string, Edit>;
  /** The edits that a save writes: all but the new rows that are still blank. */
  readonly changes: readonly Edit[];
  /** Nothing can be edited during a save, because the rows are about to be replaced by what is stored. */
  readonly isSaving: boolean;
  readonly conflict: Conflict | undefined;
  readonly outcome: string;
  readonly edit: (id: string, change: Edit) => void;
  readonly drop: (id: string) => void;
  readonly add: () => void;
  readonly save: (expiry: ExpiryEdit | undefined) => Promise<boolean>;
  readonly discard: () => void;
}

/** Tracks unsaved edits by `toEditKey`, and saves or discards them. */
function useEdits(
  { name, kind, metadata, onSaved }: TableProps,
  refreshPage: () => Promise<void>,
): EditState {
  const [edits, setEdits] = useState<ReadonlyMap<string, Edit>>(new Map());
  const [conflict, setConflict] = useState<Conflict>();
  const [outcome, setOutcome] = useState('');
  const [isSaving, setSaving] = useState(false);
  const filled = [...edits].filter(([, change]) => !isBlank(change));
  const changes = filled.map(([, change]) => change);
  const put = (changed: ReadonlyMap<string, Edit>): void => {
    if (isSaving) return;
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
  const save: EditState['save'] = async (expiry) => {
    setSaving(true);
    try {
      await applyEdits(name, kind, changes, { expiry, isNew: metadata.type === null });
      await Promise.all([refreshPage(), onSaved()]);
    } catch (error) {
      const failed = error instanceof ConflictError && filled[error.check?.edit ?? -1];
      if (!failed) throw error;
      const { text, override } = describeConflict(kind, failed[1], error);
      setConflict({ id: failed[0], text: `${nameWriter(name)} ${text}`, override });
      void onSaved();
      return false;
    } finally {
      setSaving(false);
    }
    put(new Map());
    setOutcome(savedText);
    return true;
  };
  const add = (): void =>
    edit(`new ${Math.random()}`, { before: undefined, after: kind.columns.map(() => '') });
  return {
    edits,
    changes,
    isSaving,
    conflict,
    outcome,
    edit,
    drop,
    add,
    save,
    discard: () => put(new Map()),
  };
}

function isBlank({ before, after }: Edit): boolean {
  return before === undefined && after?.join('') === '';
}

function describeConflict(
  kind: CollectionKind,
  { before, after }: Edit,
  { check, actual }: ConflictError,
): Omit<Conflict, 'id'> {
  // An index may now belong to another item, so the user must edit the item again where it is now.
  if (kind.title === 'List')
    return { text: `changed or shifted the list at item ${before?.id}`, override: undefined };
  const { column } = check ?? {};
  if (before === undefined || column === undefined || actual === undefined)
    return { text: `removed ${before?.id}`, override: after && { before: undefined, after } };
  return {
    text:
      column === expiryColumn ? `changed the expiry of ${before.id}` : `changed ${before.id} to ${actual}`,
    override: rebaseEdit(before, after, column, actual),
  };
}

/** Identifies the row that an edit belongs to. An edit of a list item must not follow its index to another item. */
function toEditKey(kind: CollectionKind, { id, cells }: Element): string {
  return kind.title === 'List' ? `item ${id} ${cells[0]}` : `name ${id}`;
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
          : `${kind.title} of ${elements.toLocaleString('en')} ${inflect(elements, kind.element)}, ${formatSize(bytes)}.`}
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
 * Renders the edits that have no element on this page, and then the page. `start` is the position of the page's first element, or undefined
 * for search results.
 */
function Rows({
  kind,
  elements,
  start,
  editState: { edits, isSaving, edit, drop },
  canWrite,
}: {
  readonly kind: CollectionKind;
  readonly elements: readonly Element[];
  readonly start: number | undefined;
  readonly editState: EditState;
  readonly canWrite: boolean;
}): JSX.Element {
  const stored = new Map(elements.map((element, at) => [toEditKey(kind, element), { element, at }]));
  const ids = [...[...edits.keys()].filter((id) => !stored.has(id)), ...stored.keys()];
  return (
    <>
      {ids.map((id) => {
        const { element, at } = stored.get(id) ?? {};
        const localEdit = edits.get(id);
        const before = localEdit === undefined ? element : localEdit.before;
        const isRemoved = localEdit !== undefined && localEdit.after === undefined;
        const editedState = isRemoved ? 'removed' : before === undefined ? 'added' : 'changed';
        const rank = start === undefined || at === undefined ? undefined : start + at;
        return (
          <ElementRow
            key={id}
            kind={kind}
            position={before === undefined ? 'new' : formatPosition(kind, before, rank)}
            cells={localEdit?.after ?? before?.cells ?? []}
            state={localEdit === undefined ? '' : editedState}
            isLocked={isSaving}
            onEdit={canWrite ? (cells) => edit(id, { before, after: cells }) : undefined}
            onRemove={() =>
              isRemoved || before === undefined ? drop(id) : edit(id, { before, after: undefined })
            }
          />
        );
      })}
    </>
  );
}

function columnClass(column: string | undefined): string {
  return { Score: 'score', Expires: 'score expires' }[column ?? ''] ?? '';
}

function formatPosition(kind: CollectionKind, { id }: Element, at: number | undefined): string {
  if (!kind.hasPositions) return '';
  // List positions count from 0, as in the Redis commands. Ranks in a sorted set count from 1.
  if (kind.title === 'List') return Number(id).toLocaleString('en');
  return at === undefined ? '' : (at + 1).toLocaleString('en');
}

function describeEdit(name: string, kind: CollectionKind, { before, after }: Edit): Change {
  // Show no command for a removed list item, since Redis has no command that removes by index.
  const hasCommand =
    after === undefined ? kind.title !== 'List' : validateEdits(kind, [{ before, after }]) === '';
  const [call] = hasCommand ? kind.planner.plan([{ before, after }]).calls : [];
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

function ElementRow({
  kind,
  position,
  cells,
  state,
  isLocked,
  onEdit,
  onRemove,
}: {
  readonly kind: CollectionKind;
  readonly position: string;
  readonly cells: readonly string[];
  readonly state: '' | 'added' | 'changed' | 'removed';
  readonly isLocked: boolean;
  readonly onEdit: ((cells: readonly string[]) => void) | undefined;
  readonly onRemove: () => void;
}): JSX.Element {
  const label = escapeName(cells[1] ?? cells[0] ?? '');
  const row = useRef<HTMLTableRowElement>(null);
  useLayoutEffect(() => {
    // This also scrolls a new row into view.
    if (state === 'added') row.current?.querySelector('input')?.focus();
  }, []);
  return (
    <tr class={state} ref={row}>
      {kind.hasPositions && (
        <th scope="row" class="place">
          {position}
        </th>
      )}
      {cells.map((cell, at) => (
        <td key={at} class={columnClass(kind.columns[at])}>
          <Cell
            label={`${kind.columns[at]} ${kind.hasPositions ? `at position ${position}` : `of ${escapeName(cells[0] ?? '')}`}`}
            text={cell}
            isLocked={isLocked}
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
            onClick={(event) => isRepeatedClick(event) || onRemove()}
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
  isLocked,
  onEdit,
}: {
  readonly label: string;
  readonly text: string;
  /** Shown when the text is empty. */
  readonly placeholder: string;
  readonly isLocked: boolean;
  readonly onEdit: ((text: string) => void) | undefined;
}): JSX.Element {
  // Keep the textarea even after its last line break is deleted. Switching to an input would lose the focus.
  const [wasMultiline] = useState(text.includes('\n'));
  const escaped = useEscapedField(text);
  // An input field cannot hold binary data, and strips carriage returns.
  if (onEdit === undefined || isBinary(text) || text.includes('\r')) {
    const reason = isBinary(text) ? 'binary' : 'because an edit would drop its carriage returns';
    const note = onEdit && <em class="faint"> (read-only, {reason})</em>;
    return (
      <span class="cell">
        {text || placeholder}
        {note}
      </span>
    );
  }
  const field = {
    'aria-label': label,
    spellcheck: false,
    ...escaped,
    readOnly: isLocked || escaped.readOnly,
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
