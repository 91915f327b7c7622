/** The rules of the vote on a limping node, in simulated clusters. The scenario `sick-nodes` adds Redis clients and random timing. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeId } from '../../src/core/config.ts';
import { healthyLink } from '../../src/sim/network/link-conditions.ts';
import { controls, sicknesses, type Trouble } from '../../src/sim/scenarios/sicknesses.ts';
import type { SimNode } from '../../src/sim/sim-node.ts';
import { kill, second, withSimCluster, type SimHarness } from '../support/node/sim-harness.ts';
import { withTwoRegions } from '../support/sim/two-regions.ts';

function afflict(
  { world, cluster }: SimHarness,
  node: SimNode,
  trouble: Trouble,
  seconds: number,
): Promise<void> {
  return trouble({ world, cluster, sick: [node] }, seconds * second);
}

const listMasters = (nodes: readonly SimNode[]): readonly (NodeId | undefined)[] => [
  ...new Set(nodes.map(({ api }) => api?.master.getMaster())),
];
const countStepDowns = ({ world }: SimHarness): number => world.coverage.read('node.limping');

async function makeN1Master(harness: SimHarness): Promise<void> {
  while (listMasters(harness.nodes).join() !== 'n1') {
    harness.node(2).master.failOver();
    await harness.world.sleep(0.2 * second);
  }
}

const withMasterN1: typeof withSimCluster = (options, run) =>
  withSimCluster(options, (harness) => makeN1Master(harness).then(() => run(harness)));

/** The seconds until a node is healthy again. */
async function timeReturn(harness: SimHarness, node: SimNode): Promise<number> {
  const isHealthy = (): boolean => node.api?.master.unhealthyReason() === undefined;
  const ms = await harness.timeMs(async () =>
    assert.ok(await harness.cluster.waitUntil(isHealthy, 60 * second, 100_000)),
  );
  return ms / 1_000;
}

test('a limping master gives up its roles, reports its successor, and stays a replica that is up', () =>
  withMasterN1({}, async (harness) => {
    const { node, nodes, world } = harness;
    harness.slowDown(1, 600);
    await world.sleep(4 * second);
    assert.deepEqual(listMasters(nodes), ['n2']);
    assert.match(node(1).master.unhealthyReason() ?? '', /limping: most of its peers/);
    assert.ok(node(1).master.isCutOff);
    assert.ok(node(1).readiness().ready);
    for (const { api } of nodes) {
      assert.deepEqual(api?.master.limpingMembers, ['n1']);
      assert.ok(api.master.hasSteppedDown('n1'));
      assert.ok(api.peers().every(({ up }) => up));
    }
  }));

test('a master whose heartbeats time out steps down without the verdict of its peers, and they without its word', () =>
  withMasterN1({}, async (harness) => {
    const { node, nodes, world } = harness;
    harness.slowDown(1, 2_400);
    await world.sleep(5 * second);
    assert.match(node(1).master.unhealthyReason() ?? '', /limping: its heartbeats/);
    assert.equal(node(1).master.getMaster(), undefined);
    assert.deepEqual(listMasters(nodes.slice(1)), ['n2']);
    assert.ok(node(2).master.hasSteppedDown('n1'));
  }));

type Link = readonly [from: SimNode, to: SimNode];

function listLinks(nodes: readonly SimNode[]): readonly Link[] {
  return nodes.flatMap((from) => nodes.map((to): Link => [from, to]));
}

function delayLinks({ cluster }: SimHarness, links: readonly Link[], delayMs: number): void {
  const delay = { delayMicrosMin: delayMs * 1_000, delayMicrosMax: (delayMs + 10) * 1_000 };
  for (const [from, to] of links) cluster.network.setLink(from.id, to.id, { ...healthyLink, ...delay });
}

/** Unlike a partition, this never times the connection out. */
const losesEveryFrame = { ...healthyLink, lossPerMillion: 1_000_000 };

