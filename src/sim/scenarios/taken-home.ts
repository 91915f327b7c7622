/**
 * A forced failover. The region `us` becomes the home region of the `list-` keys, so it now coordinates their updates. Their former home
 * region, `eu`, is unreachable but still running. Afterwards `us` must not lose any update that it has executed. Clients of `eu` also write
 * a pair of keys in transactions, and `us` must never apply such a transaction to only one of the keys.
 */

import type { ListOperation } from '../checkers/changes-form-one-line.ts';
import type { Violation } from '../checkers/broken-promise.ts';
import { SimClient } from '../clients/sim-client.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import type { SimNode } from '../sim-node.ts';
import type { ScenarioRun } from './scenario.ts';
import type { TwoRegions } from './two-regions.ts';

const prefix = 'list-';
const pair = [`${prefix}pair-0`, `${prefix}pair-1`] as const;
const steps = 50;
const filledWithinMicros = 15_000_000;
const triesMax = 60;
const triedAgainMicros = 500_000;

export class TakenHome {
  readonly #run: ScenarioRun;
  readonly #stage: TwoRegions;
  readonly #random: SimRandom;
  readonly #client: SimClient;
  /**
   * The ids of the transactions on the key pair. Transactions are paused just before the network is partitioned. Otherwise the partition
   * could begin when only one key of a transaction has been replicated.
   */
  readonly #steps: number[] = [];
  #areStepsResting = false;
  #isTaken = false;

  constructor(run: ScenarioRun, stage: TwoRegions) {
    this.#run = run;
    this.#stage = stage;
    this.#random = stage.random.fork('taken home');
    this.#client = new SimClient({ ...run, random: this.#random.fork('travel') });
  }

  /** Waits until the initial replication to `us` has finished. Only then can `us` become a home region. */
  async untilFilled(): Promise<void> {
    const { eu, us } = this.#stage;
    const isFilled = ({ api }: SimNode): boolean => {
      const [status] = api?.members.regions.status() ?? [];
      return status?.isAuthoritative === true && status.up.length === us.nodes.length;
    };
    // Wait until all nodes of `us` have told each other that they have no data yet.
    await this.#run.world.sleep(3_000_000);
    await us.waitUntil(() => eu.nodes.every(isFilled), filledWithinMicros);
  }

  async take(): Promise<void> {
    await Promise.all([this.#changePair(), this.#takeHome()]);
  }

  async #changePair(): Promise<void> {
    const { eu, us } = this.#stage;
    const random = this.#random.fork('pair');
    for (let step = 1; step <= steps; step++) {
      await this.#run.world.sleep(random.skewed(0, 1_000_000));
      if (this.#isTaken && random.below(4) === 0) await this.#append(random.pick(us.nodes), -step, [pair[0]]);
      if (this.#areStepsResting) continue;
      this.#steps.push(step);
      await this.#append(random.pick(eu.nodes), step, pair);
    }
  }

  /**
   * Appends an id to the list under each key, in one transaction. Resolves to the new lists, or to undefined if the transaction is not
   * acknowledged.
   */
  async #append(
    node: SimNode,
    id: number,
    keys: readonly string[],
  ): Promise<readonly (readonly number[])[] | undefined> {
    const names = keys.map((key) => encoder.encode(key));
    const outcome = await this.#client.call(node, (api) =>
      api.updateKeys({
        key: names[0] ?? new Uint8Array(0),
        keys: names,
        decide: (heldBy) => {
          const lists = names.map((key) => [...idsIn(heldBy(key)?.value), id]);
          const mutations = names.map((key, index) => {
            const value = encoder.encode(lists[index]?.join(' '));
            return { key, mutation: { kind: 'put', value } as const };
          });
          return { mutations, result: lists };
        },
      }),
    );
    return outcome.kind === 'done' ? outcome.result : undefined;
  }

  async #takeHome(): Promise<void> {
    const { world } = this.#run;
    const { us } = this.#stage;
    const random = this.#random.fork('force');
    await world.sleep(random.skewed(0, 3_000_000));
    this.#areStepsResting = true;
    const restsFromMicros = world.scheduler.nowMicros;
    const hasSteps = ({ api }: SimNode): boolean => {
      const [status] = api?.members.regions.status() ?? [];
      return (status?.localLag?.ms ?? Infinity) * 1_000 < world.scheduler.nowMicros - restsFromMicros;
    };
    const haveArrived = await us.waitUntil(() => us.nodes.every(hasSteps), filledWithinMicros);
    this.#stage.cut();
    this.#areStepsResting = !haveArrived;
    if (!haveArrived) this.#steps.length = 0;
    for (let tries = 0; tries < triesMax && !this.#isTaken; tries++) {
      await world.sleep(triedAgainMicros);
      const taken = await this.#client.call(random.pick(us.nodes), (api) =>
        api.members.regions.moveKeys(new Map([[prefix, 'us']]), { acceptLoss: true }).then(
          () => ({ kind: 'taken' }),
          () => ({ kind: 'refused' }),
        ),
      );
      this.#isTaken = taken.kind === 'taken';
    }
    if (this.#isTaken) world.sometimes.count('home-requests.taken');
    await world.sleep(random.skewed(0, 10_000_000));
    this.#stage.mend();
  }

  /** Checks the final version of each list. Call it once both regions are quiescent. */
  async judge(operations: readonly ListOperation[], decidedByUs: ReadonlySet<number>): Promise<Violation[]> {
    const lists = new Map(operations.flatMap(({ key, shown }) => (shown ? [[key, shown.list]] : [])));
    const lost = operations.filter(({ id, key }) => decidedByUs.has(id) && !lists.get(key)?.includes(id));
    return [
      ...lost.map(({ id, key }) => {
        const message = `region us applied update #${id}, but the final list is [${lists.get(key)?.join(' ')}]`;
        return { guarantee: 'taken-homes-lose-nothing', key, message };
      }),
      ...(await this.#halves()).map((message) => {
        return { guarantee: 'taken-homes-get-no-halves', key: pair[0], message };
      }),
    ];
  }

  /** Finds partly applied transactions. It runs one more transaction to read both lists of the pair atomically. */
  async #halves(): Promise<string[]> {
    const { eu, us } = this.#stage;
    // The failover to `us` may have failed because too few nodes were up.
    const { nodes } = this.#isTaken ? us : eu;
    for (let tries = 0; tries < triesMax; tries++) {
      const [one, other] = (await this.#append(this.#random.pick(nodes), 0, pair)) ?? [];
      if (one !== undefined && other !== undefined) {
        const halves = this.#steps.filter((id) => one.includes(id) !== other.includes(id));
        return halves.map((id) => `transaction ${id} was applied to only one key`);
      }
      await this.#run.world.sleep(triedAgainMicros);
    }
    return ['the key pair can no longer be updated'];
  }
}

const encoder = new TextEncoder();

function idsIn(value: Uint8Array | undefined): readonly number[] {
  return value === undefined ? [] : new TextDecoder().decode(value).split(' ').map(Number);
}
