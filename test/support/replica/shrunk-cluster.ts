/** Simulated clusters whose nodes file is edited to drop nodes, and later lists them again. */

import assert from 'node:assert/strict';
import type { QuorumSettings } from '../../../src/core/config.ts';
import { allTokens } from '../../../src/core/ring/token.ts';
import { id, until } from './membership-helpers.ts';
import { asInProduction, isMerged, numbersTo, put, read, start } from './older-data.ts';
import {
  bytes,
  kill,
  second,
  withSimCluster,
  type SimHarness,
  type SimHarnessOptions,
} from './sim-harness.ts';

export const floorLagMs = 3_040;
/** Long enough for the remaining nodes to raise their floors past the edit. */
export const longSeconds = 12;

/** Runs `body` on a cluster whose tombstone floor trails by seconds, and has begun to rise. */
export function withFastFloors(
  options: SimHarnessOptions,
  body: (harness: SimHarness) => Promise<void>,
): Promise<void> {
  return withSimCluster(
    { quorumMode: 'sloppy', ...asInProduction, timing: { floorMs: 300, floorLagMs }, ...options },
    async (harness) => {
      await harness.world.sleep(5 * second);
      await body(harness);
    },
  );
}

/** Cuts the power, and lists the nodes n1 to n`size`. */
export function relist({ cluster }: SimHarness, size: number, quorum?: QuorumSettings): void {
  cluster.cutPower('lose');
  cluster.changeMembers(
    numbersTo(size).map((number) => ({ id: id(number), weight: 1, zone: '' })),
    { quorum: quorum ?? defaultQuorum(size) },
  );
}

function defaultQuorum(size: number): QuorumSettings {
  return { n: Math.min(size, 3), r: Math.min(size, 2), w: Math.min(size, 2) };
}

/** Kills one node, and gives it a nodes file of its own that lists `numbers`. */
export function editOwnFile(harness: SimHarness, number: number, numbers: readonly number[]): void {
  const machine = harness.machine(number);
  const members = numbers.map((each) => ({ id: id(each), weight: 1, zone: '' }));
  kill(machine);
  machine.configure({ ...machine.config, members, quorum: defaultQuorum(numbers.length) });
}

/** Restarts some nodes one after the other, with a nodes file that lists n1 to n`size`. */
export async function rollOut(harness: SimHarness, numbers: readonly number[], size: number): Promise<void> {
  for (const number of numbers) {
    editOwnFile(harness, number, numbersTo(size));
    await start(harness, [number], 1);
  }
}

/** Restarts the cluster with the nodes n1 to n`size`. */
export async function runWith(harness: SimHarness, size: number, seconds = longSeconds): Promise<void> {
  relist(harness, size);
  await start(harness, numbersTo(size), seconds);
}

/** Appends an item to the value of a key, by an atomic update. Resolves to true if that was acknowledged. */
export async function append(
  harness: SimHarness,
  through: number,
  { key, item }: { readonly key: string; readonly item: string },
): Promise<boolean> {
  const outcome = await harness.machine(through).api?.update({
    key: bytes(key),
    decide: (current) => {
      const value = bytes(new TextDecoder().decode(current?.value) + item);
      return { mutation: { kind: 'put', value }, result: true };
    },
  });
  return outcome !== undefined && 'result' in outcome;
}

/** The numbers of the nodes that report a failed check. */
export function listApart({ cluster }: SimHarness): number[] {
  return cluster.nodes.flatMap(({ api }, index) =>
    api?.peers().some(({ divergence }) => divergence === 'shrunk') === true ? [index + 1] : [],
  );
}

export const list = 'list';

export async function appendItem(harness: SimHarness, through: number, item: string): Promise<void> {
  assert.ok(await append(harness, through, { key: list, item }));
}

export async function assertRejoined(harness: SimHarness, values: Record<string, string>): Promise<void> {
  await until(harness, () => isMerged(harness));
  await harness.world.sleep(longSeconds * second);
  for (const [key, value] of Object.entries(values)) assert.equal(await read(harness, 1, key), value, key);
  assert.equal(harness.world.coverage.read('log dropped-node.diverged'), 0);
}

/** The values on a node's disk, joined. */
export async function storedText(harness: SimHarness, number: number): Promise<string> {
  const page = await harness.machine(number).store?.readRange(allTokens, 2 ** 24);
  return (page?.records ?? []).map(({ version }) => new TextDecoder().decode(version.value)).join();
}

/** Writes, updates and deletes keys, and returns what they then read as. */
export async function churn(harness: SimHarness, value: string): Promise<Record<string, string>> {
  const values: Record<string, string> = {};
  for (const number of numbersTo(12)) {
    const [plain, atomic, deleted] = [`plain${number}`, `atomic${number}`, `deleted${value}${number}`];
    await put(harness, 1, { [plain]: value, [deleted]: value });
    assert.ok(await append(harness, 1, { key: atomic, item: value }));
    await harness.node(1).delete({ key: bytes(deleted) });
    Object.assign(values, { [plain]: value, [atomic]: await read(harness, 1, atomic), [deleted]: 'missing' });
    await harness.world.sleep(second / 2);
  }
  return values;
}

/** Asserts that each key, which has its own name as its value, is on some disk. */
export async function assertStored(harness: SimHarness, keys: readonly string[]): Promise<void> {
  const texts = await Promise.all(harness.cluster.nodes.map((_, index) => storedText(harness, index + 1)));
  const values = new Set(texts.join().split(','));
  assert.deepEqual(
    keys.filter((key) => !values.has(key)),
    [],
  );
}

/** Restarts the cluster with a nodes file that lists only these nodes. */
export async function runOnly(
  harness: SimHarness,
  numbers: readonly number[],
  quorum: QuorumSettings,
): Promise<void> {
  harness.cluster.cutPower('lose');
  harness.cluster.changeMembers(
    numbers.map((number) => ({ id: id(number), weight: 1, zone: '' })),
    { quorum },
  );
  await start(harness, numbersTo(numbers.length), longSeconds);
}

export const manyKeys = numbersTo(150).map((number) => `key${number}`);
