import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { until } from '../../test/support/frontends/test-harness.ts';
import { ManualClock } from '../../test/support/sim/manual-clock.ts';
import type { NodeId } from '../core/config.ts';
import { LatencyHistogram } from '../core/latency/latency-histogram.ts';
import { getProcessReplyBudget, ReplyBudget } from '../serving/memory/reply-budget.ts';
import { alwaysNext, ReplyAccount, Reservation } from '../serving/memory/reservation.ts';
import { createEventLoop } from '../serving/operations/event-loop.ts';
import { Traffic } from '../serving/recent/traffic.ts';
import { metrics, type MetricsSources, type ProcessStats } from './metric-table.ts';
import { renderMetrics } from './metrics-text.ts';
import { startTestNode, type TestNode } from '../../test/support/node/test-node.ts';
import { RequestDurations } from '../node/coordinator/request-durations.ts';
import { reportSampleStatus } from '../../test/support/frontends/sample-status.ts';

const processStats: ProcessStats = {
  version: '1.2.3',
  runtimeVersion: '26.0.0',
  startedWallMs: 1_699_999_000_000,
  cpuSeconds: 12.5,
  recentCpu: 0.5,
  residentBytes: 300,
  memoryLimitBytes: 512,
  socketBufferBytes: 50,
  heapBytes: 200,
  externalBytes: 100,
  connections: 9,
  eventLoopDelays: new LatencyHistogram(),
  disk: { sizeBytes: 5_000, freeBytes: 4_000 },
};

async function startSampleNode(t: TestContext): Promise<TestNode> {
  return reportSampleStatus(await startTestNode(t));
}

function linesOf(node: TestNode, sources: Partial<MetricsSources> = {}): readonly string[] {
  const certificates = { certificateExpiresMs: undefined, clientCertificateExpiresMs: undefined };
  return renderMetrics({
    node,
    traffic: new Traffic(),
    replyBudget: getProcessReplyBudget(),
    componentCounters: {},
    ...certificates,
    process: processStats,
    ...sources,
  })
    .trimEnd()
    .split('\n');
}

/** The lines that begin with one of the names. */
function linesForMetric(lines: readonly string[], ...names: readonly string[]): readonly string[] {
  return lines.filter((line) => names.some((name) => new RegExp(`^${name}[ {]`).test(line)));
}

test('each metric has its help, its type and then its samples, as Prometheus wants them', async (t) => {
  const lines = linesOf(await startSampleNode(t), {
    certificateExpiresMs: 4_000,
    clientCertificateExpiresMs: 5_000,
  });
  const sample = /^(\w+?)(?:_bucket|_sum|_count)?(?:\{\w+="[^"\\]*"(?:,\w+="[^"\\]*")*\})? [0-9.e+-]+$/;
  let current = '';
  const served: string[] = [];
  for (const [index, line] of lines.entries()) {
    const help = /^# HELP (\w+) \S.*\.$/.exec(line)?.[1];
    if (help !== undefined) {
      assert.match(lines[index + 1] ?? '', new RegExp(`^# TYPE ${help} (?:counter|gauge|histogram)$`));
      served.push((current = help));
    } else if (!line.startsWith('# TYPE')) {
      assert.equal(sample.exec(line)?.[1], current, line);
    }
  }
  assert.deepEqual(
    served,
    metrics.map(({ name }) => name),
  );
  assert.equal(new Set(served).size, served.length);
  for (const { name, type } of metrics) assert.equal(name.endsWith('_total'), type === 'counter', name);
});

test('the reply budget shows its use, and the requests that wait or are refused', async (t) => {
  const clock = new ManualClock();
  const replyBudget = new ReplyBudget(
    { bytesMax: 8e6, requestBytesMax: 8e6, waitMsMax: 1_000 },
    createEventLoop(clock),
  );
  const reserve = (): Promise<void> => new Reservation(new ReplyAccount(replyBudget), alwaysNext).wait(5e6);
  const node = await startSampleNode(t);
  const read = (): string =>
    linesOf(node, { replyBudget })
      .flatMap((line) => /^mini_dynamo_reply_budget_(.*)/.exec(line)?.[1] ?? [])
      .join(', ');
  await reserve();
  const refused = assert.rejects(reserve(), { code: 'OVERLOADED' });
  await until(() => replyBudget.waiterCount === 1);
  assert.equal(read(), 'limit_bytes 8000000, used_bytes 5000000, waiting 1, waits_total 1, refusals_total 0');
  clock.advance(1_000);
  await refused;
  assert.match(read(), /waiting 0, waits_total 1, refusals_total 1$/);
});

test('durations are histograms in seconds, by operation and outcome', async (t) => {
  const node = await startSampleNode(t);
  const durations = new RequestDurations();
  Object.defineProperty(node, 'durations', { value: durations });
  durations.forRead({ kind: 'missing', fingerprint: undefined, answered: 2, required: 2 }).add(0.75);
  durations.forWrite({ kind: 'refused', code: 'CLOCK_SKEW', message: '' }).add(7_000);
  durations.forUpdate({ kind: 'done', result: 1, dot: undefined, acknowledged: 2, required: 2 }).add(20);
  const lines = linesOf(node);
  const name = 'mini_dynamo_request_duration_seconds';
  const read = 'operation="read",outcome="ok"';
  for (const line of [
    `${name}_bucket{${read},le="0.0005"} 0`,
    `${name}_bucket{${read},le="0.001"} 1`,
    `${name}_bucket{${read},le="+Inf"} 1`,
    `${name}_sum{${read}} 0.00075`,
    `${name}_count{${read}} 1`,
    `${name}_bucket{operation="write",outcome="refused",le="5"} 0`,
    `${name}_bucket{operation="write",outcome="refused",le="+Inf"} 1`,
    `${name}_sum{operation="change",outcome="ok"} 0.02`,
    `${name}_count{operation="read",outcome="unavailable"} 0`,
  ]) {
    assert.ok(lines.includes(line), line);
  }
});

