/**
 * An operator starts, kills and wipes nodes, and edits their node lists, in any order. No acknowledged write is lost, and the cluster ends
 * up merged, or reports two sides. `SEEDS=500` runs more seeds, and `SEED=7,9` only those.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { id } from '../../../../test/support/replica/membership-helpers.ts';
import { asInProduction, isMerged, numbersTo, start } from '../../../../test/support/replica/older-data.ts';
import { append, editOwnFile, floorLagMs } from '../../../../test/support/replica/shrunk-cluster.ts';
import {
  bytes,
  kill,
  second,
  withSimCluster,
  type SimHarness,
} from '../../../../test/support/replica/sim-harness.ts';
import { seedSweep } from '../../../../test/support/sweeps.ts';
import { crc32 } from '../../../core/bytes/crc32.ts';
import { allTokens } from '../../../core/ring/token.ts';
import { silentObserver } from '../../../ports/observer.ts';
import { SimDisk } from '../../../sim/disk/sim-disk.ts';
import { ProcessScope } from '../../../sim/kernel/process-scope.ts';
import { SimClock } from '../../../sim/kernel/sim-clock.ts';
import type { SimRandom } from '../../../sim/kernel/sim-random.ts';
import type { SimNode } from '../../../sim/sim-node.ts';
import { openLogStore } from '../../../storage/log-store.ts';

const stepCount = 8;
/** The log events that begin a phase of a merge. */
const phaseEvents = [
  'lineage.fenced',
  'lineage.joined',
  'lineage.diverged',
  'dropped-node.rejoining',
  'node.restarted',
];

class Operator {
  /** What has happened, for the message of a failure. */
  readonly story: string[] = [];
  readonly #harness: SimHarness;
  readonly #random: SimRandom;
  readonly #all: readonly number[];
  /** Each write has a key of its own, or appends to a list, so no write replaces another. */
  #acknowledged: string[] = [];
  #writeCount = 0;
  /** The nodes that have had a disk without a cluster id. */
  readonly #newcomers: Set<number>;
  #hasNewcomerRunEdited = false;

