/** The bottom pane: a command line, failed and slow requests, BullMQ queues, and pub/sub messages. */

import type { JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';
import type { RecentRequest, ClusterSnapshot } from './cluster-snapshot.ts';
import { CommandLine } from './command-line.tsx';
import { escapeName } from './escapes.ts';
import { toName } from './key-names.ts';
import { Messages } from './messages.tsx';
import { formatRequestCount, countFailed, countSlow } from './failure-counts.ts';
import { describeCoverage, describeEmptyFailureList } from './incident.ts';
import { QueueSearch } from './queue-search.ts';
import { fetchQueueCounts, type QueueCounts } from './queues.ts';
import { describeWait } from './queue-value.tsx';
import { groupSlowRequests, type SlowGroup } from './slow-groups.ts';
import { usePolling } from './use-polling.ts';
import { isIdle } from './user-activity.ts';
import { Table, type Column } from './table.tsx';
import { formatCount, formatTime } from './format.ts';

export type Tab = 'commands' | 'failed' | 'slow' | 'queues' | 'messages';

export interface QueueScan {
  readonly queues: readonly QueueCounts[];
  /** The fraction of all keys that the search has scanned. */
  readonly progress: number;
  /** Why the latest poll failed; empty if it succeeded. */
  readonly errorText: string;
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
  const hasOpenedMessages = useRef(false);
  hasOpenedMessages.current ||= tab === 'messages';
  const members = snapshot.cluster?.members ?? [];
  const silentNodes = members.flatMap(({ id, state }) => (state === 'down' || state === 'silent' ? id : []));
  const failedJobs = queueScan.queues.reduce((sum, queue) => sum + queue.failed, 0);
  const tabs: readonly (readonly [tab: Tab, title: string, count: string, isTrouble: boolean])[] = [
    ['commands', 'Commands', '', false],
    ['failed', 'Failed', formatRequestCount(countFailed(snapshot.requests)), failed.length > 0],
    ['slow', 'Slow', formatRequestCount(countSlow(snapshot.requests)), false],
    ['queues', 'Queues', failedJobs === 0 || queueScan.errorText !== '' ? '' : `${failedJobs} failed`, true],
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
        <div hidden={tab !== 'messages'}>
          {hasOpenedMessages.current && <Messages silentNodes={silentNodes} />}
        </div>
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

/** The phase that took longest. Its tooltip lists all phases. */
function Reason({ reason, phases_ms: phases = {} }: RecentRequest): JSX.Element {
  const lines = Object.entries(phases).map(([phase, ms]) => `${phase}: ${formatMs(ms)}`);
  return <code title={lines.join('\n')}>{reason}</code>;
}

function SlowGroups({ snapshot, onOpen }: Pick<ActivityProps, 'snapshot' | 'onOpen'>): JSX.Element {
  const [openName, setOpenName] = useState<string>();
  const groups = groupSlowRequests(snapshot.requests.slow, snapshot.traffic?.findings);
  if (groups.length === 0)
    return (
      <p>
        {snapshot.isUnreachable
          ? 'Slow requests are unknown while this node is not responding.'
          : `No request took more than 0.1 s ${describeCoverage(snapshot.requests)}`}
      </p>
    );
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
    <button type="button" class="plain" onClick={() => onOpen(toName(request))}>
      {text}
    </button>
  );
}

/** Polls for BullMQ queues and their job counts. After a failure, returns the last known counts. */
export function useQueues(tab: Tab): QueueScan {
  const [search] = useState(() => new QueueSearch());
  // Someone who has opened the tab is waiting for the first full scan, even without touching the page.
  const shouldScan = (): boolean => !isIdle() || (tab === 'queues' && search.progress < 1);
  const read = async (): Promise<Omit<QueueScan, 'errorText'>> => ({
    queues: await fetchQueueCounts(shouldScan() ? await search.scanNext() : search.names),
    progress: search.progress,
  });
  const { value, errorText } = usePolling(
    read,
    [],
    tab === 'queues' ? scanIntervalMs.foreground : scanIntervalMs.background,
  );
  return { queues: [], progress: 0, ...value, errorText };
}

function Queues({
  queues,
  progress,
  errorText,
  onOpen,
}: QueueScan & Pick<ActivityProps, 'onOpen'>): JSX.Element {
  if (errorText !== '') return <p class="trouble">The queues and their jobs are unknown: {errorText}</p>;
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
          title: 'Waiting for children',
          className: 'n wide',
          cell: (queue) => formatCount(queue['waiting-children']),
        },
        { title: 'Longest wait', className: 'wide grow', cell: describeWait },
      ]}
    />
  );
}