test('a master that hears no peer loses its roles, although one peer has lost its connection too early to vote', () =>
  withMasterN1({}, async ({ cluster: { network }, node, nodes, world }) => {
    network.setLink(node(3).id, node(1).id, losesEveryFrame);
    network.block(node(2).id, node(1).id);
    network.reset(node(2).id, node(1).id);
    await world.sleep(4 * second);
    assert.deepEqual(node(2).master.laggingPeers, []);
    assert.deepEqual(node(3).master.laggingPeers, ['n1']);
    assert.ok(node(3).master.hasSteppedDown('n1'));
    assert.deepEqual(listMasters(nodes.slice(1)), ['n2']);
  }));

test('a master that hears all peers but one keeps its role', () =>
  withMasterN1({}, async (harness) => {
    harness.cluster.network.setLink(harness.node(3).id, harness.node(1).id, losesEveryFrame);
    await harness.world.sleep(8 * second);
    assert.deepEqual(listMasters(harness.nodes), ['n1']);
    assert.deepEqual(harness.node(2).master.healthyNodes, ['n1', 'n2', 'n3']);
    assert.equal(countStepDowns(harness), 0);
  }));

test('one link whose heartbeats are answered after their timeout changes no slot map', () =>
  withMasterN1({}, async (harness) => {
    const { cluster, nodes } = harness;
    delayLinks(harness, listLinks(nodes.slice(0, 2)), 900);
    const isAnyWithdrawn = (): boolean => nodes.some(({ api }) => api?.master.healthyNodes.length !== 3);
    assert.equal(await cluster.waitUntil(isAnyWithdrawn, 8 * second, 100_000), false);
  }));

test('a master whose link fills up steps down at its first lost heartbeat, although earlier ones are still answered', async () => {
  for (let phaseMs = 0; phaseMs < 500; phaseMs += 100) {
    await withMasterN1({}, async (harness) => {
      const { nodes, world } = harness;
      const inbound = nodes.slice(1).map((peer) => [peer, nodes[0]] as const);
      await world.sleep(phaseMs * 1_000);
      delayLinks(harness, inbound, 1_550);
      await world.sleep(second);
      delayLinks(harness, inbound, 2_400);
      await world.sleep(2.52 * second);
      assert.equal(countStepDowns(harness), 1, `phase ${phaseMs} ms`);
    });
  }
});

test('the vote over one slow link makes no node step down when all links become slow [slow]', async () => {
  for (let seed = 1; seed <= 4; seed++) {
    await withSimCluster({ seed }, async (harness) => {
      const { nodes, world } = harness;
      await world.sleep(seed * 83_000);
      delayLinks(harness, listLinks(nodes.slice(0, 2)), 750);
      await world.sleep(5 * second);
      delayLinks(harness, listLinks(nodes), 750);
      await world.sleep(8 * second);
      assert.equal(countStepDowns(harness), 0, `seed ${seed}`);
    });
  }
});

test('links that all answer just within `peerDownAfterMs` make no node step down [slow]', async () => {
  for (let phaseMs = 0; phaseMs < 500; phaseMs += 100) {
    await withMasterN1({}, async (harness) => {
      const { cluster, nodes, world } = harness;
      const links = listLinks(nodes);
      await world.sleep(phaseMs * 1_000);
      delayLinks(harness, links, 780);
      await world.sleep(10 * second);
      delayLinks(harness, links, 0);
      await world.sleep(8 * second);
      assert.equal(world.coverage.read('node.limping'), 0, `phase ${phaseMs} ms`);
      assert.deepEqual(listMasters(cluster.nodes), ['n1']);
    });
  }
});

test('a node whose pauses are in step with the heartbeats steps down, and stays so, whenever they begin [slow]', async () => {
  for (let phaseMs = 0; phaseMs < 500; phaseMs += 50) {
    await withMasterN1({}, async (harness) => {
      const { nodes, world } = harness;
      await world.sleep(phaseMs * 1_000);
      const sickness = afflict(harness, nodes[0], sicknesses['limping-cpu'], 14);
      await world.sleep(5 * second);
      for (let seconds = 5; seconds < 14; seconds++, await world.sleep(second))
        assert.ok(harness.node(2).master.hasSteppedDown('n1'), `phase ${phaseMs} ms, after ${seconds} s`);
      await sickness;
    });
  }
});

