/**
 * Scenario: clients write in one of two regions and read in both, while nodes crash and the regions are partitioned (`two-regions.ts`). The
 * region that accepts writes is the home region, and the other is its follower. In half of the runs some keys become active-active during
 * the run, and clients write them in both regions.
 *
 * Afterwards the follower may lose some or all of its disks. Alternatively, the home region is lost, and clients fail over to the follower.
 * The former home region then restarts on its old disks. Its nodes must exit, because the region has been removed. Finally the region
 * restarts on empty disks, as a follower.
 *
 * At the end all replicas in both regions must hold the same versions, and the tombstone GC watermark must have passed the last write. The
 * home region must have every acknowledged write and delete. No surviving region may lose a write of its own clients, and writes that had
 * reached both regions must survive the loss of one region. Unless the quorum is sloppy, reads in each region must be monotonic.
 */

import { acknowledgedWritesSurvive } from '../checkers/acknowledged-writes-survive.ts';
import type { Violation } from '../checkers/broken-promise.ts';
import { deletesStay } from '../checkers/deletes-stay.ts';
import { everythingIsServed } from '../checkers/everything-is-served.ts';
import { followersNeverGoBack } from '../checkers/followers-never-go-back.ts';
import { readsNeverGoBack } from '../checkers/reads-never-go-back.ts';
import { replicasConverge } from '../checkers/replicas-converge.ts';
import { withForgottenDeletes } from '../clients/forgotten-deletes.ts';
import { dotRead, History, type Operation, type ReadOperation } from '../clients/history.ts';
import { RegionClients } from '../clients/region-clients.ts';
import { SimClient } from '../clients/sim-client.ts';
import { keyNames, runWorkload } from '../clients/workload.ts';
import { errorMessageOf } from '../../core/errors.ts';
import { formatDot } from '../../core/record/dot.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import type { World } from '../kernel/simulation.ts';
import { isSloppy, type SwarmPlan } from '../plans/swarm-plan.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { withFloors } from './deletes-stay.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import { TwoRegions } from './two-regions.ts';
import { startWithinMicros } from './under-faults.ts';

const rarePaths = [
  'regions.cut-for-long',
  'regions.follower-lost-disks',
  'regions.follower-lost-all',
  'regions.home-lost',
  'regions.fetched',
  'regions.sent',
  'regions.freed',
  'regions.reached',
];

/** What is lost after the fault injection phase. Each run picks one entry at random. */
const losses = ['follower', 'none', 'home', 'none', 'some disks', 'none', 'none', 'none'] as const;
const equalWithinMicros = 60_000_000;
const endedWithinMicros = 60_000_000;

export const regions: Scenario = { name: 'regions', rarePaths, planFrom: withTwoRegions, play };

/**
 * Adjusts the seed's plan for two clusters of equal size, with a fast-advancing tombstone GC watermark. All nodes run the current release.
 */
function withTwoRegions(drawn: SwarmPlan): SwarmPlan {
  const { upgradedAtMicros: _, ...plan } = withFloors(drawn);
  const { workload } = plan;
  const operationsPerClient = Math.ceil(workload.operationsPerClient / 2);
  return { ...plan, scenario: 'regions', workload: { ...workload, operationsPerClient } };
}

