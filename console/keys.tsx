/** The left pane: a key tree split at `/` and `:`, a search by pattern and type, and the type and TTL of each visible key. */

import type { JSX } from 'preact';
import { useEffect, useMemo, useReducer, useRef, useState } from 'preact/hooks';
import { formatDuration } from '../src/core/text/format-duration.ts';
import { isIdle } from './user-activity.ts';
import type { KeyInfoPage } from '../src/api/console-schemas.ts';
import { formatName } from './escapes.ts';
import { KeyLabel } from './key-label.tsx';
import { KeyTree, type Row } from './key-tree.ts';
import { toKeyFields, toName } from './key-names.ts';
import { NewKey } from './new-key.tsx';
import { post } from './api-client.ts';
import type { QueueCounts } from './queues.ts';
import { formatCount, formatTime } from './format.ts';

export interface KeyMetadata {
  readonly type: string | null;
  readonly values?: number;
  readonly failedJobs?: number;
  readonly expires_at?: number | null;
}

export const types: readonly (readonly [type: string, name: string])[] = [
  ['text', 'Text'],
  ['json', 'JSON'],
  ['hash', 'Hash'],
  ['list', 'List'],
  ['set', 'Set'],
  ['zset', 'Sorted set'],
  ['stream', 'Stream'],
];

/** The number of extra rows rendered above and below the visible rows. */
const overscanRows = 10;
const refreshMs = 4_000;
const debounceMs = 250;

interface KeysProps {
  readonly tree: KeyTree;
  readonly queues: readonly QueueCounts[];
  readonly selected: string;
  readonly canCreate: boolean;
  readonly onSelect: (name: string) => void;
}

/** Creates the key tree, and re-renders the calling component whenever the tree changes. */
export function useKeyTree(): KeyTree {
  const [, redraw] = useReducer((count: number) => count + 1, 0);
  const tree = useMemo(() => new KeyTree(() => redraw(undefined)), []);
  useEffect(() => {
    const timer = setInterval(() => isIdle() || tree.refresh(), refreshMs);
    return () => clearInterval(timer);
  }, []);
  return tree;
}

export function Keys(props: KeysProps): JSX.Element {
  const { tree, queues, canCreate, onSelect } = props;
  const [text, setText] = useState('');
  const [type, setType] = useState('');
  useEffect(() => {
    const timer = setTimeout(() => tree.search(text, type), debounceMs);
    return () => clearTimeout(timer);
  }, [text, type]);
  const open = (event: Event): void => {
    event.preventDefault();
    if (text !== '') onSelect(text);
  };
  return (
    <section class="keys" aria-label="Keys">
      <div class="find">
        <form role="search" aria-label="All keys" onSubmit={open}>
          <input
            id="key"
            class="field"
            type="search"
            aria-label="Find keys; use * as a wildcard"
            placeholder="*cart*"
            autocomplete="off"
            autocapitalize="off"
            spellcheck={false}
            value={text}
            onInput={({ currentTarget }) => setText(currentTarget.value)}
          />
          <button id="read" title="Opens the key with exactly this name, or creates it">
            Open
          </button>
        </form>
        <select
          class="field"
          aria-label="Type"
          value={type}
          onChange={({ currentTarget }) => setType(currentTarget.value)}
        >
          <option value="">Any type</option>
          {types.map(([value, name]) => (
            <option key={value} value={value}>
              {name}
            </option>
          ))}
        </select>
        {canCreate && <NewKey suggestion={text.includes('*') ? '' : text} onOpen={onSelect} />}
      </div>
      <Tree {...props} rows={tree.rows.map((row) => toQueueRow(row, queues) ?? row)} />
      <p class="small faint">
        <span role="status">
          {isIdle() && `As of ${formatTime(tree.listedAtMs)}: `}
          {tree.status}
        </span>
        <kbd>Ctrl K to find</kbd>
      </p>
    </section>
  );
}

/**
 * Replaces the branch of a BullMQ queue with a single row that opens the queue's jobs. A search still finds the queue's individual keys.
 */
function toQueueRow(row: Row, queues: readonly QueueCounts[]): Row | undefined {
  const queue = row.kind === 'branch' && !row.isOpen && queues.find(({ name }) => `${name}:` === row.name);
  if (!queue) return undefined;
  return { kind: 'key', name: queue.name, level: row.level, label: row.label.slice(0, -1) };
}

interface TreeProps extends KeysProps {
  readonly rows: readonly Row[];
}

/**
 * The tree view. It renders only the visible rows, so the focus stays on the tree element and `aria-activedescendant` identifies the
 * current row.
 */
