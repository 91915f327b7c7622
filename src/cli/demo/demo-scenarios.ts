/**
 * The failure scenarios of `mini-dynamo demo`. They kill and restart real node processes.
 *
 * Each scenario is a list of steps. A step checks the statement that it prints, and marks it with ✔ only if it holds. Steps poll for a
 * condition with a timeout; they never sleep for a fixed time.
 */

import { formatDuration } from '../../core/text/format-duration.ts';
import { hasStatus, formatStatus } from '../../program/api-client/key-client.ts';
import { replyFields } from '../../program/api-client/reply-fields.ts';
import { callRoute, toInspectedNode } from '../../program/api-client/typed-request.ts';
import { expect, type StepRunner } from './step-runner.ts';
import type { TemporaryCluster } from '../../testing/temporary-cluster.ts';
import { waitUntil } from '../../program/wait-until.ts';
import { selectScope } from '../../tools/backup/as-of/past-scope.ts';
import { LongTask } from '../../tools/long-task.ts';
import { KeyScope } from '../../tools/redis-migration/key-scope.ts';
import { recoverAsOf } from '../commands/restore-as-of.ts';

/** Maximum wait for hinted handoff or repair, which usually takes seconds. */
const repairTimeoutMs = 30_000;
/** The number of writes that n3 misses while it is down. The demo of the original Go implementation uses the same number. */
const missedWriteCount = 51;
const restartKeyCount = 100;

export interface DemoScenario {
  readonly title: string;
  /** Runs the steps. Resolves to false as soon as a step fails. */
  readonly run: (cluster: TemporaryCluster, runner: StepRunner) => Promise<boolean>;
}

/** Scenarios that run on one cluster, in order. */
export interface DemoPart {
  readonly cluster: Parameters<typeof TemporaryCluster.create>[0];
  readonly scenarios: readonly DemoScenario[];
}

const defaultScenarios: readonly DemoScenario[] = [
  { title: '1. A write while a node is dead reaches that node later', run: runHandoff },
  { title: '2. A deleted key does not come back', run: runDelete },
  {
    title: `3. A node that missed ${missedWriteCount} writes catches up without any client reads`,
    run: runCatchUp,
  },
  { title: '4. A restart keeps the data, after a clean stop and after a power cut', run: runRestart },
];

export const demoParts: readonly DemoPart[] = [
  { cluster: { nodes: 3 }, scenarios: defaultScenarios },
  {
    cluster: { nodes: 3, settings: { hintedHandoff: false } },
    scenarios: [
      {
        title: `5. The same ${missedWriteCount} writes with hints switched off: anti-entropy alone`,
        run: runCatchUpWithoutHints,
      },
    ],
  },
  {
    cluster: { nodes: 5 },
    scenarios: [
      {
        title: '6. With two replicas dead, a strict quorum refuses a write, and a sloppy one accepts it',
        run: runSloppyQuorum,
      },
    ],
  },
  { cluster: { nodes: 3 }, scenarios: [{ title: '7. A mistake is undone without a backup', run: runUndo }] },
];

type Step = readonly [sentence: string, action: () => Promise<void>];

async function runSteps(runner: StepRunner, list: readonly Step[]): Promise<boolean> {
  for (const [description, action] of list) {
    if (!(await runner.step(description, action))) return false;
  }
  return true;
}

function runHandoff(cluster: TemporaryCluster, runner: StepRunner): Promise<boolean> {
  const key = 'story-1';
  return runSteps(runner, [
    ['no node stores any hints', () => expectHints(cluster, ['n1', 'n2', 'n3'], (count) => count === 0)],
    ['n2 is killed (SIGKILL)', () => cluster.kill('n2')],
    ['a write is still acknowledged', () => putVia(cluster, 'n1', key, 'written without n2')],
    [
      'another node stores a hint for n2: the hint count rises',
      () => expectHints(cluster, ['n1', 'n3'], (count) => count > 0),
    ],
    ['n2 is started again', () => cluster.start('n2')],
    [
      'the hint is delivered: the hint count is back at 0',
      () => expectHints(cluster, ['n1', 'n3'], (count) => count === 0),
    ],
    [
      'n2 has the record on its own disk (read with /internal/get, which contacts no other node)',
      () => expectLocal(cluster, 'n2', key, 'written without n2'),
    ],
  ]);
}