  constructor(harness: SimHarness) {
    this.#harness = harness;
    this.#random = harness.world.random.fork('operator');
    this.#all = numbersTo(harness.cluster.nodes.length);
    this.#newcomers = new Set(
      this.#all.filter((number) => harness.machine(number).api?.members.record.id === undefined),
    );
  }

  /** Empty nodes that start with a list of only themselves found a cluster of their own. Its id rules out a merge, even without writes. */
  get hasFoundedSecondCluster(): boolean {
    const ids = this.#harness.cluster.nodes.flatMap(({ api }) => api?.members.record.id ?? []);
    return this.#hasNewcomerRunEdited && new Set(ids).size > 1;
  }

  /** The same, if the first cluster had data but no id yet. A node that is about to get the id looks alike, so this is judged last. */
  get hasLeftNodeWithoutId(): boolean {
    const ids = this.#harness.cluster.nodes.map(({ api }) => api?.members.record.id);
    return this.#hasNewcomerRunEdited && this.#writeCount > 0 && new Set(ids).size > 1;
  }

  async act(): Promise<void> {
    const actions = [
      () => this.#stop(this.#pickSome()),
      () => this.#cutPower(),
      () => this.#wipe(),
      () => this.#edit(this.#pickSome(), this.#pickSmallerSize()),
      () => this.#editAll(this.#pickSmallerSize()),
      () => this.#edit(this.#pickSome(), this.#all.length),
      () => this.#editAll(this.#all.length),
      () => this.#partition(),
    ];
    await this.#random.pick(actions)();
    const listed = this.#all.filter(
      (number) => number <= this.#harness.machine(number).config.members.length,
    );
    await this.#start(listed.filter(() => this.#random.below(4) > 0));
    if (this.#random.below(3) === 0) await this.#crashInNextPhase();
    else await this.#wait(this.#random.pick([0.2, 1, 3, 8]));
  }

  async write(): Promise<void> {
    // Two sides conflict only if both update the same list, so a round that writes at all goes through every node.
    const kinds = ['plain', 'list0', 'list1'].filter(() => this.#random.below(3) > 0);
    const requests = kinds.flatMap((kind) => this.#all.map((through) => ({ kind, through })));
    const writes = requests.map(async ({ kind, through }) => {
      const item = `<${++this.#writeCount}>`;
      const key = kind === 'plain' ? item : kind;
      const isStored =
        key === item
          ? (await this.#harness.machine(through).api?.put({ key: bytes(key), value: bytes(item) }))?.kind ===
            'stored'
          : await append(this.#harness, through, { key, item });
      if (!isStored) return;
      this.#acknowledged.push(item);
      this.#note(`n${through} acknowledges ${item} in ${key}`);
    });
    // A node that restarts may never answer.
    await Promise.race([Promise.all(writes), this.#harness.world.sleep(2 * second)]);
  }

  /** Starts all nodes with the full list, in any order. */
  async finish(): Promise<void> {
    this.#harness.cluster.network.heal();
    this.#note('the network heals');
    const edited = this.#all.filter((number) => this.#isEdited(number));
    this.#edit(edited, this.#all.length);
    await this.#start(this.#all);
  }

  async assertNothingLost(): Promise<void> {
    assert.deepEqual(await this.#listMissing(), [], 'acknowledged writes have vanished');
  }

  async #start(numbers: readonly number[]): Promise<void> {
    const waiting = numbers.filter((number) => !this.#harness.machine(number).isRunning);
    while (waiting.length > 0) {
      const next = waiting.splice(this.#random.below(waiting.length), 1);
      this.#note(`start n${next.join()}`);
      this.#hasNewcomerRunEdited ||= next.some(
        (number) => this.#newcomers.has(number) && this.#isEdited(number),
      );
      await start(this.#harness, next, this.#random.pick([0, 0, 0.05, 1.5]));
    }
  }

  #isEdited(number: number): boolean {
    return this.#harness.machine(number).config.members.length < this.#all.length;
  }

  #stop(numbers: readonly number[]): void {
    this.#note(`kill ${numbers.join()}`);
    for (const number of numbers) kill(this.#harness.machine(number));
  }

  #cutPower(): void {
    this.#note('cut the power');
    this.#harness.cluster.cutPower('lose');
  }

  /** The writes that only the wiped disks had are excused. */
  async #wipe(): Promise<void> {
    const numbers = this.#pickSome();
    await this.assertNothingLost();
    this.#note(`wipe ${numbers.join()}`);
    for (const number of numbers) {
      this.#harness.machine(number).replaceDisk();
      this.#newcomers.add(number);
    }
    const missing = await this.#listMissing();
    this.#acknowledged = this.#acknowledged.filter((item) => !missing.includes(item));
  }

  /** A node that the edit drops keeps its file, and may run on. */
  #edit(numbers: readonly number[], size: number): void {
    const listed = numbers.filter((number) => number <= size);
    this.#note(`kill ${listed.join()}, and list ${size} nodes there`);
    for (const number of listed) editOwnFile(this.#harness, number, numbersTo(size));
  }

  #editAll(size: number): void {
    this.#cutPower();
    this.#edit(this.#all, size);
  }

  #partition(): void {
    const { network } = this.#harness.cluster;
    const side = this.#random.below(2) === 0 ? [] : this.#pickSome();
    this.#note(`cut off only [${side.join()}]`);
    network.heal();
    network.partition(side.map(id), this.#all.filter((number) => !side.includes(number)).map(id));
  }

  /** Crashes a node within a few disk operations or messages after some node has entered a phase. */
  async #crashInNextPhase(): Promise<void> {
    const { cluster, world } = this.#harness;
    const countPhases = (): number =>
      phaseEvents.reduce((sum, event) => sum + world.coverage.read(`log ${event}`), 0);
    const target = countPhases() + this.#random.between(1, 4);
    await cluster.waitUntil(() => countPhases() >= target, 3 * second, 2_000);
    const machine = this.#random.pick(cluster.nodes);
    machine.armCrash(this.#random.between(1, 30), { kind: 'powerLost', unsynced: 'lose' });
    this.#note(`crash ${machine.id}`);
    await this.#wait(0.3);
    machine.disarmCrash();
  }

  #wait(seconds: number): Promise<void> {
    return this.#harness.world.sleep(seconds * second);
  }

  #pickSome(): number[] {
    const first = this.#random.pick(this.#all);
    return this.#all.filter((number) => number === first || this.#random.below(3) === 0);
  }

  #pickSmallerSize(): number {
    return this.#all.length - this.#random.pick([1, 2]);
  }

  #note(text: string): void {
    this.story.push(`${(this.#harness.world.scheduler.nowMicros / second).toFixed(2)} ${text}`);
    this.#harness.world.note(text);
  }

  async #listMissing(): Promise<string[]> {
    const items = [...this.#acknowledged];
    if (items.length === 0) return [];
    const texts = await Promise.all(this.#harness.cluster.nodes.map((machine) => this.#readDisk(machine)));
    return items.filter((item) => !texts.some((text) => text.includes(item)));
  }

  /** The values of the records and hints on a copy of a disk, which needs no running node. */
  async #readDisk({ disk, config, hardware }: SimNode): Promise<string> {
    const { scheduler } = this.#harness.world;
    const [copy, scope, random] = [
      new SimDisk(),
      new ProcessScope('reader', scheduler),
      this.#random.fork('reader'),
    ];
    copy.replace(disk.snapshot());
    const store = await openLogStore({
      disk: copy.session(),
      clock: new SimClock({ hardware, scheduler, random, scope }),
      random,
      observer: silentObserver,
      checksum: crc32,
      partitions: config.partitions,
      durability: { mode: 'never' },
      preallocatedBytes: 2 ** 12,
    });
    const { records } = await store.readRange(allTokens, 2 ** 24);
    const hints = await Promise.all(store.hints().map(({ target, count }) => store.readHints(target, count)));
    scope.kill();
    return [...records, ...hints.flat()].map(({ version }) => new TextDecoder().decode(version.value)).join();
  }
}