function Tree({ rows, queues, selected, onSelect, tree }: TreeProps): JSX.Element {
  const list = useRef<HTMLDivElement>(null);
  const [top, setTop] = useState(0);
  const [height, setHeight] = useState(0);
  const [cursor, setCursor] = useState(0);
  useEffect(() => {
    const observer = new ResizeObserver(() => setHeight(list.current?.clientHeight ?? 0));
    if (list.current !== null) observer.observe(list.current);
    return () => observer.disconnect();
  }, []);
  const rowPx = matchMedia('(max-width: 45rem)').matches ? 40 : 26;
  const first = Math.max(0, Math.floor(top / rowPx) - overscanRows);
  const visibleRows = rows.slice(first, first + Math.ceil(height / rowPx) + 2 * overscanRows);
  const metadata = useKeyMetadata(
    visibleRows.flatMap((row) => (row.kind === 'key' ? row.name : [])),
    selected,
  );
  const queueMetadata = new Map(
    queues.map(({ name, failed }) => [name, { type: 'queue', failedJobs: failed }]),
  );
  const activeIndex = Math.max(0, Math.min(cursor, rows.length - 1));
  const isActiveRendered = activeIndex >= first && activeIndex < first + visibleRows.length;

  const activate = (row: Row | undefined, index: number): void => {
    setCursor(index);
    if (row?.kind === 'key') onSelect(row.name);
    else if (row?.kind === 'more') tree.loadMore(row.name);
    else if (row?.isOpen === true) tree.close(row.name);
    else if (row !== undefined) tree.open(row.name);
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    const row = rows[activeIndex];
    const targets: Readonly<Record<string, number>> = {
      ArrowDown: activeIndex + 1,
      ArrowUp: activeIndex - 1,
      Home: 0,
      End: rows.length - 1,
    };
    const target = targets[event.key];
    if (target !== undefined) {
      const next = Math.max(0, Math.min(rows.length - 1, target));
      setCursor(next);
      const box = list.current;
      if (box !== null) {
        if (next * rowPx < box.scrollTop) box.scrollTop = next * rowPx;
        else if ((next + 1) * rowPx > box.scrollTop + box.clientHeight)
          box.scrollTop = (next + 1) * rowPx - box.clientHeight;
      }
    } else if (event.key === 'Enter' || event.key === ' ') activate(row, activeIndex);
    else if (event.key === 'ArrowRight' && row?.kind === 'branch' && !row.isOpen) tree.open(row.name);
    else if (event.key === 'ArrowLeft' && row?.kind === 'branch' && row.isOpen) tree.close(row.name);
    else return;
    event.preventDefault();
  };
  return (
    <div
      class="tree"
      role="tree"
      aria-label="Keys"
      tabIndex={0}
      ref={list}
      aria-activedescendant={isActiveRendered ? `row-${activeIndex}` : undefined}
      onScroll={({ currentTarget }) => setTop(currentTarget.scrollTop)}
      onKeyDown={onKeyDown}
    >
      <div
        role="presentation"
        style={{ height: `${rows.length * rowPx}px`, paddingTop: `${first * rowPx}px` }}
      >
        {visibleRows.map((row, index) => (
          <TreeRow
            key={`${row.kind} ${row.name}`}
            id={`row-${first + index}`}
            row={row}
            isActive={first + index === activeIndex}
            isSelected={row.kind === 'key' && row.name === selected}
            metadata={queueMetadata.get(row.name) ?? metadata.get(row.name)}
            onActivate={() => activate(row, first + index)}
          />
        ))}
      </div>
    </div>
  );
}

function TreeRow({
  id,
  row,
  isActive,
  isSelected,
  metadata,
  onActivate,
}: {
  readonly id: string;
  readonly row: Row;
  readonly isActive: boolean;
  readonly isSelected: boolean;
  readonly metadata: KeyMetadata | undefined;
  readonly onActivate: () => void;
}): JSX.Element {
  return (
    // Keyboard events are handled by the parent `Tree`.
    <div
      id={id}
      role="treeitem"
      class={`row ${row.kind}${isActive ? ' reached' : ''}`}
      aria-level={row.level}
      aria-selected={isSelected}
      aria-expanded={row.kind === 'branch' ? row.isOpen : undefined}
      style={{ paddingLeft: `${0.75 + (row.level - 1) * 0.875}rem` }}
      onClick={onActivate}
    >
      <span class="name" title={formatName(row.name)}>
        <KeyLabel name={row.label} />
      </span>
      {row.kind === 'branch' && row.keyCount > 0 && (
        <span class="left">
          {row.isEstimate && '~'}
          {formatCount(row.keyCount)}
        </span>
      )}
      {metadata !== undefined && <KeyBadge metadata={metadata} />}
      {typeof metadata?.type === 'string' && <span class="chip">{metadata.type}</span>}
    </div>
  );
}

function KeyBadge({
  metadata: { expires_at: expiresAt = null, values = 1, failedJobs = 0 },
}: {
  readonly metadata: KeyMetadata;
}): JSX.Element | null {
  if (failedJobs > 0) return <span class="left trouble">{formatCount(failedJobs)} failed</span>;
  if (values > 1) return <span class="left trouble">{values} values</span>;
  if (expiresAt === null) return null;
  return <span class="left">{formatDuration(expiresAt - Date.now(), { isRough: true })} left</span>;
}

/**
 * Fetches the type, TTL and sibling count of the visible keys in one batched request. Stale entries are fetched again, and
 * the selected key's sooner, since the user may change it.
 */
function useKeyMetadata(names: readonly string[], selected: string): ReadonlyMap<string, KeyMetadata> {
  const [metadata, setMetadata] = useState<ReadonlyMap<string, KeyMetadata & { readonly atMs: number }>>(
    new Map(),
  );
  const staleNames = names
    .filter(
      (name) => (metadata.get(name)?.atMs ?? 0) < Date.now() - (name === selected ? 0.5 : 5) * refreshMs,
    )
    .slice(0, 100);
  const list = staleNames.join('\n');
  useEffect(() => {
    if (staleNames.length === 0) return undefined;
    const timer = setTimeout(() => {
      post<KeyInfoPage>('keys/about', { keys: staleNames.map(toKeyFields) }).then(
        ({ keys }) =>
          setMetadata((previous) => {
            const entries = keys.map((key) => [toName(key), { ...key, atMs: Date.now() }] as const);
            return new Map<string, KeyMetadata & { readonly atMs: number }>([
              ...(previous.size > 5_000 ? [] : previous),
              ...entries,
            ]);
          }),
        // Ignore the error. The request is repeated when the set of wanted keys changes.
        () => undefined,
      );
    }, 50);
    return () => clearTimeout(timer);
  }, [list]);
  return metadata;
}
