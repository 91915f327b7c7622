/**
 * Scenario: clients in two regions update the same lists. Each list has a home region, which executes all its updates. Nodes in the other
 * region forward updates there. Meanwhile nodes crash in both regions, the regions are partitioned from each other, and one list changes
 * its home region. The contents of the lists show whether each update took effect at most once, and whether its reply was correct.
 *
 * In a third of the runs, a forced failover to the region `us` replaces the planned change of home region (`taken-home.ts`).
 */

import { changesFormOneLine, type ListOperation } from '../checkers/changes-form-one-line.ts';
import { SimClient } from '../clients/sim-client.ts';
import type { NodeApi } from '../../replica/node-api.ts';
import type { UpdateOutcome } from '../../replica/requests/api/update-request.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import { isSloppy, withMajorityReads, type SwarmPlan } from '../plans/swarm-plan.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { changeList, ListClient, type ListRequest } from './agreed-changes.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import { TakenHome } from './taken-home.ts';
import { TwoRegions } from './two-regions.ts';
import { brokenBy } from './under-faults.ts';

const rarePaths = [
  'home.answered',
  'home.away',
  'home.unknown',
  'home.came-again',
  'home-requests.sent-astray',
  'home-requests.moved',
  'home-requests.taken',
  'regions.adopted',
];

/** The keys of the lists. The second list is stored as a B+tree. */
const keys = ['list-0', 'list-1'] as const;
const clientsOfRegion = 3;
const changesPerClient = 30;
const movesTried = 8;
const lastTries = 60;
/** Timeout for a forwarded update. It is longer than any update takes in its home region. */
const answerMsMax = 6_000;
const service = 'lists';

export const homeRequests: Scenario = { name: 'home-requests', rarePaths, planFrom, play };

/**
 * Removes upgrades and large clock jumps from the random plan. A list can change its home region only after the new region's clocks have
 * caught up with the list's timestamps. After a large jump, that would take hours.
 */
function planFrom(drawn: SwarmPlan): SwarmPlan {
  const { upgradedAtMicros: _, ...plan } = withMajorityReads(drawn);
  const timing = { ...plan.timing, requestTimeoutMs: Math.min(plan.timing.requestTimeoutMs, 1_000) };
  const faults = { ...plan.faults, clockSteps: false, clockStepsOfAll: false };
  return { ...plan, scenario: 'home-requests', timing, faults };
}

async function play(run: ScenarioRun): Promise<ScenarioReport> {
  const stage = new TwoRegions(run);
  const lists = new DistantLists(run, stage);
  const taken = stage.random.fork('force').below(3) === 0 ? new TakenHome(run, stage) : undefined;
  const troubles = await stage.meet();
  await taken?.untilFilled();
  const faults = await stage.underFaults(
    () => Promise.all([lists.work(taken !== undefined), taken === undefined ? lists.move() : taken.take()]),
    { hasCuts: taken === undefined },
  );
  troubles.push(...(await stage.rest()), ...(await lists.end()));
  const { operations, decidedByUs } = lists;
  return {
    broken: [
      ...(taken === undefined ? changesFormOneLine(operations) : await taken.judge(operations, decidedByUs)),
      ...brokenBy('requests-reach-their-home', troubles),
      ...(await stage.mixed.judge()),
    ],
    operations: operations.length,
    acknowledged: operations.filter(({ endMicros }) => endMicros !== undefined).length,
    faults,
  };
}

/** The workload: clients in both regions update all lists, regardless of each list's home region. */
class DistantLists {
  readonly operations: ListOperation[] = [];
  /** The ids of the updates that were executed in the region `us`. */
  readonly decidedByUs = new Set<number>();
  readonly #run: ScenarioRun;
  readonly #stage: TwoRegions;
  readonly #served = new WeakSet<NodeApi>();

  constructor(run: ScenarioRun, stage: TwoRegions) {
    this.#run = run;
    this.#stage = stage;
  }

  async work(areAppendsOnly: boolean): Promise<void> {
    const { eu, us } = this.#stage;
    const kinds = areAppendsOnly
      ? (['append'] as const)
      : (['append', 'append', 'append', 'begin', 'replace', 'delete'] as const);
    const workIn = async (cluster: SimCluster, stream: string): Promise<void> => {
      const random = this.#stage.random.fork(stream);
      const client = this.#client(cluster.nodes, random);
      for (let done = 0; done < changesPerClient; done++) {
        await this.#run.world.sleep(random.skewed(0, 400_000));
        await client.do(random.pick(keys), random.pick(kinds));
      }
    };
    const numbers = Array.from({ length: clientsOfRegion }, (_, index) => index);
    await Promise.all(
      numbers.flatMap((index) => [workIn(eu, `client here ${index}`), workIn(us, `client there ${index}`)]),
    );
  }

