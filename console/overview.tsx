/** The home pane: charts of the last 15 minutes, the hot keys, each node's resources, and the ring. */

import type { JSX } from 'preact';
import { formatSize } from '../src/core/text/format-size.ts';
import type { TrafficPage } from '../src/api/traffic-schemas.ts';
import { Chart, type ChartDefinition } from './chart.tsx';
import { isAway, isMaster, type ClusterSnapshot, type Member } from './cluster-snapshot.ts';
import { formatCount, formatLatency, formatRate, joinNames } from './format.ts';
import { MemberLabel } from './health.tsx';
import { formatName } from './escapes.ts';
import { KeyLabel } from './key-label.tsx';
import { toName } from './key-names.ts';
import type { RingLayout } from './ring-layout.ts';
import { RingView } from './ring-view.tsx';
import { Table, type Column } from './table.tsx';

interface OverviewProps {
  readonly snapshot: ClusterSnapshot;
  readonly ring: RingLayout | undefined;
  readonly onOpen: (name: string) => void;
}

const charts: readonly ChartDefinition[] = [
  {
    title: 'Requests',
    format: formatRate,
    series: [{ field: 'requests', label: 'per second', colour: 'plot' }],
  },
  {
    title: 'Errors',
    format: formatRate,
    series: [
      { field: 'store_errors', label: 'failed/s', colour: 'trouble' },
      { field: 'client_errors', label: 'client errors/s', colour: 'faint' },
      { field: 'conflicts', label: 'conflicts/s', colour: 'faint', isDashed: true },
    ],
  },
  {
    title: 'Latency',
    format: formatLatency,
    series: [
      { field: 'p50_ms', label: 'p50', colour: 'plot' },
      { field: 'p99_ms', label: 'p99', colour: 'faint', isDashed: true },
    ],
  },
];

const rankings = [
  { name: 'busiest', title: 'Busiest keys', unit: 'requests', format: formatCount },
  { name: 'contended', title: 'Contended keys', unit: 'updates', format: formatCount },
  { name: 'largest', title: 'Largest values', unit: 'size', format: formatSize },
] as const;
const rankedKeysMax = 5;

export function Overview({ snapshot, ring, onOpen }: OverviewProps): JSX.Element {
  const { cluster, traffic, user } = snapshot;
  if (traffic === undefined || cluster === undefined)
    return (
      <p class="facts">
        Choose a key from the list, or type its name in the search box and press Enter.
        {user?.monitor === false && ' The overview of traffic and nodes needs the monitor permission.'}
      </p>
    );
  const unreported = traffic.nodes.filter(({ resources }) => resources === null).map(({ id }) => id);
  const nodes = cluster.members.map((member) => ({
    member,
    isMaster: isMaster(member, snapshot),
    resources: isAway(member) ? null : (traffic.nodes.find(({ id }) => id === member.id)?.resources ?? null),
  }));
  return (
    <div class="overview" tabIndex={0} role="group" aria-label="Traffic and nodes">
      <h2 class="unseen">Overview</h2>
      <div class="cards">
        {charts.map((definition) => (
          <Chart key={definition.title} definition={definition} traffic={traffic} />
        ))}
        {rankings.map((ranking) => (
          <HotKeys key={ranking.name} {...ranking} {...traffic.hot_keys[ranking.name]} onOpen={onOpen} />
        ))}
        <div class="resources">
          <Table columns={nodeColumns} rows={nodes} keyOf={({ member }) => member.id} />
        </div>
        {ring !== undefined && (
          <section aria-label="Ring">
            <h3>Ring</h3>
            <RingView layout={ring} members={cluster.members} />
          </section>
        )}
      </div>
      {unreported.length > 0 && (
        <p class="faint">
          The charts and keys lack the traffic of {joinNames(unreported)}, which did not report.
        </p>
      )}
    </div>
  );
}

type HotKeysProps = (typeof rankings)[number] &
  TrafficPage['hot_keys']['busiest'] &
  Pick<OverviewProps, 'onOpen'>;

function HotKeys({ title, unit, format, keys, remedy, onOpen }: HotKeysProps): JSX.Element {
  return (
    <section class="hot" aria-label={title}>
      <h3>
        {title} <span class="faint">{unit}, last minute</span>
      </h3>
      {keys.length === 0 && <p class="faint">None stands out.</p>}
      <ul>
        {keys.slice(0, rankedKeysMax).map(({ value, notable, ...key }) => {
          const name = toName(key);
          return (
            <li key={name} class={notable ? 'notable' : ''}>
              <button type="button" class="plain mono" title={formatName(name)} onClick={() => onOpen(name)}>
                <KeyLabel name={name} />
              </button>
              <span>{format(Math.round(value))}</span>
              <Meter share={value / (keys[0]?.value ?? 1)} />
            </li>
          );
        })}
      </ul>
      {keys.some(({ notable }) => notable) && <p class="small faint">{remedy}</p>}
    </section>
  );
}

type Resources = NonNullable<TrafficPage['nodes'][number]['resources']>;

interface NodeRow {
  readonly member: Member;
  readonly isMaster: boolean;
  readonly resources: Resources | null;
}

const nodeColumns: readonly Column<NodeRow>[] = [
  {
    title: 'Node',
    isRowHeader: true,
    cell: (row) => <MemberLabel member={row.member} isMaster={row.isMaster} />,
  },
  resourceColumn('CPU', ({ cpu }) => (
    <span title="100 % is one core">
      {Math.round(100 * cpu)} % <Meter share={cpu} />
    </span>
  )),
  resourceColumn('Memory', (resources) => formatSize(resources.memory_bytes)),
  { ...resourceColumn('Data', (resources) => formatSize(resources.data_bytes)), className: 'n wide' },
  resourceColumn('Disk', ({ disk_free_bytes: free, disk_size_bytes: size }) =>
    free === null || size === null ? (
      '–'
    ) : (
      <span title={`The disk has ${formatSize(size)}`}>
        {formatSize(free)} free<span class="wide">, {Math.round(100 * (1 - free / size))} % used</span>{' '}
        <Meter share={1 - free / size} />
      </span>
    ),
  ),
];

function resourceColumn(title: string, cell: Column<Resources>['cell']): Column<NodeRow> {
  return { title, className: 'n', cell: ({ resources }) => (resources === null ? '–' : cell(resources)) };
}

/** A bar that illustrates the figure beside it. */
function Meter({ share }: { readonly share: number }): JSX.Element {
  return <i class="meter" style={{ backgroundSize: `${Math.round(100 * share)}% 100%` }} />;
}
