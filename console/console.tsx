/**
 * The web console, which is a single screen. Cluster health is at the top. Below it, from left to right, are the keys, the selected key's
 * value, and that key's replicas and recent writes. Failed requests, slow requests and queues are at the bottom.
 */

import { render, type JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { AboutKey, useActivity } from './about-key.tsx';
import { Activity, useQueues, type Tab } from './activity.tsx';
import { useCluster } from './cluster.ts';
import { Alarm, Top } from './health.tsx';
import { nameOf } from './key-names.ts';
import { KeyView } from './key-view.tsx';
import { Keys, useKeyTree } from './keys.tsx';
import { isQueueName } from './queues.ts';
import { troubleOf } from './trouble.ts';

/** The panes of the console. On a phone, only one is shown at a time. */
const parts = [
  ['keys', 'Keys'],
  ['value', 'Value'],
  ['about', 'Details'],
  ['activity', 'Activity'],
] as const;
type Part = (typeof parts)[number][0];

function Console(): JSX.Element {
  const seen = useCluster();
  const [chosen, setChosen] = useState(keyOfAddress);
  const [part, setPart] = useState<Part>(chosen === '' ? 'keys' : 'value');
  const [tab, setTab] = useState<Tab>('commands');
  const [isUnsaved, setUnsaved] = useState(false);
  const activity = useActivity(queueKeyOf(chosen), isUnsaved);
  const tree = useKeyTree();
  const found = useQueues(tab);
  const trouble = troubleOf(seen);
  const isTroubled = trouble !== undefined;
  const hasFailures = seen.requests.failed_last_minute > 0;
  /** True until the user first selects or types something. */
  const isUntouched = useRef(true);

  useEffect(() => {
    document.title = trouble === undefined ? 'mini-dynamo' : `${trouble.what.title} – mini-dynamo`;
  }, [trouble?.what.title]);
  useEffect(() => {
    // Switch to the Failed tab, unless the user has already interacted with the page.
    if (!isUntouched.current || !hasFailures) return;
    setTab('failed');
    if (chosen === '') setPart('activity');
  }, [hasFailures]);
  useWindowEvents(setChosen);

  const choose = (name: string): void => {
    if (isUnsaved && name !== chosen && !confirm('Leave without saving?')) return;
    isUntouched.current = false;
    setUnsaved(false);
    setChosen(name);
    setPart('value');
    history.replaceState(null, '', name === '' ? location.pathname : `#key=${encodeURIComponent(name)}`);
  };
  const openPart = (next: Part): void => {
    isUntouched.current = false;
    setPart(next);
  };
  return (
    <div
      class={`screen${isTroubled ? ' troubled' : ''}`}
      data-part={part}
      onInput={() => (isUntouched.current = false)}
    >
      <Top seen={seen} />
      <Alarm seen={seen} />
      <main>
        <Keys tree={tree} queues={found.queues} chosen={chosen} onChoose={choose} />
        <section class="value" aria-label="Value">
          {chosen === '' ? (
            <p class="facts faint">
              Choose a key on the left, or type its name in the search box and press Enter.
            </p>
          ) : (
            <KeyView
              key={chosen}
              name={chosen}
              mayWrite={activity?.may_write ?? seen.person?.writes ?? true}
              onFound={() => tree.reveal(chosen)}
              onUnsaved={setUnsaved}
              onDeleted={() => {
                tree.forget(chosen);
                choose('');
              }}
            />
          )}
        </section>
        {chosen === '' ? (
          <section class="about" aria-label="About this key" />
        ) : (
          <AboutKey
            key={chosen}
            name={queueKeyOf(chosen)}
            activity={activity}
            failures={seen.requests.failed.filter(
              (request) => (request.key ?? request.key_base64) !== undefined && nameOf(request) === chosen,
            )}
          />
        )}
        <Activity
          seen={seen}
          found={found}
          tab={tab}
          onTab={(next) => {
            isUntouched.current = false;
            setTab(next);
          }}
          onOpen={choose}
        />
      </main>
      <nav class="parts" aria-label="Console panes">
        {parts.map(([name, title]) => (
          <button key={name} type="button" aria-current={name === part} onClick={() => openPart(name)}>
            {title}
          </button>
        ))}
      </nav>
    </div>
  );
}

/** Listens for changes of the key in the URL, and for keyboard shortcuts. */
function useWindowEvents(onKey: (name: string) => void): void {
  useEffect(() => {
    const follow = (): void => onKey(keyOfAddress());
    addEventListener('hashchange', follow);
    addEventListener('keydown', goToPart);
    return () => {
      removeEventListener('hashchange', follow);
      removeEventListener('keydown', goToPart);
    };
  }, []);
}

/** Maps a queue name to the queue's `meta` key, which exists for as long as the queue does. Other names are returned unchanged. */
function queueKeyOf(name: string): string {
  return isQueueName(name) ? `${name}:meta` : name;
}

/** Reads the selected key from the URL fragment. The key is kept in the URL so that a link or a reload opens the same key. */
function keyOfAddress(): string {
  const [, name = ''] = /^#key=(.+)$/.exec(location.hash) ?? [];
  try {
    return decodeURIComponent(name);
  } catch {
    return '';
  }
}

/**
 * For each pane, two CSS selectors: the pane itself, and the element in it that F6 focuses. The console has no single-letter shortcuts, as
 * they would interfere with typing.
 */
const stops = [
  ['.keys', '#key'],
  ['.value', '.value :is(textarea, input, button)'],
  ['.about', '.about'],
  ['.activity', '.activity [role=tab][aria-selected=true]'],
] as const;

function goToPart(event: KeyboardEvent): void {
  const isCommand = event.ctrlKey || event.metaKey;
  if (event.key === 'F6') {
    const at = stops.findIndex(([part]) => document.querySelector(part)?.contains(document.activeElement));
    const next = stops.at((at + (event.shiftKey ? -1 : 1)) % stops.length);
    document.querySelector<HTMLElement>(next?.[1] ?? '#key')?.focus();
  } else if (isCommand && event.key === 'k') document.getElementById('key')?.focus();
  else if (isCommand && event.key === 's') document.getElementById('write')?.click();
  else return;
  event.preventDefault();
}

const place = document.getElementById('console');
if (place !== null) render(<Console />, place);
