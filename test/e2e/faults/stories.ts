/**
 * Fault scenarios ("stories") that each inject one kind of fault into real nodes under load. A story asserts what clients must see during
 * its fault. The guarantees common to all stories are checked afterwards (`check-run.ts`).
 */

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';

import { waitUntil } from '../../../src/program/wait-until.ts';
import { until } from '../../support/wait.ts';
import { waitTimeoutMs } from '../wait-timeout.ts';
import { timing, type FaultCluster, type FaultClusterOptions } from './fault-cluster.ts';
import type { RecordedLoad } from './recorded-load.ts';

export interface Story {
  readonly name: string;
  readonly title: string;
  readonly options?: FaultClusterOptions;
  /** The R and W quorum of every request; two of three by default. */
  readonly quorum?: number;
  /** Whether clients also mix plain writes and atomic updates on the same keys (`mixed-load.ts`). */
  readonly mixesWrites?: boolean;
  /** The guarantees that this story is expected to violate, to prove that the checkers detect such violations. */
  readonly breaks?: readonly string[];
  run(cluster: FaultCluster, load: RecordedLoad): Promise<void>;
}

const warmUpMs = 300;
const outlastMs = 3 * timing.peerDownAfterMs;
const minuteMs = 60_000;

const partition: Story = {
  name: 'partition',
  title: 'during a partition the majority serves and the isolated node refuses, and both recover',
  async run(cluster, load) {
    await sleep(warmUpMs);
    await cluster.network.isolate('n3');
    const since = load.mark;
    await sleep(outlastMs);
    await expectStored(cluster, load, since, ['n1', 'n2']);
    // Requests to the isolated node fail only after the request timeout, so wait for the failures.
    const isRefusing = (): boolean =>
      ['refused', 'unavailable'].every((kind) => load.outcomes('n3', since).has(kind));
    await waitUntil(() => Promise.resolve(isRefusing()), { timeoutMs: waitTimeoutMs });
    assert.ok(isRefusing(), `the lonely node answered ${describe(load.outcomes('n3', since))}`);
    const alone = load.outcomes('n3', since);
    for (const kind of ['stored', 'found', 'missing']) {
      assert.equal(alone.get(kind) ?? 0, 0, `the lonely node answered ${kind}`);
    }
    await expectHits(cluster);
    await cluster.network.heal();
    await expectRecovery(cluster, load);
  },
};

const oneWay: Story = {
  name: 'one-way',
  title: 'a link that loses 30 % one way, and then everything, stops no client',
  async run(cluster, load) {
    await sleep(warmUpMs);
    const since = load.mark;
    await cluster.network.hurt('n1', 'n2', { kind: 'loss', percent: 30 });
    await sleep(outlastMs);
    await expectStored(cluster, load, since, cluster.ids);
    await expectHits(cluster);
    const cut = load.mark;
    await cluster.network.hurt('n1', 'n2', { kind: 'drop' });
    await sleep(outlastMs);
    await expectStored(cluster, load, cut, cluster.ids);
    await cluster.network.heal();
    await expectRecovery(cluster, load);
  },
};

const pause: Story = {
  name: 'pause',
  title: 'a replica that is paused for longer than its peers wait gets the missed writes from hints',
  async run(cluster, load) {
    await sleep(warmUpMs);
    cluster.pause('n2');
    const since = load.mark;
    await sleep(outlastMs);
    await expectStored(cluster, load, since, ['n1', 'n3']);
    const isHinted = async (): Promise<boolean> =>
      (await cluster.client('n1').fetchHintCount()) + (await cluster.client('n3').fetchHintCount()) > 0;
    const hinted = await waitUntil(isHinted, { timeoutMs: waitTimeoutMs });
    assert.ok(hinted, 'nobody keeps a hint for the node that is stopped');
    cluster.resume('n2');
    await expectRecovery(cluster, load);
  },
};

const resets: Story = {
  name: 'resets',
  title: 'connections that are reset in mid-frame come back, and nothing is lost',
  async run(cluster, load) {
    const since = load.mark;
    for (let round = 0; round < 3; round++) {
      await sleep(warmUpMs);
      await cluster.network.hurt('n1', 'n2', { kind: 'reset' });
      await cluster.network.hurt('n2', 'n1', { kind: 'reset' });
      await sleep(300);
      await expectHits(cluster);
      await cluster.network.heal();
    }
    await expectRecovery(cluster, load);
    await expectStored(cluster, load, since, cluster.ids);
  },
};

const clocks: Story = {
  name: 'clocks',
  title: 'a clock that is set far off is outvoted, and clocks that were all wrong block no client',
  async run(cluster, load) {
    await sleep(warmUpMs);
    for (const offsetMs of [300, -60 * minuteMs, 10 * minuteMs]) {
      cluster.setClock('n3', offsetMs);
      const since = load.mark;
      await sleep(1_000);
      for (const id of cluster.ids) {
        const refusals = [...load.outcomes(id, since).keys()].filter((name) => name.startsWith('CLOCK'));
        assert.deepEqual(refusals, [], `${id} with the clock of n3 ${offsetMs} ms off`);
      }
      await expectStored(cluster, load, since, cluster.ids);
    }
    for (const id of cluster.ids) cluster.setClock(id, 8 * 60 * minuteMs);
    await sleep(3_000);
    for (const id of cluster.ids) cluster.resetClock(id);
    await expectRecovery(cluster, load);
  },
};

const weakQuorum: Story = {
  name: 'weak-quorum',
  title: 'quorums that do not intersect violate the guarantees of strict quorums, and the checkers detect it',
  quorum: 1,
  breaks: ['reads-never-go-back', 'keys-are-registers'],
  async run(cluster, load) {
    await sleep(warmUpMs);
    await cluster.network.isolate('n3');
    const since = load.mark;
    await sleep(outlastMs);
    await expectStored(cluster, load, since, cluster.ids);
  },
};

export const stories: readonly Story[] = [partition, oneWay, pause, resets, clocks, weakQuorum];

async function expectStored(
  cluster: FaultCluster,
  load: RecordedLoad,
  since: number,
  ids: readonly string[],
): Promise<void> {
  for (const id of ids) {
    const stored = (): number => load.outcomes(id, since).get('stored') ?? 0;
    await waitUntil(() => Promise.resolve(stored() > 0), { timeoutMs: waitTimeoutMs });
    assert.ok(
      stored() > 0,
      `${id} stored nothing: ${describe(load.outcomes(id, since))}\n${cluster.allLogs()}`,
    );
  }
}

/** Checks that every node accepts writes from now on. */
async function expectRecovery(cluster: FaultCluster, load: RecordedLoad): Promise<void> {
  await expectStored(cluster, load, load.mark, cluster.ids);
}

async function expectHits(cluster: FaultCluster): Promise<void> {
  const isHit = async (): Promise<boolean> => (await cluster.network.hitPackets()) > 0;
  await until(isHit, 'no packet met the fault');
}

function describe(outcomes: ReadonlyMap<string, number>): string {
  return [...outcomes].map(([kind, count]) => `${count} ${kind}`).join(', ') || 'nothing was asked';
}