function runDelete(cluster: TemporaryCluster, runner: StepRunner): Promise<boolean> {
  const key = 'story-2';
  return runSteps(runner, [
    ['a key is written', () => putVia(cluster, 'n1', key, 'old value')],
    ['n2 has it on its own disk', () => expectLocal(cluster, 'n2', key, 'old value')],
    ['n2 is killed (SIGKILL)', () => cluster.kill('n2')],
    ['the key is deleted while n2 is down', () => deleteVia(cluster, 'n1', key)],
    ['n2, which still has the old value, is started again', () => cluster.launch('n2')],
    [
      'no node ever returns the old value while n2 learns of the delete',
      () => expectNoStaleReads(cluster, key),
    ],
    ['n2 has the tombstone on its own disk', () => expectTombstone(cluster, 'n2', key)],
    ['the three nodes reconnect', () => cluster.waitUntilSettled()],
  ]);
}

function runCatchUp(cluster: TemporaryCluster, runner: StepRunner): Promise<boolean> {
  const keys = Array.from({ length: missedWriteCount }, (_, index) => `story-3-${index + 1}`);
  return runSteps(runner, [
    ['n3 is killed (SIGKILL)', () => cluster.kill('n3')],
    [
      `${missedWriteCount} keys are written while n3 is down`,
      async () => {
        for (const key of keys) await putVia(cluster, 'n1', key, `value of ${key}`);
      },
    ],
    ['n3 is started again', () => cluster.start('n3')],
    [
      `n3 has all ${missedWriteCount} on its own disk, although no client read them`,
      async () => {
        for (const key of keys) await expectLocal(cluster, 'n3', key, `value of ${key}`);
      },
    ],
    ['no hints are left', () => expectHints(cluster, ['n1', 'n2', 'n3'], (count) => count === 0)],
  ]);
}

function runCatchUpWithoutHints(cluster: TemporaryCluster, runner: StepRunner): Promise<boolean> {
  const keys = Array.from({ length: missedWriteCount }, (_, index) => `story-5-${index + 1}`);
  return runSteps(runner, [
    ['n3 is killed (SIGKILL)', () => cluster.kill('n3')],
    [
      `${missedWriteCount} keys are written while n3 is down, and one is deleted`,
      async () => {
        for (const key of keys) await putVia(cluster, 'n1', key, `value of ${key}`);
        await deleteVia(cluster, 'n1', 'story-5-1');
      },
    ],
    ['no node stores a hint', () => expectHints(cluster, ['n1', 'n2'], (count) => count === 0)],
    ['n3 is started again', () => cluster.start('n3')],
    [
      `n3 has fetched all ${missedWriteCount} from the others, although no client read them`,
      async () => {
        for (const key of keys.slice(1)) await expectLocal(cluster, 'n3', key, `value of ${key}`);
        await expectTombstone(cluster, 'n3', 'story-5-1');
      },
    ],
  ]);
}

async function runSloppyQuorum(cluster: TemporaryCluster, runner: StepRunner): Promise<boolean> {
  const key = 'story-6';
  const ring = await callRoute(toInspectedNode(cluster.node('n1').address), 'GET /debug/ring', {
    query: { key },
  });
  const [survivor = '', ...dead] = ring.key?.owners ?? [];
  const fallbacks = cluster.ids.filter((id) => id !== survivor && !dead.includes(id));
  const deadText = dead.join(' and ');
  return await runSteps(runner, [
    [`${deadText}, two of the key's three replicas, are killed (SIGKILL)`, () => cluster.kill(...dead)],
    [
      'a write with the default, strict quorum is refused, and changes nothing',
      async () => {
        const reply = await cluster.client(survivor).put(key, 'strict');
        const isRefused = hasStatus(reply, 503) && replyFields(reply.body).get('outcome') === 'not-applied';
        expect(isRefused, `PUT ${key} at ${survivor} returned ${formatStatus(reply)}`);
      },
    ],
    [
      'a write with ?mode=sloppy is acknowledged',
      async () => {
        const reply = await cluster.client(survivor).put(key, 'sloppy', '?mode=sloppy');
        expect(hasStatus(reply, 204), `PUT ${key} at ${survivor} returned ${formatStatus(reply)}`);
      },
    ],
    [
      `${fallbacks.join(' and ')}, which are no replicas, store hints`,
      () => expectHints(cluster, fallbacks, (count) => count >= 2),
    ],
    [`${deadText} are started again`, () => cluster.start(...dead)],
    ['the hints are delivered', () => expectHints(cluster, cluster.ids, (count) => count === 0)],
    [
      `${deadText} have the record on their own disks`,
      async () => {
        for (const id of dead) await expectLocal(cluster, id, key, 'sloppy');
      },
    ],
  ]);
}

