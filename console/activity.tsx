/** The bottom pane: a command line, failed and slow requests, BullMQ queues, and pub/sub messages. */

import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { RecentRequest, ClusterSnapshot } from './cluster-snapshot.ts';
import { CommandLine } from './command-line.tsx';
import { escapeName } from './escapes.ts';
import { toDisplayName } from './key-names.ts';
import { errorMessage, send } from './api-client.ts';
import { formatRequestCount, countFailed, countSlow } from './failure-counts.ts';
import { describeEmptyFailureList } from './incident.ts';
import { QueueSearch } from './queue-search.ts';
import { fetchQueueCounts, type QueueCounts } from './queues.ts';
import { groupSlowRequests, type SlowGroup } from './slow-groups.ts';
import { usePolling } from './use-polling.ts';
import { isIdle } from './user-activity.ts';
import { Table, type Column } from './table.tsx';
import { formatCount, formatDuration, formatTime } from './format.ts';

export type Tab = 'commands' | 'failed' | 'slow' | 'queues' | 'messages';

export interface QueueScan {
  readonly queues: readonly QueueCounts[];
  /** The fraction of all keys that the search has scanned. */
  readonly progress: number;
}

interface ActivityProps {
  readonly snapshot: ClusterSnapshot;
  readonly queueScan: QueueScan;
  readonly tab: Tab;
  readonly onTab: (tab: Tab) => void;
  readonly onOpen: (name: string) => void;
}

/** The interval between scans for queues: `foreground` while the Queues tab is open, otherwise `background`. */
const scanIntervalMs = { background: 5_000, foreground: 1_000 } as const;

export function ActivityPane({ snapshot, queueScan, tab, onTab, onOpen }: ActivityProps): JSX.Element {
  const { failed } = snapshot.requests;
  const failedJobs = queueScan.queues.reduce((sum, queue) => sum + queue.failed, 0);
  const tabs: readonly (readonly [tab: Tab, title: string, count: string, isTrouble: boolean])[] = [
    ['commands', 'Commands', '', false],
    ['failed', 'Failed', formatRequestCount(countFailed(snapshot.requests)), failed.length > 0],
    ['slow', 'Slow', formatRequestCount(countSlow(snapshot.requests)), false],
    ['queues', 'Queues', failedJobs === 0 ? '' : `${failedJobs} failed`, true],
    ['messages', 'Messages', '', false],
  ];
  const onTabKey = (event: KeyboardEvent): void => {
    const step = { ArrowRight: 1, ArrowLeft: -1 }[event.key];
    if (step === undefined) return;
    const next = tabs.at((tabs.findIndex(([name]) => name === tab) + step) % tabs.length)?.[0] ?? 'commands';
    onTab(next);
    document.getElementById(`tab-${next}`)?.focus();
    event.preventDefault();
  };
  return (
    <section class="activity" aria-label="Activity">
      <div class="tabs" role="tablist" aria-label="Activity" onKeyDown={onTabKey}>
        {tabs.map(([name, title, count, isAlert]) => (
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
            {title} {count !== '' && <span class={isAlert ? 'trouble' : ''}>{count}</span>}
          </button>
        ))}
      </div>
      <div id="panel" class={tab} role="tabpanel" aria-labelledby={`tab-${tab}`} tabIndex={0}>
        {/* Hidden rather than unmounted, so that its output survives switching tabs. */}
        <div class="terminal" hidden={tab !== 'commands'}>
          <CommandLine node={snapshot.cluster?.id ?? ''} />
        </div>
        {tab === 'failed' &&
          (failed.length === 0 ? (
            <p>{describeEmptyFailureList(snapshot)}</p>
          ) : (
            <Requests requests={failed} columns={failedColumns} onOpen={onOpen} />
          ))}
        {tab === 'slow' && <SlowGroups snapshot={snapshot} onOpen={onOpen} />}
        {tab === 'queues' && <Queues {...queueScan} onOpen={onOpen} />}
        {tab === 'messages' && <Messages />}
      </div>
    </section>
  );
}

interface RequestRow extends RecentRequest {
  readonly onOpen: (name: string) => void;
}

const timeColumn: Column<RequestRow> = { title: 'When', cell: ({ at }) => formatTime(at) };
const client: Column<RequestRow> = { title: 'Client', className: 'wide', cell: (request) => request.client };
const node: Column<RequestRow> = { title: 'Node', className: 'wide', cell: (request) => request.node };
const cause: Column<RequestRow> = {
  title: 'Cause',
  className: 'wide prose',
  cell: (request) => request.cause,
};

