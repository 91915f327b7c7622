/** The left pane: a key tree split at `/` and `:`, a search by pattern and type, and the type and TTL of each visible key. */

import type { JSX } from 'preact';
import { useEffect, useMemo, useReducer, useRef, useState } from 'preact/hooks';
import type { AboutPage } from '../src/frontends/http/console/console-schemas.ts';
import { KeyTree, type Row } from './key-tree.ts';
import { fieldsOfKey, nameOf } from './key-names.ts';
import { post } from './node.ts';
import type { QueueCounts } from './queues.ts';
import { countOf, durationOf } from './text.ts';

export interface AboutKey {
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
const spareRows = 10;
const refreshMs = 4_000;
const typingMs = 250;

interface KeysProps {
  readonly tree: KeyTree;
  readonly queues: readonly QueueCounts[];
  readonly chosen: string;
  readonly onChoose: (name: string) => void;
}

/** Creates the key tree, and re-renders the calling component whenever the tree changes. */
export function useKeyTree(): KeyTree {
  const [, redraw] = useReducer((count: number) => count + 1, 0);
  const tree = useMemo(() => new KeyTree(() => redraw(undefined)), []);
  useEffect(() => {
    const timer = setInterval(() => document.hidden || tree.refresh(), refreshMs);
    return () => clearInterval(timer);
  }, []);
  return tree;
}

export function Keys(props: KeysProps): JSX.Element {
  const { tree, queues, onChoose } = props;
  const [text, setText] = useState('');
  const [type, setType] = useState('');
  useEffect(() => {
    const timer = setTimeout(() => tree.search(text, type), typingMs);
    return () => clearTimeout(timer);
  }, [text, type]);
  const open = (event: Event): void => {
    event.preventDefault();
    if (text !== '') onChoose(text);
  };
  return (
    <section class="keys" aria-label="Keys">
      <form class="find" role="search" aria-label="All keys" onSubmit={open}>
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
        <button id="read" title="Opens the key with exactly this name, or creates it">
          Open
        </button>
      </form>
      <Tree {...props} rows={tree.rows.map((row) => queueRowOf(row, queues) ?? row)} />
      <p class="small faint">
        <span role="status">{tree.status}</span>
        <kbd>Ctrl K to find</kbd>
      </p>
    </section>
  );
}

/**
 * Replaces the branch of a BullMQ queue with a single row that opens the queue's jobs. A search still finds the queue's individual keys.
 */
function queueRowOf(row: Row, queues: readonly QueueCounts[]): Row | undefined {
  const queue = row.kind === 'branch' && !row.isOpen && queues.find(({ name }) => `${name}:` === row.name);
  if (!queue) return undefined;
  return { kind: 'key', name: queue.name, level: row.level, label: lastPartOf(row.name).slice(0, -1) };
}

interface TreeProps extends KeysProps {
  readonly rows: readonly Row[];
}

/**
 * The tree view. It renders only the visible rows, so the focus stays on the tree element and `aria-activedescendant` identifies the
 * current row.
 */
function Tree({ rows, queues, chosen, onChoose, tree }: TreeProps): JSX.Element {
  const list = useRef<HTMLDivElement>(null);
  const [top, setTop] = useState(0);
  const [height, setHeight] = useState(0);
  const [at, setAt] = useState(0);
  useEffect(() => {
    const observer = new ResizeObserver(() => setHeight(list.current?.clientHeight ?? 0));
    if (list.current !== null) observer.observe(list.current);
    return () => observer.disconnect();
  }, []);
  const rowPx = matchMedia('(max-width: 45rem)').matches ? 40 : 26;
  const first = Math.max(0, Math.floor(top / rowPx) - spareRows);
  const shown = rows.slice(first, first + Math.ceil(height / rowPx) + 2 * spareRows);
  const about = useAbout(shown.flatMap((row) => (row.kind === 'key' ? row.name : [])));
  const aboutQueues = new Map(
    queues.map(({ name, failed }) => [name, { type: 'queue', failedJobs: failed }]),
  );
  const reached = Math.max(0, Math.min(at, rows.length - 1));
  const isReachedDrawn = reached >= first && reached < first + shown.length;

  const use = (row: Row | undefined, index: number): void => {
    setAt(index);
    if (row?.kind === 'key') onChoose(row.name);
    else if (row?.kind === 'more') tree.more(row.name);
    else if (row?.isOpen === true) tree.close(row.name);
    else if (row !== undefined) tree.open(row.name);
  };
  const walk = (event: KeyboardEvent): void => {
    const row = rows[reached];
    const targets: Readonly<Record<string, number>> = {
      ArrowDown: reached + 1,
      ArrowUp: reached - 1,
      Home: 0,
      End: rows.length - 1,
    };
    const target = targets[event.key];
    if (target !== undefined) {
      const next = Math.max(0, Math.min(rows.length - 1, target));
      setAt(next);
      const box = list.current;
      if (box !== null) {
        if (next * rowPx < box.scrollTop) box.scrollTop = next * rowPx;
        else if ((next + 1) * rowPx > box.scrollTop + box.clientHeight)
          box.scrollTop = (next + 1) * rowPx - box.clientHeight;
      }
    } else if (event.key === 'Enter' || event.key === ' ') use(row, reached);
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
      aria-activedescendant={isReachedDrawn ? `row-${reached}` : undefined}
      onScroll={({ currentTarget }) => setTop(currentTarget.scrollTop)}
      onKeyDown={walk}
    >
      <div
        role="presentation"
        style={{ height: `${rows.length * rowPx}px`, paddingTop: `${first * rowPx}px` }}
      >
        {shown.map((row, index) => (
          <TreeRow
            key={`${row.kind} ${row.name}`}
            id={`row-${first + index}`}
            row={row}
            isReached={first + index === reached}
            isChosen={row.kind === 'key' && row.name === chosen}
            about={aboutQueues.get(row.name) ?? about.get(row.name)}
            onUse={() => use(row, first + index)}
          />
        ))}
      </div>
    </div>
  );
}

function TreeRow({
  id,
  row,
  isReached,
  isChosen,
  about,
  onUse,
}: {
  readonly id: string;
  readonly row: Row;
  readonly isReached: boolean;
  readonly isChosen: boolean;
  readonly about: AboutKey | undefined;
  readonly onUse: () => void;
}): JSX.Element {
  const label = row.kind === 'branch' ? lastPartOf(row.name) : row.label;
  return (
    // Keyboard events are handled by the parent `Tree`.
    <div
      id={id}
      role="treeitem"
      class={`row ${row.kind}${isReached ? ' reached' : ''}`}
      aria-level={row.level}
      aria-selected={isChosen}
      aria-expanded={row.kind === 'branch' ? row.isOpen : undefined}
      style={{ paddingLeft: `${0.75 + (row.level - 1) * 0.875}rem` }}
      onClick={onUse}
    >
      <span class="name" title={row.name}>
        {label}
      </span>
      {row.kind === 'branch' && row.about > 0 && (
        <span class="left">
          {row.isEstimate && '~'}
          {countOf(row.about)}
        </span>
      )}
      {about !== undefined && <Left about={about} />}
      {typeof about?.type === 'string' && <span class="chip">{about.type}</span>}
    </div>
  );
}

function Left({
  about: { expires_at: expiresAt = null, values = 1, failedJobs = 0 },
}: {
  readonly about: AboutKey;
}): JSX.Element | null {
  if (failedJobs > 0) return <span class="left trouble">{countOf(failedJobs)} failed</span>;
  if (values > 1) return <span class="left trouble">{values} values</span>;
  if (expiresAt === null) return null;
  return <span class="left">{durationOf(expiresAt - Date.now()).replace(/ \d+ \w+$/, '')} left</span>;
}

/** Returns the last segment of a branch name, such as `1/` for `cart/1/`. */
function lastPartOf(name: string): string {
  return /[^/:]*[/:]$/.exec(name)?.[0] ?? name;
}

/** Fetches the type, TTL and sibling count of the visible keys in one batched request. Stale entries are fetched again. */
function useAbout(names: readonly string[]): ReadonlyMap<string, AboutKey> {
  const [about, setAbout] = useState<ReadonlyMap<string, AboutKey & { readonly atMs: number }>>(new Map());
  const wanted = names
    .filter((name) => (about.get(name)?.atMs ?? 0) < Date.now() - 5 * refreshMs)
    .slice(0, 100);
  const list = wanted.join('\n');
  useEffect(() => {
    if (wanted.length === 0) return undefined;
    const timer = setTimeout(() => {
      post<AboutPage>('keys/about', { keys: wanted.map(fieldsOfKey) }).then(
        ({ keys }) =>
          setAbout((known) => {
            const entries = keys.map((key) => [nameOf(key), { ...key, atMs: Date.now() }] as const);
            return new Map<string, AboutKey & { readonly atMs: number }>([
              ...(known.size > 5_000 ? [] : known),
              ...entries,
            ]);
          }),
        // Ignore the error. The request is repeated when the set of wanted keys changes.
        () => undefined,
      );
    }, 50);
    return () => clearTimeout(timer);
  }, [list]);
  return about;
}