function runRestart(cluster: TemporaryCluster, runner: StepRunner): Promise<boolean> {
  const keys = Array.from({ length: restartKeyCount }, (_, index) => `story-4-${index + 1}`);
  const writeAll = async (label: string): Promise<void> => {
    for (const key of keys) await putVia(cluster, 'n1', key, `${key} ${label}`);
  };
  const readAll = async (label: string): Promise<void> => {
    for (const key of keys) await expectRead(cluster, 'n2', key, `${key} ${label}`);
  };
  return runSteps(runner, [
    [`${restartKeyCount} keys are written`, () => writeAll('first')],
    [
      'all nodes are stopped cleanly (SIGTERM)',
      async () => {
        const outcomes = await Promise.all(cluster.ids.map((id) => cluster.stop(id)));
        expect(
          outcomes.every((outcome) => outcome === 'stopped'),
          `expected all nodes to exit cleanly, but the outcomes were: ${outcomes.join(', ')}`,
        );
      },
    ],
    ['they are started again', () => cluster.start()],
    [`all ${restartKeyCount} keys are read back`, () => readAll('first')],
    [`all ${restartKeyCount} keys are overwritten`, () => writeAll('second')],
    [
      'all nodes are killed at once (SIGKILL), right after the last acknowledgement',
      () => cluster.kill(...cluster.ids),
    ],
    ['they are started again', () => cluster.start()],
    [`all ${restartKeyCount} keys are read back with their new values`, () => readAll('second')],
  ]);
}

function runUndo(cluster: TemporaryCluster, runner: StepRunner): Promise<boolean> {
  let asOf = '';
  const noteTime = async (): Promise<boolean> => {
    const pages = await Promise.all(
      cluster.nodes.map((node) => callRoute(toInspectedNode(node.address), 'GET /debug/persist')),
    );
    const nowMs = Math.max(...pages.map(({ history }) => history?.now_ms ?? 0));
    asOf = new Date(nowMs).toISOString();
    await waitUntil(() => Promise.resolve(Date.now() > nowMs), { timeoutMs: repairTimeoutMs });
    return pages.every(({ history }) => (history?.start_ms ?? Infinity) <= nowMs);
  };
  const scope = selectScope(KeyScope.parse({ prefix: ['cart/'] }), undefined);
  return runSteps(runner, [
    ['a cart is written', () => putVia(cluster, 'n1', 'cart/1', 'apples')],
    [
      'the time is noted; every node keeps a history by default',
      async () => expect(await waitUntil(noteTime, { timeoutMs: repairTimeoutMs }), 'a node has no history'),
    ],
    ['the cart is deleted by mistake', () => deleteVia(cluster, 'n2', 'cart/1')],
    ['a wrong cart is written', () => putVia(cluster, 'n2', 'cart/2', 'pears')],
    [
      'restore --as-of <that time> --prefix cart/ brings back one key, and deletes the other',
      async () => {
        const options = { config: cluster.local.configPath, asOf };
        const { report } = await recoverAsOf(new LongTask(), scope, options, () => undefined);
        const { created, deleted } = report.tallies;
        expect(created.count === 1 && deleted.count === 1, report.format({ isDryRun: false }));
      },
    ],
    ['the cart is read again', () => expectRead(cluster, 'n3', 'cart/1', 'apples')],
  ]);
}

