/**
 * The web console, which is a single screen. Cluster health is at the top. Below it, from left to right, are the keys, the selected key's
 * value, and that key's replicas and recent writes. While no key is selected, the overview takes the place of the last two. Failed requests,
 * slow requests and queues are at the bottom.
 */

import { render, type JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { KeyDetails, useActivity } from './key-details.tsx';
import { ActivityPane, useQueues, type Tab } from './activity.tsx';
import { useCluster } from './cluster.ts';
import { draftCount, mayDropDrafts } from './drafts.ts';
import { escapeRenderedText } from './escaped-text.ts';
import { Alarm, Header } from './health.tsx';
import { percentDecode, percentEncode, toName } from './key-names.ts';
import { KeyView } from './key-view.tsx';
import { Keys, useKeyTree } from './keys.tsx';
import { Login, takeLoginFromUrl } from './login.tsx';
import { Overview } from './overview.tsx';
import { useRingLayout } from './ring-view.tsx';
import { session } from './session.ts';
import { detectIncident } from './incident.ts';
import { usePageState } from './use-page-state.ts';

/** The panes of the console. On a phone, only one is shown at a time. */
const panes = [
  ['keys', 'Keys'],
  ['value', 'Value'],
  ['about', 'Details'],
  ['activity', 'Activity'],
] as const;
const homePanes = [
  ['keys', 'Keys'],
  ['value', 'Overview'],
  ['activity', 'Activity'],
] as const;
type Pane = (typeof panes)[number][0];

/** Each user gets a console of their own, so that nothing remains of the previous user's data. */
function App(): JSX.Element {
  const { authorization = '', login } = usePageState(session);
  return login === undefined ? <Console key={authorization} /> : <Login {...login} />;
}

function Console(): JSX.Element {
  const snapshot = useCluster();
  const [selected, setSelected] = useState(readKeyFromUrl);
  const [pane, setPane] = useState<Pane>('value');
  const [tab, setTab] = useState<Tab>('commands');
  const isUnsaved = usePageState(draftCount) > 0;
  const [openQueue, setOpenQueue] = useState<string>();
  // A queue's details are those of its `meta` key, which exists for as long as the queue does.
  const detailsKey = selected === openQueue ? `${selected}:meta` : selected;
  const activity = useActivity(detailsKey, isUnsaved);
  const tree = useKeyTree();
  const ring = useRingLayout(snapshot);
  const queueScan = useQueues(tab);
  const isHome = selected === '';
  const hasFailures = snapshot.requests.failed_last_minute > 0;
  /** True until the user first selects or types something. */
  const isPristine = useRef(true);

  useIncidentTitle(detectIncident(snapshot)?.cause.title);
  useEffect(() => {
    // Switch to the Failed tab, unless the user has already interacted with the page.
    if (!isPristine.current || !hasFailures) return;
    setTab('failed');
    if (isHome) setPane('activity');
  }, [hasFailures]);

  const open = (name: string): void => {
    isPristine.current = false;
    setSelected(name);
    setPane('value');
    history.replaceState(null, '', name === '' ? location.pathname : `#key=${percentEncode(name)}`);
  };
  const select = (name: string): void => {
    if (name === selected) open(name);
    else void mayDropDrafts().then((mayDrop) => open(mayDrop ? name : selected));
  };
  useWindowEvents(select);
  const openPane = (next: Pane): void => {
    isPristine.current = false;
    setPane(next);
  };
  return (
    <div
      class={`screen${isHome ? ' home' : ''}${hasFailures ? ' troubled' : ''}`}
      data-part={pane}
      onInput={() => (isPristine.current = false)}
    >
      <Header snapshot={snapshot} onHome={isHome ? undefined : () => select('')} />
      <Alarm snapshot={snapshot} />
      <main>
        <Keys
          tree={tree}
          queues={queueScan.queues}
          selected={selected}
          canCreate={snapshot.user?.writes === true}
          onSelect={select}
        />
        <section class="value" aria-label={isHome ? 'Overview' : 'Value'}>
          {isHome ? (
            <Overview snapshot={snapshot} ring={ring} onOpen={select} />
          ) : (
            <KeyView
              key={selected}
              name={selected}
              canWrite={activity.value?.may_write ?? snapshot.user?.writes ?? true}
              onFound={() => tree.reveal(selected)}
              onQueue={() => setOpenQueue(selected)}
              onDeleted={() => {
                tree.remove(selected);
                open('');
              }}
            />
          )}
        </section>
        {!isHome && (
          <KeyDetails
            key={detailsKey}
            name={detailsKey}
            activity={activity}
            ring={ring}
            snapshot={snapshot}
            failures={snapshot.requests.failed.filter(
              (request) => (request.key ?? request.key_base64) !== undefined && toName(request) === selected,
            )}
          />
        )}
        <ActivityPane
          snapshot={snapshot}
          queueScan={queueScan}
          tab={tab}
          onTab={(next) => {
            isPristine.current = false;
            setTab(next);
          }}
          onOpen={select}
        />
      </main>
      <PaneBar isHome={isHome} current={pane} onOpen={openPane} />
    </div>
  );
}

/** The bar that selects a pane on a phone. */
function PaneBar({
  isHome,
  current,
  onOpen,
}: {
  readonly isHome: boolean;
  readonly current: Pane;
  readonly onOpen: (pane: Pane) => void;
}): JSX.Element {
  return (
    <nav class="parts" aria-label="Console panes">
      {(isHome ? homePanes : panes).map(([name, title]) => (
        <button key={name} type="button" aria-current={name === current} onClick={() => onOpen(name)}>
          {title}
        </button>
      ))}
    </nav>
  );
}

function useIncidentTitle(title: string | undefined): void {
  useEffect(() => {
    document.title = title === undefined ? 'mini-dynamo' : `${title} – mini-dynamo`;
  }, [title]);
}

/** Listens for changes of the key in the URL, and for keyboard shortcuts. */
function useWindowEvents(onKey: (name: string) => void): void {
  useEffect(() => {
    const onHashChange = (): void => onKey(readKeyFromUrl());
    addEventListener('hashchange', onHashChange);
    addEventListener('keydown', handleShortcut);
    return () => {
      removeEventListener('hashchange', onHashChange);
      removeEventListener('keydown', handleShortcut);
    };
  }, [onKey]);
}

/** Reads the selected key from the URL fragment. The key is kept in the URL so that a link or a reload opens the same key. */
function readKeyFromUrl(): string {
  const [, name = ''] = /^#key=(.+)$/.exec(location.hash) ?? [];
  return percentDecode(name);
}

/**
 * For each pane, two CSS selectors: the pane itself, and the element in it that F6 focuses. The console has no single-letter shortcuts, as
 * they would interfere with typing.
 */
const focusTargets = [
  ['.keys', '#key'],
  ['.value', '.value :is(.overview, textarea, input, button)'],
  ['.about', '.about'],
  ['.activity', '.activity [role=tab][aria-selected=true]'],
] as const;

function handleShortcut(event: KeyboardEvent): void {
  const isCommand = event.ctrlKey || event.metaKey;
  if (event.key === 'F6') {
    const targets = focusTargets.filter(([, target]) => document.querySelector(target) !== null);
    const at = targets.findIndex(([pane]) => document.querySelector(pane)?.contains(document.activeElement));
    const next = targets.at((at + (event.shiftKey ? -1 : 1)) % targets.length);
    document.querySelector<HTMLElement>(next?.[1] ?? '#key')?.focus();
  } else if (isCommand && event.key === 'k') document.getElementById('key')?.focus();
  else if (isCommand && event.key === 's') {
    if (!event.repeat) document.querySelector<HTMLElement>('#write[aria-keyshortcuts]')?.click();
  } else if (!isHeldEnter(event)) return;
  event.preventDefault();
}

/** A held Enter key would press a button, or submit a form, again and again. */
function isHeldEnter({ key, repeat, target }: KeyboardEvent): boolean {
  return key === 'Enter' && repeat && !(target instanceof HTMLTextAreaElement);
}

escapeRenderedText();
// The Back button can revive a page with the data and credentials of a user who has since logged out.
addEventListener('pageshow', ({ persisted }) => persisted && location.reload());
const container = document.getElementById('console');
if (container !== null && !takeLoginFromUrl()) render(<App />, container);
