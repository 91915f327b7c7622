/**
 * A forced failover. The region `us` becomes the home region of the `list-` keys, so it now coordinates their updates. Their former home
 * region, `eu`, is unreachable but still running. Afterwards `us` must not lose any update that it has executed. Clients of `eu` also write
 * a pair of keys in transactions, and `us` must never apply such a transaction to only one of the keys.
 */

import type { ListOperation } from '../checkers/updates-are-linearizable.ts';
import type { Violation } from '../checkers/violation.ts';
import { SimClient } from '../clients/sim-client.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import type { SimNode } from '../sim-node.ts';
import type { ScenarioRun } from './scenario.ts';
import type { RegionPair } from './region-pair.ts';

const prefix = 'list-';
const keyPair = [`${prefix}pair-0`, `${prefix}pair-1`] as const;
const transactionCount = 50;
const replicationTimeoutMicros = 15_000_000;
const attemptsMax = 60;
const retryMicros = 500_000;

export class ForcedFailover {
  readonly #run: ScenarioRun;
  readonly #regionPair: RegionPair;
  readonly #random: SimRandom;
  readonly #client: SimClient;
  /**
   * The ids of the transactions on the key pair. Transactions are paused just before the network is partitioned. Otherwise the partition
   * could begin when only one key of a transaction has been replicated.
   */
  readonly #transactionIds: number[] = [];
  #areTransactionsPaused = false;
  #hasFailedOver = false;

  constructor(run: ScenarioRun, regionPair: RegionPair) {
    this.#run = run;
    this.#regionPair = regionPair;
    this.#random = regionPair.random.fork('taken home');
    this.#client = new SimClient({ ...run, random: this.#random.fork('travel') });
  }

  /** Waits until the initial replication to `us` has finished. Only then can `us` become a home region. */
  async waitForInitialReplication(): Promise<void> {
    const { eu, us } = this.#regionPair;
    const isReplicated = ({ api }: SimNode): boolean => {
      const [status] = api?.members.regions.status() ?? [];
      return status?.isAuthoritative === true && status.up.length === us.nodes.length;
    };
    // Wait until all nodes of `us` have told each other that they have no data yet.
    await this.#run.world.sleep(3_000_000);
    await us.waitUntil(() => eu.nodes.every(isReplicated), replicationTimeoutMicros);
  }

  async run(): Promise<void> {
    await Promise.all([this.#updateKeyPair(), this.#failOver()]);
  }

  async #updateKeyPair(): Promise<void> {
    const { eu, us } = this.#regionPair;
    const random = this.#random.fork('pair');
    for (let id = 1; id <= transactionCount; id++) {
      await this.#run.world.sleep(random.skewed(0, 1_000_000));
      if (this.#hasFailedOver && random.below(4) === 0)
        await this.#append(random.pick(us.nodes), -id, [keyPair[0]]);
      if (this.#areTransactionsPaused) continue;
      this.#transactionIds.push(id);
      await this.#append(random.pick(eu.nodes), id, keyPair);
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
    const encodedKeys = keys.map((key) => encoder.encode(key));
    const outcome = await this.#client.call(node, (api) =>
      api.updateKeys({
        key: encodedKeys[0] ?? new Uint8Array(0),
        keys: encodedKeys,
        decide: (readKey) => {
          const lists = encodedKeys.map((key) => [...parseIds(readKey(key)?.value), id]);
          const mutations = encodedKeys.map((key, index) => {
            const value = encoder.encode(lists[index]?.join(' '));
            return { key, mutation: { kind: 'put', value } as const };
          });
          return { mutations, result: lists };
        },
      }),
    );
    return outcome.kind === 'done' ? outcome.result : undefined;
  }

  async #failOver(): Promise<void> {
    const { world } = this.#run;
    const { us } = this.#regionPair;
    const random = this.#random.fork('force');
    await world.sleep(random.skewed(0, 3_000_000));
    this.#areTransactionsPaused = true;
    const pausedAtMicros = world.scheduler.nowMicros;
    const isCaughtUp = ({ api }: SimNode): boolean => {
      const [status] = api?.members.regions.status() ?? [];
      return (status?.localLag?.ms ?? Infinity) * 1_000 < world.scheduler.nowMicros - pausedAtMicros;
    };
    const areCaughtUp = await us.waitUntil(() => us.nodes.every(isCaughtUp), replicationTimeoutMicros);
    this.#regionPair.partition();
    this.#areTransactionsPaused = !areCaughtUp;
    if (!areCaughtUp) this.#transactionIds.length = 0;
    for (let attempt = 0; attempt < attemptsMax && !this.#hasFailedOver; attempt++) {
      await world.sleep(retryMicros);
      const outcome = await this.#client.call(random.pick(us.nodes), (api) =>
        api.members.regions.moveKeys(new Map([[prefix, 'us']]), { acceptLoss: true }).then(
          () => ({ kind: 'taken' }),
          () => ({ kind: 'refused' }),
        ),
      );
      this.#hasFailedOver = outcome.kind === 'taken';
    }
    if (this.#hasFailedOver) world.coverage.count('home-requests.taken');
    await world.sleep(random.skewed(0, 10_000_000));
    this.#regionPair.heal();
  }

  /** Checks the final version of each list. Call it once both regions are quiescent. */
  async check(
    operations: readonly ListOperation[],
    idsAppliedInUs: ReadonlySet<number>,
  ): Promise<Violation[]> {
    const lists = new Map(operations.flatMap(({ key, result }) => (result ? [[key, result.list]] : [])));
    const lostUpdates = operations.filter(
      ({ id, key }) => idsAppliedInUs.has(id) && !lists.get(key)?.includes(id),
    );
    return [
      ...lostUpdates.map(({ id, key }) => {
        const message = `region us applied update #${id}, but the final list is [${lists.get(key)?.join(' ')}]`;
        return { guarantee: 'taken-homes-lose-nothing', key, message };
      }),
      ...(await this.#findPartialTransactions()).map((message) => {
        return { guarantee: 'taken-homes-get-no-halves', key: keyPair[0], message };
      }),
    ];
  }

  /** Finds partly applied transactions. It runs one more transaction to read both lists of the pair atomically. */
  async #findPartialTransactions(): Promise<string[]> {
    const { eu, us } = this.#regionPair;
    // The failover to `us` may have failed because too few nodes were up.
    const { nodes } = this.#hasFailedOver ? us : eu;
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const [firstList, secondList] = (await this.#append(this.#random.pick(nodes), 0, keyPair)) ?? [];
      if (firstList !== undefined && secondList !== undefined) {
        const partialIds = this.#transactionIds.filter(
          (id) => firstList.includes(id) !== secondList.includes(id),
        );
        return partialIds.map((id) => `transaction ${id} was applied to only one key`);
      }
      await this.#run.world.sleep(retryMicros);
    }
    return ['the key pair can no longer be updated'];
  }
}

const encoder = new TextEncoder();

function parseIds(value: Uint8Array | undefined): readonly number[] {
  return value === undefined ? [] : new TextDecoder().decode(value).split(' ').map(Number);
}