test('the metrics that alerts use are present even while they are 0', async (t) => {
  const node = await startSampleNode(t);
  node.counters = () => ({ 'puts.unknown': 3, 'admission.refused.late': 5, 'admission.refused.full': 2 });
  const names = [
    ...[
      'quorum_misses_total',
      'overload_refusals_total',
      'connections_dropped_total',
      'healthy',
      'ready',
      'members',
    ],
    ...['peers_up', 'hints', 'hint_age_seconds', 'owners_different', 'unreadable_keys', 'floor_lag_seconds'],
    ...['data_bytes', 'disk_free_bytes', 'build_info'],
  ].map((name) => `mini_dynamo_${name}`);
  const lines = linesOf(node, { componentCounters: { 'connections.dropped': 4 } });
  assert.deepEqual(linesForMetric(lines, ...names), [
    'mini_dynamo_quorum_misses_total{operation="read"} 0',
    'mini_dynamo_quorum_misses_total{operation="write"} 3',
    'mini_dynamo_quorum_misses_total{operation="change"} 0',
    'mini_dynamo_overload_refusals_total 7',
    'mini_dynamo_connections_dropped_total 4',
    'mini_dynamo_healthy 1',
    'mini_dynamo_ready{operation="read"} 1',
    'mini_dynamo_ready{operation="write"} 1',
    'mini_dynamo_members 2',
    'mini_dynamo_peers_up 1',
    'mini_dynamo_hints{target="n2"} 4',
    'mini_dynamo_hint_age_seconds{target="n2"} 90',
    'mini_dynamo_owners_different 1',
    'mini_dynamo_unreadable_keys 1',
    // One partition has a floor from 1970, the other none.
    'mini_dynamo_floor_lag_seconds 1699999999',
    'mini_dynamo_data_bytes 1000',
    'mini_dynamo_disk_free_bytes 4000',
    'mini_dynamo_build_info{version="1.2.3",node_version="26.0.0"} 1',
  ]);
});

test('a partition without a tombstone floor lags from the start of the node', async (t) => {
  const node = await startSampleNode(t);
  const floor = node.floor();
  node.floor = () => ({ ...floor, partitions: floor.partitions.filter(({ floorMs }) => floorMs === 0) });
  const lag = 'mini_dynamo_floor_lag_seconds';
  assert.deepEqual(linesForMetric(linesOf(node), lag), [`${lag} 1000`]);
  assert.deepEqual(linesForMetric(linesOf(node, { process: undefined }), lag), []);
});

test('a metric without a value is omitted, and a label is escaped so that it stays on one line', async (t) => {
  const process = { ...processStats, disk: undefined, version: 'a"b\\c\nd' };
  const lines = linesOf(await startSampleNode(t), { process });
  assert.deepEqual(linesForMetric(lines, 'mini_dynamo_disk_free_bytes'), []);
  assert.deepEqual(linesForMetric(lines, 'mini_dynamo_build_info'), [
    String.raw`mini_dynamo_build_info{version="a\"b\\c\nd",node_version="26.0.0"} 1`,
  ]);
});

test('the region lag metrics match GET /cluster/regions', async (t) => {
  const node = await startSampleNode(t);
  const lines = (): readonly string[] =>
    linesOf(node).filter((line) => line.startsWith('mini_dynamo_region_'));
  assert.deepEqual(lines(), [], 'there is no other region');
  const { regions } = node.members;
  const nodes = [{ id: 'u1' as NodeId, address: '127.0.0.1:9011' }];
  const lags = { lag: { ms: 2_000, partitions: 0 }, localLag: { ms: 61_000, partitions: 3 } };
  const other = { name: 'us', founding: 7, nodes };
  const told = {
    ...other,
    ...lags,
    up: nodes.map(({ id }) => id),
    silentMs: 0,
    problem: '',
    isAuthoritative: true,
    clockAheadMs: 0,
  };
  Object.defineProperty(regions, 'regions', { value: { here: 'eu', home: 'eu', others: [other] } });
  regions.status = () => [told];
  assert.deepEqual(lines(), [
    'mini_dynamo_region_reached{region="us"} 1',
    'mini_dynamo_region_behind_seconds{region="eu"} 61',
    'mini_dynamo_region_behind_seconds{region="us"} 2',
    'mini_dynamo_region_behind_partitions{region="eu"} 3',
    'mini_dynamo_region_behind_partitions{region="us"} 0',
  ]);
  regions.status = () => [{ ...told, up: [], localLag: undefined, lag: { ms: Infinity, partitions: 8 } }];
  assert.deepEqual(lines(), [
    'mini_dynamo_region_reached{region="us"} 0',
    'mini_dynamo_region_behind_seconds{region="us"} +Inf',
    'mini_dynamo_region_behind_partitions{region="us"} 8',
  ]);
});