async function play(run: ScenarioRun): Promise<ScenarioReport> {
  const { world, plan, history } = run;
  const story = new RegionStory(run);
  const { eu, us } = story;
  const troubles = await story.meet();
  const ofFollower = new History();
  const free = world.random.fork('free keys');
  const freed = free.below(2) === 0 ? free.pick(['key-', 'key-0']) : undefined;
  const keys = keyNames(plan.workload).filter((key) => key.startsWith(freed ?? ''));
  const clients = [
    new RegionClients({ world, cluster: eu, history, random: free.fork('eu'), keys }),
    new RegionClients({ world, cluster: us, history: ofFollower, random: free.fork('us'), keys }),
  ];
  const { workload } = plan;
  const faults = await story.underFaults(() =>
    Promise.all([
      runWorkload({ world, cluster: eu, workload, history }),
      ...(freed === undefined
        ? [story.readIn(us, ofFollower)]
        : [
            story.free(freed, free),
            runWorkload({ world, cluster: us, workload, history: ofFollower }),
            ...clients.map((each) => each.writeInBoth(20)),
            clients[0]?.changeKeys(20),
          ]),
    ]),
  );
  let [home, follower, ofHome] = [eu, us, history];
  const fate = story.random.pick(losses);
  let lost: readonly Operation[] = [];
  if (fate === 'follower' || fate === 'some disks') {
    lost = ofFollower.operations;
    troubles.push(...(await story.loseDisksOfFollower(fate === 'follower')));
  } else if (fate === 'home') {
    lost = history.operations;
    troubles.push(...(await story.loseHome()));
    troubles.push(...(await story.endHome()));
    [home, follower, ofHome] = [us, eu, new History()];
    await runWorkload({ world, cluster: us, workload, history: ofHome });
    troubles.push(...(await story.startAnew(us, eu)));
  }
  troubles.push(...(await story.rest()));
  const mayBeLost = new Set(
    lost.filter((operation) => !clients.some(({ reached }) => reached.has(operation))),
  );
  const judged = { home, follower, ofHome, first: history, ofFollower, freed, mayBeLost, troubles };
  return {
    broken: [...(await story.judge(judged)), ...(home === eu ? await story.mixed.judge() : [])],
    operations: history.operations.length,
    acknowledged: history.operations.filter(({ end }) => end?.outcome.kind === 'stored').length,
    faults,
  };
}

class RegionStory extends TwoRegions {
  readonly #world: World;
  readonly #plan: SwarmPlan;

  constructor(run: ScenarioRun) {
    super(run);
    this.#world = run.world;
    this.#plan = run.plan;
  }

  /** Makes the keys with this prefix active-active, retrying until enough nodes are available. */
  async free(prefix: string, random: SimRandom): Promise<void> {
    await this.#world.sleep(random.skewed(0, 10_000_000));
    const client = new SimClient({
      world: this.#world,
      history: new History(),
      random: random.fork('command'),
    });
    for (let tries = 0; tries < 40; tries++) {
      const freed = await client.call(random.pick(this.eu.nodes), async (api) => {
        const wanted = api.members.regions.moveKeys(new Map([[prefix, 'any']]));
        return await wanted.then(
          () => ({ kind: 'done' }),
          () => ({ kind: 'failed' }),
        );
      });
      if (freed.kind === 'done') return this.#world.sometimes.count('regions.freed');
      await this.#world.sleep(500_000);
    }
  }