function reportsTwoSides({ cluster }: SimHarness): boolean {
  return cluster.nodes.some(({ api }) => api?.peers().some(({ divergence }) => divergence !== undefined));
}

function describeNodes({ cluster }: SimHarness): string[] {
  return cluster.nodes.map(({ id: nodeId, api }) => {
    const peers = api?.peers().map((peer) => `${peer.id} ${peer.divergence ?? (peer.up ? 'up' : 'down')}`);
    const gap = JSON.stringify(api?.antiEntropy().authorityGap);
    return `${nodeId}: lineage ${api?.provisionalLineage?.phase}, in doubt ${gap}, peers ${peers?.join(', ')}`;
  });
}

const { SEED, SEEDS = 12 } = process.env;
for (const seed of SEED === undefined ? seedSweep(Number(SEEDS), 2) : SEED.split(',').map(Number)) {
  const [nodes, hasClients] = [seed % 2 === 0 ? 3 : 5, seed % 3 !== 0];
  test(`a random operator of ${nodes} nodes ${hasClients ? 'destroys no acknowledged write' : 'without clients splits no cluster'}, seed ${seed} [slow]`, (t) => {
    const options = {
      ...{ ...asInProduction, nodes, seed, partitions: 8 },
      started: seed % 5 < 2 ? 0 : nodes,
      quorumMode: seed % 7 < 3 ? 'strict' : 'sloppy',
      timing: seed % 11 < 4 ? {} : { floorMs: 1_000, floorLagMs },
    } as const;
    return withSimCluster(options, async (harness) => {
      const { cluster, world } = harness;
      const operator = new Operator(harness);
      try {
        for (const _ of numbersTo(stepCount)) {
          if (hasClients) await operator.write();
          await operator.act();
        }
        await operator.finish();
        const isSettled = (): boolean =>
          isMerged(harness) || operator.hasFoundedSecondCluster || (hasClients && reportsTwoSides(harness));
        await cluster.waitUntil(isSettled, 60 * second, second / 2);
        // A floor that passes a write drops it only now.
        if (hasClients) await world.sleep(8 * second);
        await operator.assertNothingLost();
        const hasSettled = await cluster.waitUntil(isSettled, 30 * second, second / 2);
        assert.ok(hasSettled || operator.hasLeftNodeWithoutId, 'the cluster has not merged');
      } catch (error) {
        t.diagnostic([...operator.story, ...describeNodes(harness), ...cluster.failedStarts].join('\n'));
        throw error;
      }
    });
  });
}