  /** Moves the second list to another home region from time to time. A move needs all nodes to be up. */
  async move(): Promise<void> {
    const { world } = this.#run;
    const { eu, us } = this.#stage;
    const random = this.#stage.random.fork('moves');
    const client = new SimClient({ ...this.#run, random: random.fork('travel') });
    for (let tries = 0; tries < movesTried; tries++) {
      await world.sleep(random.skewed(0, 3_000_000));
      const [from, to] = random.below(2) === 0 ? [eu, 'us'] : [us, 'eu'];
      const moved = await client.call(random.pick(from.nodes), (api) =>
        api.members.regions.moveKeys(new Map([[keys[1], to]])).then(
          () => ({ kind: 'moved' }),
          () => ({ kind: 'refused' }),
        ),
      );
      if (moved.kind === 'moved') world.sometimes.count('home-requests.moved');
    }
  }

  /** Checks that each list can be updated through both regions after the faults. Returns an error message for each update that fails. */
  async end(): Promise<string[]> {
    const { eu, us, random } = this.#stage;
    const troubles: string[] = [];
    for (const { nodes } of [us, eu, us]) {
      const client = this.#client(nodes, random.fork('last changes'));
      for (const key of keys) {
        let isDone = false;
        // Retry, because after a move the new home region may need a moment before it accepts updates.
        for (let tries = 0; tries < lastTries && !isDone; tries++) {
          if (tries > 0) await this.#run.world.sleep(500_000);
          isDone = (await client.do(key, 'append')).shown !== undefined;
        }
        if (!isDone) troubles.push(`the final update of ${key} did not succeed`);
      }
    }
    return troubles;
  }

  #client(nodes: SimCluster['nodes'], random: SimRandom): ListClient {
    const waitUntil: SimCluster['waitUntil'] = (...how) => this.#stage.eu.waitUntil(...how);
    const { operations } = this;
    const ask: typeof changeList = (api, request) => this.#ask(api, request, random);
    return new ListClient(
      {
        ...this.#run,
        cluster: { nodes, waitUntil },
        operations,
        homes: undefined,
        ask,
        isSloppy: isSloppy(this.#run.plan),
      },
      random,
    );
  }

  /**
   * Sends an update to the region that the receiving node believes to be the key's home. One update in twenty is deliberately sent to the
   * wrong region.
   */
  async #ask(
    api: NodeApi,
    request: ListRequest,
    random: SimRandom,
  ): Promise<UpdateOutcome<readonly number[]>> {
    this.#serveAll();
    const { home, regions } = api.members.regions;
    const key = encoder.encode(request.key);
    const believed = home.remoteHomeOf(key);
    const isAstray = random.below(20) === 0;
    if (isAstray) this.#run.world.sometimes.count('home-requests.sent-astray');
    const elsewhere = believed === undefined ? regions?.others[0]?.name : undefined;
    const to = isAstray ? elsewhere : believed;
    if (to === undefined) return await this.#decide(api, request);
    const content = encoder.encode(JSON.stringify(request));
    const answer = await home.send(to, { service, key, content, timeoutMs: answerMsMax });
    if (answer.kind === 'unknown') return { ...answer, code: 'REQUEST_TIMEOUT', attempts: [] };
    if (answer.kind === 'refused') return answer;
    return JSON.parse(decoder.decode(answer.content)) as UpdateOutcome<readonly number[]>;
  }

  async #decide(api: NodeApi, request: ListRequest): Promise<UpdateOutcome<readonly number[]>> {
    const outcome = await changeList(api, request);
    const isOfUs = this.#stage.us.nodes.some((node) => node.api === api);
    if (outcome.kind === 'done' && isOfUs) this.decidedByUs.add(request.id);
    return outcome;
  }

  /** Registers the handler for forwarded updates on every serving node that lacks it, such as a node that has just restarted. */
  #serveAll(): void {
    for (const { api } of [...this.#stage.eu.nodes, ...this.#stage.us.nodes]) {
      if (api === undefined || this.#served.has(api)) continue;
      this.#served.add(api);
      api.members.regions.home.serve(service, async (content) => {
        const request = JSON.parse(decoder.decode(content)) as ListRequest;
        return encoder.encode(JSON.stringify(await this.#decide(api, request)));
      });
    }
  }
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();