async function putVia(cluster: TemporaryCluster, id: string, key: string, value: string): Promise<void> {
  const reply = await cluster.client(id).put(key, value);
  expect(hasStatus(reply, 204), `PUT ${key} at ${id} returned ${formatStatus(reply)}`);
}

async function deleteVia(cluster: TemporaryCluster, id: string, key: string): Promise<void> {
  const reply = await cluster.client(id).delete(key);
  expect(hasStatus(reply, 204), `DELETE ${key} at ${id} returned ${formatStatus(reply)}`);
}

async function expectRead(cluster: TemporaryCluster, id: string, key: string, value: string): Promise<void> {
  const reply = await cluster.client(id).get(key);
  expect(hasStatus(reply, 200), `GET ${key} at ${id} returned ${formatStatus(reply)}`);
  expect(
    reply.body.toString() === value,
    `GET ${key} at ${id} returned the wrong value: ${JSON.stringify(reply.body.toString())}`,
  );
}

/** Waits until the total number of hints on the nodes in `ids` satisfies `condition`. */
async function expectHints(
  cluster: TemporaryCluster,
  ids: readonly string[],
  condition: (count: number) => boolean,
): Promise<void> {
  let count = 0;
  const isMet = await waitUntil(
    async () => {
      const counts = await Promise.all(ids.map((id) => cluster.client(id).fetchHintCount()));
      count = counts.reduce((sum, nodeCount) => sum + nodeCount, 0);
      return condition(count);
    },
    { timeoutMs: repairTimeoutMs },
  );
  expect(
    isMet,
    `the hint count on ${ids.join(' and ')} is still ${count} after ${formatDuration(repairTimeoutMs)}`,
  );
}

async function expectLocal(cluster: TemporaryCluster, id: string, key: string, value: string): Promise<void> {
  const client = cluster.client(id);
  let actual = 'nothing';
  const found = await waitUntil(
    async () => {
      const record = await client.fetchLocalRecord(key);
      actual = record.kind === 'value' ? record.value.toString() : record.kind;
      return actual === value;
    },
    { timeoutMs: repairTimeoutMs },
  );
  expect(
    found,
    `expected the value of ${key} on ${id} within ${formatDuration(repairTimeoutMs)}, but found ${JSON.stringify(actual)}`,
  );
}

async function expectTombstone(cluster: TemporaryCluster, id: string, key: string): Promise<void> {
  let actual = '';
  const found = await waitUntil(
    async () => {
      actual = (await cluster.client(id).fetchLocalRecord(key)).kind;
      return actual === 'tombstone';
    },
    { timeoutMs: repairTimeoutMs },
  );
  expect(
    found,
    `expected a tombstone for ${key} on ${id} within ${formatDuration(repairTimeoutMs)}, but found: ${actual}`,
  );
}

/** Reads the key from every node repeatedly until n2 has the tombstone. Fails if any read returns the deleted value. */
async function expectNoStaleReads(cluster: TemporaryCluster, key: string): Promise<void> {
  let readCount = 0;
  const responders = new Set<string>();
  const hasTombstone = await waitUntil(
    async () => {
      for (const id of cluster.ids) {
        const reply = await cluster.client(id).get(key);
        // A node that has just started replies with 503 until it has connected to its peers.
        if (hasStatus(reply, 503)) continue;
        responders.add(id);
        expect(hasStatus(reply, 404), `GET ${key} at ${id} returned ${formatStatus(reply)}`);
        readCount += 1;
      }
      if (responders.size < cluster.ids.length) return false;
      return (await cluster.client('n2').fetchLocalRecord(key)).kind === 'tombstone';
    },
    { timeoutMs: repairTimeoutMs },
  );
  expect(
    responders.size === cluster.ids.length,
    `only ${[...responders].join(', ')} answered a read of ${key}`,
  );
  expect(
    hasTombstone,
    `n2 still has the old value after ${readCount} reads and ${formatDuration(repairTimeoutMs)}`,
  );
}