/** The Request column. On narrow screens, where some other columns are hidden, this column also shows `narrowText`. */
function requestColumn(narrowText: (request: RecentRequest) => string): Column<RequestRow> {
  return {
    title: 'Request',
    className: 'request',
    cell: (request) => (
      <code>
        <Request {...request} />
        <span class="narrow">{narrowText(request)}</span>
      </code>
    ),
  };
}

const failedColumns: readonly Column<RequestRow>[] = [
  timeColumn,
  client,
  requestColumn((request) => `${request.client}. ${request.outcome}`),
  { title: 'Outcome', className: 'wide', cell: ({ outcome }) => outcome },
  { title: 'Code', className: 'wide', cell: ({ code }) => <code>{code}</code> },
  node,
  cause,
];
const slowColumns: readonly Column<RequestRow>[] = [
  timeColumn,
  {
    title: 'Took',
    className: 'n',
    cell: (request) => formatMs(request.took_ms),
  },
  client,
  requestColumn((request) => [request.reason, request.cause].filter(Boolean).join('. ')),
  { title: 'Reason', className: 'wide', cell: (request) => <Reason {...request} /> },
  {
    title: 'Queued',
    className: 'n wide',
    cell: ({ queued_ms: ms }) => (ms === undefined ? '' : formatMs(ms)),
  },
  { title: 'Runs', className: 'n wide', cell: ({ runs }) => runs ?? '' },
  { title: 'Rounds', className: 'n wide', cell: ({ rounds }) => rounds ?? '' },
  node,
  cause,
];

function formatMs(ms: number): string {
  return `${Math.round(ms).toLocaleString('en')} ms`;
}

/** The phase that took longest. Its tooltip lists all phases. Nodes of earlier releases report none. */
function Reason({ reason, phases_ms: phases = {} }: RecentRequest): JSX.Element {
  const lines = Object.entries(phases).map(([phase, ms]) => `${phase}: ${formatMs(ms)}`);
  return <code title={lines.join('\n')}>{reason}</code>;
}

function SlowGroups({ snapshot, onOpen }: Pick<ActivityProps, 'snapshot' | 'onOpen'>): JSX.Element {
  const [openName, setOpenName] = useState<string>();
  const groups = groupSlowRequests(snapshot.requests.slow, snapshot.traffic?.findings);
  if (groups.length === 0) return <p>No request took more than 0.1 s in the last 10 minutes.</p>;
  const { isLowerBound } = countSlow(snapshot.requests);
  const advise = (group: SlowGroup): string => [group.cause, group.remedy].filter(Boolean).join('. ');
  const columns: readonly Column<SlowGroup>[] = [
    {
      title: 'Command and prefix',
      className: 'request pattern',
      cell: (group) => (
        <code>
          <button
            type="button"
            class="plain"
            aria-expanded={group.name === openName}
            onClick={() => setOpenName(group.name === openName ? undefined : group.name)}
          >
            <span aria-hidden="true">{group.name === openName ? '▾' : '▸'} </span>
            {escapeName(group.name)}
          </button>
          <span class="narrow">{[group.reason, advise(group)].filter(Boolean).join(': ')}</span>
        </code>
      ),
    },
    {
      title: 'Count',
      className: 'n',
      cell: ({ requests }) => `${isLowerBound ? 'at least ' : ''}${requests.length}`,
    },
    { title: 'Slowest', className: 'n', cell: ({ slowestMs }) => formatMs(slowestMs) },
    { title: 'Reason', className: 'wide', cell: ({ reason }) => <code>{reason}</code> },
    { title: 'Remedy', className: 'wide prose remedy', cell: advise },
  ];
  return (
    <Table
      columns={columns}
      rows={groups}
      keyOf={({ name }) => name}
      details={({ name, requests }) =>
        name === openName ? <Requests requests={requests} columns={slowColumns} onOpen={onOpen} /> : undefined
      }
    />
  );
}

function Requests({
  requests,
  columns,
  onOpen,
}: Pick<ActivityProps, 'onOpen'> & {
  readonly requests: readonly RecentRequest[];
  readonly columns: readonly Column<RequestRow>[];
}): JSX.Element {
  return (
    <Table
      columns={columns}
      rows={requests.map((request) => ({ ...request, onOpen }))}
      keyOf={(request) => `${request.node} ${request.at} ${request.request}`}
    />
  );
}