test('nodes that are all throttled keep a master, whatever the phases of their pauses [slow]', async () => {
  for (let phaseMs = 0; phaseMs < 500; phaseMs += 70) {
    await withMasterN1({}, async (harness) => {
      const { nodes, world } = harness;
      const troubles = nodes.map(async (node, index) => {
        await world.sleep((index * phaseMs * 1_000) % (second / 2));
        await afflict(harness, node, sicknesses['limping-cpu'], 12);
      });
      await world.sleep(10 * second);
      const [master, ...others] = listMasters(nodes);
      assert.ok(master !== undefined && others.length === 0, `phase ${phaseMs} ms`);
      await Promise.all(troubles);
    });
  }
});

test('the probation doubles with each relapse, and a restart ends it', () =>
  withMasterN1({}, async (harness) => {
    const [sick] = harness.nodes;
    const waits: number[] = [];
    for (let count = 0; count < 3; count++) {
      await afflict(harness, sick, sicknesses['slow-outbound-link'], 5);
      waits.push(await timeReturn(harness, sick));
    }
    const [first = 0] = waits;
    assert.deepEqual(
      waits.map((wait) => Math.round((wait - first) / 3) * 3),
      [0, 3, 9],
    );
    await afflict(harness, sick, sicknesses['slow-outbound-link'], 5);
    kill(sick);
    await harness.cluster.startAll(10 * second);
    assert.ok((await timeReturn(harness, sick)) < 1);
    assert.equal(countStepDowns(harness), 4);
  }));

for (const peerDownAfterMs of [1_600, 5_000]) {
  test(`a single pause of less than a \`peerDownAfterMs\` of ${peerDownAfterMs} moves nothing, whenever it begins`, () =>
    withMasterN1({ timing: { peerDownAfterMs } }, async (harness) => {
      const { nodes, world } = harness;
      for (let count = 0; count < 5; count++) {
        nodes[0].scope?.pause();
        await world.sleep((peerDownAfterMs - 10) * 1_000);
        nodes[0].scope?.resume();
        await world.sleep(4 * peerDownAfterMs * 1_000 + 110_000);
      }
      assert.equal(countStepDowns(harness), 0);
    }));
}

test('a node that has been far away from its start does not limp', () =>
  withSimCluster({ started: 0 }, async (harness) => {
    harness.slowDown(3, 400);
    assert.ok(await harness.cluster.startAll(30 * second));
    await harness.world.sleep(10 * second);
    assert.deepEqual(harness.node(1).master.laggingPeers, []);
    assert.equal(countStepDowns(harness), 0);
  }));

for (const [name, trouble] of Object.entries(controls)) {
  test(`${name} makes no node step down, also when it ends`, () =>
    withMasterN1({}, async (harness) => {
      await afflict(harness, harness.nodes[0], trouble, 8);
      await harness.world.sleep(8 * second);
      assert.equal(countStepDowns(harness), 0);
      assert.deepEqual(listMasters(harness.nodes), ['n1']);
    }));
}

test('a load that delays every heartbeat is told from a limp by the CPU time alone', async () => {
  for (const usesCpu of [true, false]) {
    await withMasterN1({}, async (harness) => {
      const { nodes, world } = harness;
      for (let count = 0; count < 8; count++) {
        if (usesCpu) nodes[0].scope?.compute(950_000);
        else nodes[0].scope?.pause();
        await world.sleep(950_000);
        nodes[0].scope?.resume();
        await world.sleep(20_000);
      }
      assert.deepEqual(listMasters(nodes.slice(1)), [usesCpu ? 'n1' : 'n2']);
    });
  }
});

