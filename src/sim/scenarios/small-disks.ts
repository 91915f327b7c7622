/**
 * Scenario: small, fixed-size disks fill up. While nodes crash, clients write until all writes are refused, and then delete nearly all
 * values. The nodes must accept writes again without operator intervention, and must not lose any acknowledged value.
 */

import { checkAcknowledgedWritesSurvive } from '../checkers/acknowledged-writes-survive.ts';
import { attributePurgedDeletes } from '../clients/purged-deletes.ts';
import type { WriteOperation } from '../clients/history.ts';
import { SimClient } from '../clients/sim-client.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import type { World } from '../kernel/simulation.ts';
import { createPlannedCluster } from '../plans/planned-cluster.ts';
import { withMajorityReads, type SwarmPlan } from '../plans/swarm-plan.ts';
import type { SimCluster } from '../sim-cluster.ts';
import type { SimNode } from '../sim-node.ts';
import { mixedCacheConfig, MixedLoad } from './mixed-load.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import {
  toViolations,
  startTimeoutMicros,
  runWithFaults,
  type ClientScenarioContext,
} from './fault-phase.ts';

const coveragePoints = ['log log.full', 'log log.writable', 'store.compacted'];

const segmentBytesMax = 8_192;
/** Free space on each disk once its node has started. */
const freeBytes = 8 * segmentBytesMax;
const valueBytes = 1_000;
const retainedKeyCount = 5;
/** The disks count as full after this many consecutive refused writes, provided that some node also reports a full disk. */
const refusalsMax = 6;
const valuesMax = 300;
/** Minimum pause between faults of the same kind. With more frequent faults, hardly any write would succeed. */
const faultPauseMicrosMin = 3_000_000;
const attemptsMax = 200;
const attemptPauseMicros = 250_000;
const recoveryTimeoutMicros = 120_000_000;

export const smallDisks: Scenario = { name: 'small-disks', coveragePoints, adaptPlan, runScenario };

function adaptPlan(plan: SwarmPlan): SwarmPlan {
  const { faults } = plan;
  return {
    ...withMajorityReads(plan),
    scenario: 'small-disks',
    faultPauseMicros: Math.max(plan.faultPauseMicros, faultPauseMicrosMin),
    durability: { mode: 'always' },
    segmentBytesMax,
    compactionDeadBytesMin: 4 * segmentBytesMax,
    checkpointAfterBytes: Math.max(plan.checkpointAfterBytes, segmentBytesMax),
    frailNodes: 0,
    faults: {
      ...faults,
      // These faults are disabled, because undoing them would lift the disk size limit or take hours of simulated time.
      fullDisks: false,
      diskErrors: false,
      readErrors: false,
      clockSteps: false,
      clockStepsOfAll: false,
      bitRot: false,
      oldDisks: false,
      emptyDisks: false,
    },
  };
}