/** Renders a request. A request that names a key is rendered as a link to that key. */
function Request({ onOpen, ...request }: RequestRow): JSX.Element {
  const text = (
    <span class="clamped" title={escapeName(request.request)}>
      {escapeName(request.request)}
    </span>
  );
  if (request.key === undefined && request.key_base64 === undefined) return text;
  return (
    <button type="button" class="plain" onClick={() => onOpen(toDisplayName(request))}>
      {text}
    </button>
  );
}

/** Polls for BullMQ queues and their job counts. While the node is unreachable, returns the last known counts. */
export function useQueues(tab: Tab): QueueScan {
  const [search] = useState(() => new QueueSearch());
  // Someone who has opened the tab is waiting for the first full scan, even without touching the page.
  const shouldScan = (): boolean => !isIdle() || (tab === 'queues' && search.progress < 1);
  const read = async (): Promise<QueueScan> => ({
    queues: await fetchQueueCounts(shouldScan() ? await search.scanNext() : search.names),
    progress: search.progress,
  });
  const { value } = usePolling(
    read,
    [],
    tab === 'queues' ? scanIntervalMs.foreground : scanIntervalMs.background,
  );
  return value ?? { queues: [], progress: 0 };
}

function Queues({ queues, progress, onOpen }: QueueScan & Pick<ActivityProps, 'onOpen'>): JSX.Element {
  if (queues.length === 0 && progress < 1)
    return (
      <p>
        Scanning for BullMQ queues: {Math.floor(100 * progress)} % of all keys scanned. To open a queue
        directly, type its prefix and name, such as “bull:mails”, in the search box and press Open.
      </p>
    );
  if (queues.length === 0) return <p>No BullMQ queues were found.</p>;
  return (
    <Table
      rows={queues}
      keyOf={({ name }) => name}
      columns={[
        {
          title: progress < 1 ? `Queue (${Math.floor(100 * progress)} % of all keys scanned)` : 'Queue',
          isRowHeader: true,
          cell: ({ name }) => (
            <button type="button" class="plain" onClick={() => onOpen(name)}>
              {escapeName(name.replace(/^bull:/, ''))}
            </button>
          ),
        },
        {
          title: 'Failed',
          className: 'n',
          cell: ({ failed }) => <span class={failed > 0 ? 'trouble' : ''}>{formatCount(failed)}</span>,
        },
        { title: 'Active', className: 'n', cell: ({ active }) => formatCount(active) },
        { title: 'Waiting', className: 'n', cell: ({ waiting }) => formatCount(waiting) },
        { title: 'Delayed', className: 'n wide', cell: ({ delayed }) => formatCount(delayed) },
        {
          title: 'Longest wait',
          className: 'wide grow',
          cell: ({ oldestMs }) =>
            oldestMs === undefined ? 'no waiting jobs' : formatDuration(Date.now() - oldestMs),
        },
      ]}
    />
  );
}

interface ReceivedMessage {
  readonly number: number;
  readonly atMs: number;
  readonly channel: string;
  readonly message: string;
}

const messagesMax = 200;

/** The pub/sub tab. It holds a subscription only while it is visible. */
function Messages(): JSX.Element {
  const [pattern, setPattern] = useState('*');
  const [activePattern, setActivePattern] = useState('*');
  const [messages, setMessages] = useState<readonly ReceivedMessage[]>([]);
  const [status, setStatus] = useState('Connecting…');
  const channel = useRef<HTMLInputElement>(null);
  const message = useRef<HTMLInputElement>(null);
  useEffect(() => {
    const source = new EventSource(`messages?pattern=${encodeURIComponent(activePattern)}`);
    source.addEventListener('open', () => setStatus(`Listening to ${activePattern}`));
    source.addEventListener('error', () =>
      setStatus(`Can’t subscribe to ${activePattern}: permission denied, or the node is unreachable.`),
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
      setMessages((previous) =>
        [{ ...next, number: (previous[0]?.number ?? 0) + 1 }, ...previous].slice(0, messagesMax),
      );
    });
    return () => source.close();
  }, [activePattern]);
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
        (error: unknown) => setStatus(errorMessage(error)),
      );
  };
  return (
    <>
      <div class="facts">
        <form
          onSubmit={(event) => {
            event.preventDefault();
            setActivePattern(pattern || '*');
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
        rows={messages}
        keyOf={({ number }) => String(number)}
        columns={[
          { title: 'When', cell: ({ atMs }) => formatTime(atMs) },
          { title: 'Channel', cell: (event) => <code>{escapeName(event.channel)}</code> },
          { title: 'Message', className: 'grow', cell: (event) => <code>{event.message}</code> },
        ]}
      />
    </>
  );
}
