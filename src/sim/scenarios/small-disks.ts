/**
 * Scenario: small, fixed-size disks fill up. While nodes crash, clients write until all writes are refused, and then delete nearly all
 * values. The nodes must accept writes again without operator intervention, and must not lose any acknowledged value.
 */

import { acknowledgedWritesSurvive } from '../checkers/acknowledged-writes-survive.ts';
import { withForgottenDeletes } from '../clients/forgotten-deletes.ts';
import type { WriteOperation } from '../clients/history.ts';
import { SimClient } from '../clients/sim-client.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import type { World } from '../kernel/simulation.ts';
import { plannedCluster } from '../plans/planned-cluster.ts';
import { withMajorityReads, type SwarmPlan } from '../plans/swarm-plan.ts';
import type { SimCluster } from '../sim-cluster.ts';
import type { SimNode } from '../sim-node.ts';
import { mixedCaches, MixedLoad } from './mixed-load.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import { brokenBy, startWithinMicros, workUnderFaults, type StageWithClients } from './under-faults.ts';

const rarePaths = ['log log.full', 'log log.writable', 'store.compacted'];

const segmentBytesMax = 8_192;
/** Free space on each disk once its node has started. */
const roomBytes = 8 * segmentBytesMax;
const valueBytes = 1_000;
const keysKept = 5;
/** The disks count as full after this many consecutive refused writes, provided that some node also reports a full disk. */
const refusalsMax = 6;
const valuesMax = 300;
/** Minimum pause between faults of the same kind. With more frequent faults, hardly any write would succeed. */
const faultPauseMicrosMin = 3_000_000;
const attemptsMax = 200;
const attemptPauseMicros = 250_000;
const freeWithinMicros = 120_000_000;

export const smallDisks: Scenario = { name: 'small-disks', rarePaths, planFrom: withSmallDisks, play };

function withSmallDisks(plan: SwarmPlan): SwarmPlan {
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

async function play({ world, plan, openStore, history }: ScenarioRun): Promise<ScenarioReport> {
  const cluster = plannedCluster(world, plan, openStore, mixedCaches(plan));
  const random = world.random.fork('small disks');
  await cluster.startAll(startWithinMicros);
  for (const { disk } of cluster.nodes) disk.capacityBytes = disk.usedBytes + roomBytes;
  const writer = new Writer({ world, cluster, plan, history, random });
  let count = 0;
  const mixed = new MixedLoad({ world, cluster, plan });
  const fillAndDelete = async (): Promise<void> => {
    count = await writer.fill('value');
    for (let number = keysKept; number < count; number++) await writer.insist('delete', `value-${number}`);
  };
  const faults = await workUnderFaults({ world, cluster, plan }, () => mixed.beside(fillAndDelete));
  const faulty = [...history.operations];
  const troubles: string[] = [];
  if (!(await cluster.startAll(startWithinMicros)))
    troubles.push('a node did not start', ...cluster.failedStarts);
  const stateOf = ({ store }: SimNode): string =>
    `${store?.status().state}, doubt ${store?.status().lossReason}`;
  // Also wait for `lossReason` (the store may lack data) to clear. A node whose disk filled up right after startup has not run anti-entropy yet.
  // Until it does, its "not found" does not count toward a read quorum.
  const isFree = (): boolean => cluster.nodes.every((node) => stateOf(node) === 'open, doubt false');
  if (!(await cluster.waitUntil(isFree, freeWithinMicros))) {
    const states = cluster.nodes.map((node) => `${node.id} is ${stateOf(node)}`);
    troubles.push(
      `the nodes did not recover after ${count} values were written and nearly all deleted: ${states.join(', ')}`,
    );
  }
  // `count` includes writes that reached no disk because of faults, so it can exceed the capacity.
  const capacity = (roomBytes * plan.nodes) / (plan.quorum.n * valueBytes);
  const fitted = Math.floor(Math.min(count, capacity));
  // Expect only a third as many values to fit again, because the tombstones still occupy space.
  const wanted = Math.floor(fitted / 3);
  const again = await writer.fill('again', wanted);
  if (again < wanted)
    troubles.push(`only ${again} values fit after the deletes, although ${fitted} fit originally`);
  // Lift the size limit before the final reads. A disk may be full again, and a read may need to write its result back to other replicas.
  for (const { disk } of cluster.nodes) disk.capacityBytes = Number.POSITIVE_INFINITY;
  await cluster.waitUntil(isFree, freeWithinMicros);
  const client = new SimClient({ world, history, random: random.fork('last reads') });
  const finalReads = await Promise.all(
    Array.from({ length: count }, (_, number) => client.get(random.pick(cluster.nodes), `value-${number}`)),
  );
  return {
    broken: [
      ...brokenBy('full-disks-free-themselves', troubles),
      ...acknowledgedWritesSurvive({
        history: faulty,
        finalReads: withForgottenDeletes(finalReads, history.operations),
      }),
      ...(await mixed.judge()),
    ],
    operations: history.operations.length,
    acknowledged: faulty.filter((operation) => operation.end?.outcome.kind === 'stored').length,
    faults,
  };
}

/** A client that sends each write to a random node. */
class Writer {
  readonly #world: World;
  readonly #cluster: SimCluster;
  readonly #random: SimRandom;
  readonly #client: SimClient;

  constructor(options: StageWithClients) {
    this.#world = options.world;
    this.#cluster = options.cluster;
    this.#random = options.random.fork('writer');
    this.#client = new SimClient({ ...options, random: this.#random.fork('travel') });
  }

  /** Writes values to new keys until the disks are full, or `countMax` keys have been tried. Returns the number of keys tried. */
  async fill(name: string, countMax = valuesMax): Promise<number> {
    const isFull = (): boolean => this.#cluster.nodes.some(({ store }) => store?.status().state === 'full');
    let refused = 0;
    let number = 0;
    for (; number < countMax && (refused < refusalsMax || !isFull()); number++) {
      const isStored = await this.#write('put', `${name}-${number}`);
      refused = isStored ? 0 : refused + 1;
      if (!isStored) await this.#world.sleep(attemptPauseMicros);
    }
    return number;
  }

  async insist(kind: WriteOperation['kind'], key: string): Promise<void> {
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