async function runScenario({ world, plan, openStore, history }: ScenarioRun): Promise<ScenarioReport> {
  const cluster = createPlannedCluster(world, plan, openStore, mixedCacheConfig(plan));
  const random = world.random.fork('small disks');
  await cluster.startAll(startTimeoutMicros);
  for (const { disk } of cluster.nodes) disk.capacityBytes = disk.usedBytes + freeBytes;
  const writer = new Writer({ world, cluster, plan, history, random });
  let keyCount = 0;
  const mixedLoad = new MixedLoad({ world, cluster, plan });
  const fillAndDelete = async (): Promise<void> => {
    keyCount = await writer.fill('value');
    for (let index = retainedKeyCount; index < keyCount; index++)
      await writer.writeWithRetries('delete', `value-${index}`);
  };
  const faultCount = await runWithFaults({ world, cluster, plan }, () =>
    mixedLoad.runAlongside(fillAndDelete),
  );
  const faultPhaseHistory = [...history.operations];
  const errors: string[] = [];
  if (!(await cluster.startAll(startTimeoutMicros)))
    errors.push('a node did not start', ...cluster.failedStarts);
  const describeState = ({ store }: SimNode): string =>
    `${store?.status().state}, doubt ${store?.status().lossReason}`;
  // Also wait for `lossReason` to clear. A node whose disk filled up right after startup has not run anti-entropy yet.
  // Until it does, its "not found" does not count toward a read quorum.
  const hasRecovered = (): boolean =>
    cluster.nodes.every(
      ({ store }) => store?.status().state === 'open' && store.status().lossReason === false,
    );
  if (!(await cluster.waitUntil(hasRecovered, recoveryTimeoutMicros))) {
    const states = cluster.nodes.map((node) => `${node.id} is ${describeState(node)}`);
    errors.push(
      `the nodes did not recover after ${keyCount} values were written and nearly all deleted: ${states.join(', ')}`,
    );
  }
  // `keyCount` includes writes that reached no disk because of faults, so it can exceed the capacity.
  const valueCapacity = (freeBytes * plan.nodes) / (plan.quorum.n * valueBytes);
  const firstFillCount = Math.floor(Math.min(keyCount, valueCapacity));
  // Expect only a third as many values to fit again, because the tombstones still occupy space.
  const expectedCount = Math.floor(firstFillCount / 3);
  const refillCount = await writer.fill('again', expectedCount);
  if (refillCount < expectedCount)
    errors.push(
      `only ${refillCount} values fit after the deletes, although ${firstFillCount} fit originally`,
    );
  // Lift the size limit before the final reads. A disk may be full again, and a read may need to write its result back to other replicas.
  for (const { disk } of cluster.nodes) disk.capacityBytes = Number.POSITIVE_INFINITY;
  // With a sloppy quorum, a read can miss a write until its hint is delivered.
  const hasNoHints = (): boolean => cluster.nodes.every(({ store }) => store?.hints().length === 0);
  await cluster.waitUntil(() => hasRecovered() && hasNoHints(), recoveryTimeoutMicros);
  const client = new SimClient({ world, history, random: random.fork('last reads') });
  const finalReads = await Promise.all(
    Array.from({ length: keyCount }, (_, index) => client.get(random.pick(cluster.nodes), `value-${index}`)),
  );
  return {
    violations: [
      ...toViolations('full-disks-free-themselves', errors),
      ...checkAcknowledgedWritesSurvive({
        history: faultPhaseHistory,
        finalReads: attributePurgedDeletes(finalReads, history.operations),
      }),
      ...(await mixedLoad.check()),
    ],
    operations: history.operations.length,
    acknowledged: faultPhaseHistory.filter((operation) => operation.end?.outcome.kind === 'stored').length,
    faults: faultCount,
  };
}

/** A client that sends each write to a random node. */
class Writer {
  readonly #world: World;
  readonly #cluster: SimCluster;
  readonly #random: SimRandom;
  readonly #client: SimClient;

  constructor(options: ClientScenarioContext) {
    this.#world = options.world;
    this.#cluster = options.cluster;
    this.#random = options.random.fork('writer');
    this.#client = new SimClient({ ...options, random: this.#random.fork('travel') });
  }

  /** Writes values to new keys until the disks are full, or `countMax` keys have been tried. Returns the number of keys tried. */
  async fill(keyPrefix: string, countMax = valuesMax): Promise<number> {
    const isFull = (): boolean => this.#cluster.nodes.some(({ store }) => store?.status().state === 'full');
    let consecutiveRefusals = 0;
    let index = 0;
    for (; index < countMax && (consecutiveRefusals < refusalsMax || !isFull()); index++) {
      const isStored = await this.#write('put', `${keyPrefix}-${index}`);
      consecutiveRefusals = isStored ? 0 : consecutiveRefusals + 1;
      if (!isStored) await this.#world.sleep(attemptPauseMicros);
    }
    return index;
  }

  async writeWithRetries(kind: WriteOperation['kind'], key: string): Promise<void> {
    for (let attempt = 0; attempt < attemptsMax && !(await this.#write(kind, key)); attempt++) {
      await this.#world.sleep(attemptPauseMicros);
    }
  }

  async #write(kind: WriteOperation['kind'], key: string): Promise<boolean> {
    const node = this.#random.pick(this.#cluster.nodes);
    const client = this.#client;
    const { end } = await (kind === 'put' ? client.put(node, key, valueBytes) : client.delete(node, key));
    return end?.outcome.kind === 'stored';
  }
}