test('a moment of load does not protect a node that then limps without load', () =>
  withMasterN1({}, async (harness) => {
    const { nodes, world } = harness;
    nodes[0].scope?.compute(450_000);
    await world.sleep(second);
    harness.slowDown(1, 600);
    await world.sleep(5 * second);
    assert.deepEqual(listMasters(nodes), ['n2']);
  }));

async function cutAllLinks({ cluster, nodes, world }: SimHarness, seconds: number): Promise<void> {
  for (const [from, to] of listLinks(nodes)) if (from !== to) cluster.network.block(from.id, to.id, 'hold');
  await world.sleep(seconds * second);
  cluster.network.heal();
}

function assertNoStepDownAfterOutage(seconds: number, seed: number): Promise<void> {
  return withMasterN1({ seed }, async (harness) => {
    await cutAllLinks(harness, seconds);
    await harness.world.sleep(12 * second);
    assert.equal(countStepDowns(harness), 0, `after ${seconds} s, with seed ${seed}`);
  });
}

test('an outage of the whole network makes no node step down when it ends', async () => {
  for (const seconds of [1.8, 2.2, 3, 8]) await assertNoStepDownAfterOutage(seconds, 5);
});

test('no node steps down if an outage has lasted just long enough for some peers to lag [slow]', async () => {
  for (const seconds of [2.4, 3])
    for (let seed = 1; seed <= 40; seed++) await assertNoStepDownAfterOutage(seconds, seed);
});

test('a limping master steps down once, although the connections of a voter are reset again and again', () =>
  withMasterN1({}, async (harness) => {
    const { cluster, nodes, world } = harness;
    const trouble = afflict(harness, nodes[0], sicknesses['limping-cpu'], 21);
    for (let count = 0; count < 4; count++) {
      for (const peer of nodes.slice(0, 2)) cluster.network.reset(peer.id, nodes[2].id);
      await world.sleep(5 * second);
      assert.ok(!listMasters(nodes.slice(1)).includes(nodes[0].id), `after ${count + 1} resets`);
    }
    await trouble;
    assert.equal(countStepDowns(harness), 1);
  }));

test('a limping master is replaced, although a voter is disconnected for a moment again and again', () =>
  withMasterN1({}, async (harness) => {
    const { cluster, nodes, world } = harness;
    const [voter, others] = [nodes[2].id, [nodes[0].id, nodes[1].id]];
    const trouble = afflict(harness, nodes[0], sicknesses['limping-cpu'], 17);
    // The first gap comes when the master is already slow, but has not been voted out.
    await world.sleep(1.5 * second);
    for (let count = 0; count < 3; count++) {
      cluster.network.partition([voter], others, 'hold');
      for (const peer of others) cluster.network.reset(peer, voter);
      await world.sleep(0.7 * second);
      cluster.network.rejoin([voter], others);
      await world.sleep(4.3 * second);
      assert.ok(!listMasters(nodes.slice(1)).includes(nodes[0].id), `after ${count + 1} gaps`);
    }
    await trouble;
  }));

test('the nodes vote again after an outage of the whole network', () =>
  withMasterN1({}, async (harness) => {
    await cutAllLinks(harness, 3);
    await harness.world.sleep(8 * second);
    harness.slowDown(1, 600);
    await harness.world.sleep(4 * second);
    assert.match(harness.node(1).master.unhealthyReason() ?? '', /limping: most of its peers/);
  }));

test('a limping node returns at once if it is not redundant', () =>
  withMasterN1({}, async (harness) => {
    const { node, nodes, world } = harness;
    harness.slowDown(1, 600);
    await world.sleep(4 * second);
    assert.ok(node(1).master.isCutOff);
    kill(nodes[2]);
    await world.sleep(1.5 * second);
    assert.equal(node(1).master.unhealthyReason(), undefined);
  }));

test('a node on a flapping link does not take its peers for dead, and so does not return [slow]', async () => {
  for (let phaseMs = 0; phaseMs < 500; phaseMs += 50) {
    await withMasterN1({}, async (harness) => {
      const { nodes, world } = harness;
      await world.sleep(phaseMs * 1_000);
      await afflict(harness, nodes[0], sicknesses['flapping-link'], 32);
      assert.equal(countStepDowns(harness), 1, `phase ${phaseMs} ms`);
    });
  }
});

