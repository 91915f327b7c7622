/** The bottom pane: a command line, failed and slow requests, BullMQ queues, and pub/sub messages. */

import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { NotedRequest, Seen } from './cluster.ts';
import { CommandLine } from './command-line.tsx';
import { nameOf } from './key-names.ts';
import { messageOf, send } from './node.ts';
import { countText, failedCount, slowCount } from './failure-counts.ts';
import { countsOf, QueueSearch, type QueueCounts } from './queues.ts';
import { useReading } from './reading.ts';
import { Table, type Column } from './table.tsx';
import { countOf, durationOf, timeOf } from './text.ts';

export type Tab = 'commands' | 'failed' | 'slow' | 'queues' | 'messages';

export interface FoundQueues {
  readonly queues: readonly QueueCounts[];
  /** The fraction of all keys that the search has scanned. */
  readonly share: number;
}

interface ActivityProps {
  readonly seen: Seen;
  readonly found: FoundQueues;
  readonly tab: Tab;
  readonly onTab: (tab: Tab) => void;
  readonly onOpen: (name: string) => void;
}

/** The interval between scans for queues: `often` while the Queues tab is open, otherwise `rarely`. */
const lookMs = { rarely: 5_000, often: 1_000 } as const;

export function Activity({ seen, found, tab, onTab, onOpen }: ActivityProps): JSX.Element {
  const { failed, slow } = seen.requests;
  const failedJobs = found.queues.reduce((sum, queue) => sum + queue.failed, 0);
  const tabs: readonly (readonly [tab: Tab, title: string, count: string, isTrouble: boolean])[] = [
    ['commands', 'Commands', '', false],
    ['failed', 'Failed', countText(failedCount(seen.requests)), failed.length > 0],
    ['slow', 'Slow', countText(slowCount(seen.requests)), false],
    ['queues', 'Queues', failedJobs === 0 ? '' : `${failedJobs} failed`, true],
    ['messages', 'Messages', '', false],
  ];
  const walk = (event: KeyboardEvent): void => {
    const step = { ArrowRight: 1, ArrowLeft: -1 }[event.key];
    if (step === undefined) return;
    const next = tabs.at((tabs.findIndex(([name]) => name === tab) + step) % tabs.length)?.[0] ?? 'commands';
    onTab(next);
    document.getElementById(`tab-${next}`)?.focus();
    event.preventDefault();
  };
  return (
    <section class="activity" aria-label="Activity">
      <div class="tabs" role="tablist" aria-label="Activity" onKeyDown={walk}>
        {tabs.map(([name, title, count, isTrouble]) => (
          <button
            key={name}
            type="button"
            role="tab"
            id={`tab-${name}`}
            aria-controls="panel"
            aria-selected={name === tab}
            tabIndex={name === tab ? 0 : -1}
            onClick={() => onTab(name)}
          >
            {title} {count !== '' && <span class={isTrouble ? 'trouble' : ''}>{count}</span>}
          </button>
        ))}
      </div>
      <div id="panel" class={tab} role="tabpanel" aria-labelledby={`tab-${tab}`} tabIndex={0}>
        {/* Hidden rather than unmounted, so that its output survives switching tabs. */}
        <div class="terminal" hidden={tab !== 'commands'}>
          <CommandLine node={seen.cluster?.id ?? ''} />
        </div>
        {tab === 'failed' && (
          <Requests requests={failed} columns={failedColumns} none="No request failed" onOpen={onOpen} />
        )}
        {tab === 'slow' && (
          <Requests
            requests={slow}
            columns={slowColumns}
            none="No request took more than 0.1 s"
            onOpen={onOpen}
          />
        )}
        {tab === 'queues' && <Queues {...found} onOpen={onOpen} />}
        {tab === 'messages' && <Messages />}
      </div>
    </section>
  );
}

interface NotedRow extends NotedRequest {
  readonly onOpen: (name: string) => void;
}

const when: Column<NotedRow> = { title: 'When', cell: ({ at }) => timeOf(at) };
const client: Column<NotedRow> = { title: 'Client', kind: 'wide', cell: (request) => request.client };
const node: Column<NotedRow> = { title: 'Node', kind: 'wide', cell: (request) => request.node };
const cause: Column<NotedRow> = { title: 'Cause', kind: 'wide grow', cell: (request) => request.cause };

/** The Request column. On narrow screens, where some other columns are hidden, this column also shows `narrowText`. */
function requestColumn(narrowText: (request: NotedRequest) => string): Column<NotedRow> {
  return {
    title: 'Request',
    kind: 'request',
    cell: (request) => (
      <code>
        <Request {...request} />
        <span class="narrow">{narrowText(request)}</span>
      </code>
    ),
  };
}

const failedColumns: readonly Column<NotedRow>[] = [
  when,
  client,
  requestColumn((request) => `${request.client}. ${request.outcome}`),
  { title: 'Outcome', kind: 'wide', cell: ({ outcome }) => outcome },
  { title: 'Code', kind: 'wide', cell: ({ code }) => <code>{code}</code> },
  node,
  cause,
];
const slowColumns: readonly Column<NotedRow>[] = [
  when,
  { title: 'Took', kind: 'n', cell: (request) => `${Math.round(request.took_ms).toLocaleString('en')} ms` },
  client,
  requestColumn((request) => request.cause),
  node,
  cause,
];

function Requests({
  requests,
  columns,
  none,
  onOpen,
}: Pick<ActivityProps, 'onOpen'> & {
  readonly requests: readonly NotedRequest[];
  readonly columns: readonly Column<NotedRow>[];
  readonly none: string;
}): JSX.Element {
  if (requests.length === 0) return <p>{none} in the last 10 minutes.</p>;
  return (
    <Table
      columns={columns}
      rows={requests.map((request) => ({ ...request, onOpen }))}
      keyOf={(request) => `${request.node} ${request.at} ${request.request}`}
    />
  );
}

