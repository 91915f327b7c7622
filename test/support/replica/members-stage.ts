/** Helpers for tests that change the cluster's membership and then inspect the nodes' data. */

import assert from 'node:assert/strict';
import type { NodeId } from '../../../src/core/config.ts';
import type { ClusterMember } from '../../../src/core/ring/cluster-record.ts';
import {
  keyOf,
  playOnStage,
  second,
  someValue,
  type Stage,
  type StageOptions,
} from './stage-harness-contract.ts';

export const keys = 60;
export const id = (number: number): NodeId => `n${number}` as NodeId;

export function newMember(number: number): ClusterMember {
  return { id: id(number), weight: 1, zone: '', address: '', clients: '', disk: '' };
}

export async function join(stage: Stage, number: number, through = 1): Promise<void> {
  const member = newMember(number);
  const record = await stage.node(through).members.join([member]);
  stage.cluster.start(stage.cluster.addJoinedMember(member, record));
  await until(stage, () => stage.cluster.nodes.at(-1)?.isServing === true);
  // Wait for all nodes to learn of the change.
  await stage.world.sleep(second);
}

export async function until(stage: Stage, condition: () => boolean, seconds = 60): Promise<void> {
  assert.ok(await stage.cluster.waitUntil(condition, seconds * second), 'it comes to pass');
}

/** Applies the pending membership plan, and waits until partition ownership has changed. */
export async function apply(stage: Stage, through = 1, acceptLoss = false): Promise<void> {
  const { members } = stage.node(through);
  await members.apply({ version: members.plan().version, acceptLoss });
  await until(stage, () => members.record.next === undefined);
}

/** Returns the number of records on each serving node. */
export function heldBy({ cluster }: Stage): Record<string, number> {
  return Object.fromEntries(
    cluster.nodes.flatMap(({ id: node, store }) => (store ? [[node, store.status().keys]] : [])),
  );
}

export async function writeAll(stage: Stage, through: number): Promise<void> {
  for (let index = 0; index < keys; index++) {
    const outcome = await stage.node(through).put({ key: keyOf(index), value: someValue });
    assert.equal(outcome.kind, 'stored');
  }
}

/** Runs the test body `story` on a cluster to which all test keys have been written. */
export function playWritten(options: StageOptions, story: (stage: Stage) => Promise<void>): Promise<void> {
  return playOnStage(options, async (stage) => {
    await writeAll(stage, 1);
    await story(stage);
  });
}

/** Like `playWritten`, but n4 joins the cluster before `story` runs. It owns no partitions yet. */
export function playJoined(options: StageOptions, story: (stage: Stage) => Promise<void>): Promise<void> {
  return playWritten(options, async (stage) => {
    await join(stage, 4);
    await story(stage);
  });
}

export async function assertAllFound(stage: Stage, numbers: readonly number[]): Promise<void> {
  for (const number of numbers) {
    for (let index = 0; index < keys; index++) {
      const { kind } = await stage.node(number).get({ key: keyOf(index) });
      assert.equal(kind, 'found', `${index} through n${number}`);
    }
  }
}