test('one long computation makes no node step down, whenever it ends', () =>
  withMasterN1({}, async (harness) => {
    for (let count = 0; count < 10; count++) {
      harness.nodes[2].scope?.compute(3 * second + count * 53_000);
      await harness.world.sleep(12 * second + count * 110_000);
    }
    assert.equal(countStepDowns(harness), 0);
  }));

test('a slow link moves no client when the third node dies', () =>
  withMasterN1({}, async (harness) => {
    const { nodes, world } = harness;
    const trouble = afflict(harness, nodes[0], controls['one-slow-link'], 10);
    await world.sleep(5 * second);
    kill(nodes[2]);
    await trouble;
    assert.equal(countStepDowns(harness), 0);
    assert.deepEqual(listMasters(nodes.slice(0, 2)), ['n1']);
  }));

for (const [fate, stop] of Object.entries({ dead: kill, frozen: (node: SimNode) => node.scope?.pause() })) {
  test(`the last two nodes do not leave their clients to a ${fate} one when their heartbeats time out`, () =>
    withMasterN1({}, async (harness) => {
      const { nodes, world } = harness;
      stop(nodes[2]);
      await world.sleep(3 * second);
      harness.slowDown(1, 2_400);
      await world.sleep(8 * second);
      assert.equal(countStepDowns(harness), 0);
      assert.deepEqual(listMasters(nodes.slice(0, 2)), ['n1']);
    }));
}

test('the successor of a limping master keeps its role when the third node dies', () =>
  withMasterN1({}, async (harness) => {
    harness.slowDown(1, 2_400);
    await harness.world.sleep(6 * second);
    kill(harness.nodes[2]);
    await harness.world.sleep(5 * second);
    assert.equal(harness.node(2).master.getMaster(), 'n2');
  }));

test('of five nodes, a dead one does not protect one that limps, and two that limp both keep their roles', async () => {
  await withMasterN1({ nodes: 5 }, async (harness) => {
    harness.machine(5).scope?.pause();
    await harness.world.sleep(3 * second);
    harness.slowDown(1, 600);
    await harness.world.sleep(4 * second);
    assert.deepEqual(harness.node(1).master.limpingMembers, ['n1']);
  });
  await withMasterN1({ nodes: 5 }, async (harness) => {
    for (const number of [1, 2]) harness.slowDown(number, 600);
    await harness.world.sleep(8 * second);
    assert.equal(countStepDowns(harness), 0);
  });
});

test('a limping node is found among more nodes than one heartbeat probes [slow]', () =>
  withMasterN1({ nodes: 15 }, async (harness) => {
    harness.slowDown(1, 300);
    await harness.world.sleep(5 * second);
    assert.deepEqual(listMasters(harness.nodes), ['n10']);
  }));

test('each region votes on its own nodes, and a slow link between regions moves nothing [slow]', () =>
  withTwoRegions({}, async (regions) => {
    const { world, eu, us } = regions;
    await regions.join();
    const [homeMaster] = listMasters(eu.nodes);
    const sick = us.nodes.filter(({ id }) => listMasters(us.nodes).includes(id));
    const trouble = sicknesses['slow-outbound-link']({ world, cluster: us, sick }, 6 * second);
    await world.sleep(5 * second);
    for (const { api } of us.nodes) assert.deepEqual(api?.master.limpingMembers, [sick[0]?.id]);
    await trouble;
    const { network } = eu;
    const slow = { ...network.conditions, delayMicrosMin: 400_000, delayMicrosMax: 450_000 };
    for (const from of eu.nodes) for (const to of us.nodes) network.setLink(from.id, to.id, slow);
    await world.sleep(10 * second);
    assert.deepEqual(listMasters(eu.nodes), [homeMaster]);
    assert.equal(world.coverage.read('node.limping'), 1);
  }));