/** Renders a request. A request that names a key is rendered as a link to that key. */
function Request({ onOpen, ...request }: NotedRow): JSX.Element {
  if (request.key === undefined && request.key_base64 === undefined) return <>{request.request}</>;
  return (
    <button type="button" class="plain" onClick={() => onOpen(nameOf(request))}>
      {request.request}
    </button>
  );
}

/** Polls for BullMQ queues and their job counts. While the node is unreachable, returns the last known counts. */
export function useQueues(tab: Tab): FoundQueues {
  const [search] = useState(() => new QueueSearch());
  const read = async (): Promise<FoundQueues> => ({
    queues: await countsOf(await search.look()),
    share: search.share,
  });
  const { value } = useReading(read, [], tab === 'queues' ? lookMs.often : lookMs.rarely);
  return value ?? { queues: [], share: 0 };
}

function Queues({ queues, share, onOpen }: FoundQueues & Pick<ActivityProps, 'onOpen'>): JSX.Element {
  if (queues.length === 0 && share < 1)
    return (
      <p>
        Scanning for BullMQ queues: {Math.floor(100 * share)} % of all keys scanned. To open a queue such as
        “mails” directly, type “bull:mails” in the search box and press Open.
      </p>
    );
  if (queues.length === 0) return <p>No BullMQ queues were found under the prefix “bull:”.</p>;
  return (
    <Table
      rows={queues}
      keyOf={({ name }) => name}
      columns={[
        {
          title: 'Queue',
          isName: true,
          cell: ({ name }) => (
            <button type="button" class="plain" onClick={() => onOpen(name)}>
              {name.replace(/^bull:/, '')}
            </button>
          ),
        },
        {
          title: 'Failed',
          kind: 'n',
          cell: ({ failed }) => <span class={failed > 0 ? 'trouble' : ''}>{countOf(failed)}</span>,
        },
        { title: 'Active', kind: 'n', cell: ({ active }) => countOf(active) },
        { title: 'Waiting', kind: 'n', cell: ({ waiting }) => countOf(waiting) },
        { title: 'Delayed', kind: 'n wide', cell: ({ delayed }) => countOf(delayed) },
        {
          title: 'Longest wait',
          kind: 'wide grow',
          cell: ({ oldestMs }) =>
            oldestMs === undefined ? 'no waiting jobs' : durationOf(Date.now() - oldestMs),
        },
      ]}
    />
  );
}

interface Heard {
  readonly number: number;
  readonly atMs: number;
  readonly channel: string;
  readonly message: string;
}

const heardMax = 200;

/** The pub/sub tab. It holds a subscription only while it is visible. */
function Messages(): JSX.Element {
  const [pattern, setPattern] = useState('*');
  const [wanted, setWanted] = useState('*');
  const [heard, setHeard] = useState<readonly Heard[]>([]);
  const [status, setStatus] = useState('Connecting…');
  const channel = useRef<HTMLInputElement>(null);
  const message = useRef<HTMLInputElement>(null);
  useEffect(() => {
    const source = new EventSource(`messages?pattern=${encodeURIComponent(wanted)}`);
    source.addEventListener('open', () => setStatus(`Listening to ${wanted}`));
    source.addEventListener('error', () =>
      setStatus(`Can’t subscribe to ${wanted}: permission denied, or the node is unreachable.`),
    );
    source.addEventListener('message', ({ data }: MessageEvent<string>) => {
      const event = JSON.parse(data) as Partial<
        Record<'channel' | 'channel_base64' | 'message' | 'message_base64', string>
      >;
      const next = {
        atMs: Date.now(),
        channel: event.channel ?? `base64:${event.channel_base64}`,
        message: event.message ?? `base64:${event.message_base64}`,
      };
      setHeard((known) => [{ ...next, number: (known[0]?.number ?? 0) + 1 }, ...known].slice(0, heardMax));
    });
    return () => source.close();
  }, [wanted]);
  const publish = (event: Event): void => {
    event.preventDefault();
    const name = channel.current?.value ?? '';
    if (name === '') return;
    send(`messages?channel=${encodeURIComponent(name)}`, {
      method: 'POST',
      body: message.current?.value ?? '',
    })
      .then(async (reply) => ((await reply.json()) as { delivered: number }).delivered)
      .then(
        (count) => setStatus(`Delivered to ${count} ${count === 1 ? 'subscriber' : 'subscribers'}.`),
        (error: unknown) => setStatus(messageOf(error)),
      );
  };
  return (
    <>
      <div class="facts">
        <form
          onSubmit={(event) => {
            event.preventDefault();
            setWanted(pattern || '*');
          }}
        >
          <label>
            Channels{' '}
            <input
              class="field"
              value={pattern}
              onInput={({ currentTarget }) => setPattern(currentTarget.value)}
            />
          </label>{' '}
          <button>Listen</button>
        </form>
        <form onSubmit={publish}>
          <input class="field" aria-label="Channel" placeholder="channel" ref={channel} />{' '}
          <input class="field" aria-label="Message" placeholder="message" ref={message} />{' '}
          <button>Send</button>
        </form>
        <p role="status" class="faint">
          {status}
        </p>
      </div>
      <Table
        rows={heard}
        keyOf={({ number }) => String(number)}
        columns={[
          { title: 'When', cell: ({ atMs }) => timeOf(atMs) },
          { title: 'Channel', cell: (event) => <code>{event.channel}</code> },
          { title: 'Message', kind: 'grow', cell: (event) => <code>{event.message}</code> },
        ]}
      />
    </>
  );
}