  async readIn(cluster: SimCluster, history: History): Promise<void> {
    const random = this.random.fork('reads');
    const client = new SimClient({ world: this.#world, history, random: random.fork('travel') });
    const keys = keyNames(this.#plan.workload);
    for (let read = 0; read < 60; read++) {
      await this.#world.sleep(random.skewed(0, 600_000));
      await client.get(random.pick(cluster.nodes), random.pick(keys));
    }
  }

  /** Wipes the disks of the follower region: on all nodes if `areAll` is set, and otherwise on all nodes except one. */
  async loseDisksOfFollower(areAll: boolean): Promise<string[]> {
    this.#world.sometimes.count(areAll ? 'regions.follower-lost-all' : 'regions.follower-lost-disks');
    await this.#world.sleep(this.random.skewed(0, 5_000_000));
    if (areAll) return await this.startAnew(this.eu, this.us);
    for (const node of this.us.nodes.slice(1)) node.replaceDisk();
    return [];
  }

  /** Restarts the nodes of `follower` on empty disks, and makes that region follow `home`. */
  async startAnew(home: SimCluster, follower: SimCluster): Promise<string[]> {
    for (const node of follower.nodes) node.replaceDisk();
    return await this.meet(home, follower);
  }

  /** Powers off the home region, and fails over to its follower. */
  async loseHome(): Promise<string[]> {
    this.#world.sometimes.count('regions.home-lost');
    // Let replication run for a random time. Writes that are still unreplicated after that are lost with the home region.
    await this.us.startAll(startWithinMicros);
    await this.#world.sleep(this.random.skewed(0, 10_000_000));
    this.eu.powerLoss('lose');
    const regions = this.us.nodes[0]?.api?.members.regions;
    try {
      await regions?.remove({ name: 'eu', acceptLoss: true });
      return [];
    } catch (error) {
      return [`could not remove the home region: ${errorMessageOf(error)}`];
    }
  }

  /** Restarts nodes of the removed home region on their old disks, and checks that they exit. */
  async endHome(): Promise<string[]> {
    const { nodes } = this.eu;
    for (const node of nodes.slice(this.random.below(nodes.length))) this.eu.start(node);
    await this.#world.sleep(1_000_000);
    const haveEnded = (): boolean => nodes.every(({ isRunning }) => !isRunning);
    const areGone = await this.eu.waitUntil(haveEnded, endedWithinMicros, 200_000);
    this.eu.failedStarts.length = 0;
    return areGone ? [] : ['nodes of the removed home region did not exit'];
  }

  async judge({
    home,
    follower,
    ofHome,
    first,
    ofFollower,
    freed,
    mayBeLost,
    troubles,
  }: {
    readonly home: SimCluster;
    readonly follower: SimCluster;
    readonly ofHome: History;
    /** Operations in the original home region, before any failover. */
    readonly first: History;
    readonly ofFollower: History;
    /** The prefix of active-active keys. */
    readonly freed: string | undefined;
    /** Operations in the region that lost its data, except writes that had already reached the other region. */
    readonly mayBeLost: ReadonlySet<Operation>;
    readonly troubles: readonly string[];
  }): Promise<Violation[]> {
    const { quorum } = this.#plan;
    const all = [...new Set([first, ofFollower, ofHome])].flatMap(({ operations }) => operations);
    const certain = all.filter((operation) => !mayBeLost.has(operation));
    const others = all.filter((operation) => !ofHome.operations.includes(operation));
    const readQuorumsMeet = 2 * quorum.r > quorum.n;
    const here = await this.#readAll(home, ofHome);
    const there = await this.#readAll(follower, new History());
    const judged = withForgottenDeletes(ofHome.operations, ofHome.operations, others);
    const isFree = ({ key }: Operation): boolean => freed !== undefined && key.startsWith(freed);
    const writtenThere = ofFollower.operations.filter(isFree);
    const judgedThere = withForgottenDeletes(writtenThere, writtenThere, first.operations);
    // Wait for the regions to converge, since each region purges expired values at a slightly different time.
    await home.waitUntil(() => this.areEqual(), equalWithinMicros, 200_000);
    return [
      ...acknowledgedWritesSurvive({
        history: certain,
        finalReads: withForgottenDeletes(here, certain, [...mayBeLost]),
      }),
      ...(isSloppy(this.#plan)
        ? []
        : [
            ...deletesStay({ history: judged, readQuorumsMeet }),
            ...readsNeverGoBack({ history: judged, readQuorumsMeet }),
            ...readsNeverGoBack({ history: judgedThere, readQuorumsMeet }),
            ...followersNeverGoBack({ reads: ofFollower.operations, writes: all }),
          ]),
      ...replicasConverge({ copies: [], sums: this.sums() }),
      ...regionsShowTheSame(here, there),
      ...everythingIsServed({ troubles, finalOperations: [...here, ...there], withinMicros: 10_000_000 }),
    ];
  }

  async #readAll(cluster: SimCluster, history: History): Promise<readonly ReadOperation[]> {
    const random = this.random.fork('last reads');
    const client = new SimClient({ world: this.#world, history, random: random.fork('travel') });
    return await Promise.all(
      keyNames(this.#plan.workload).map((key) => client.get(random.pick(cluster.nodes), key)),
    );
  }
}

function regionsShowTheSame(
  here: readonly ReadOperation[],
  there: readonly ReadOperation[],
): readonly Violation[] {
  const shown = (read: ReadOperation | undefined): string => {
    const dot = read?.end?.outcome.kind === 'found' ? dotRead(read) : undefined;
    return dot === undefined ? 'nothing' : formatDot(dot);
  };
  return here.flatMap((read, index) => {
    const [one, other] = [shown(read), shown(there[index])];
    if (one === other) return [];
    const message = `the home region has ${one}, but its follower has ${other}`;
    return [{ guarantee: 'regions-show-the-same', key: read.key, message }];
  });
}
