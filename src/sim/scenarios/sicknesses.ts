/** The ways in which one simulated node can be half dead, and the controls: troubles that look similar, but must move no client. */

import type { World } from '../kernel/simulation.ts';
import { healthyLink, type LinkConditions } from '../network/link-conditions.ts';
import type { SimCluster } from '../sim-cluster.ts';
import type { SimNode } from '../sim-node.ts';

export interface TroubleTarget {
  readonly world: World;
  readonly cluster: SimCluster;
  /** The workers of the affected node. */
  readonly sick: readonly SimNode[];
}

/** Begins the trouble, and resolves when it has ended. */
export type Trouble = (target: TroubleTarget, durationMicros: number) => Promise<void>;

type Link = readonly [from: SimNode, to: SimNode];

export const sicknesses = {
  'limping-cpu': ({ world, sick }, durationMicros) =>
    repeat(world, durationMicros, async () => {
      for (const { scope } of sick) scope?.pause();
      await world.sleep(450_000);
      for (const { scope } of sick) scope?.resume();
      await world.sleep(50_000);
    }),
  'lossy-link': degrade(listBothWays, { retransmitPerMillion: 200_000 }),
  'thin-link': degrade(listBothWays, { bytesPerSecond: 5_000 }),
  'slow-outbound-link': degrade(listOutbound, delay(700)),
  deaf: block(listInbound),
  mute: block(listOutbound),
  'flapping-link': (target, durationMicros) =>
    repeat(target.world, durationMicros, async () => {
      await block(listBothWays)(target, 2_000_000);
      await target.world.sleep(2_000_000);
    }),
} as const satisfies Record<string, Trouble>;

export const controls = {
  overload: ({ world, sick }, durationMicros) =>
    repeat(world, durationMicros, async () => {
      for (const { scope } of sick) scope?.compute(450_000);
      await world.sleep(500_000);
    }),
  'all-links-slow': degrade(listAllLinks, delay(300)),
  'all-links-barely-late': degrade(listAllLinks, { delayMicrosMin: 90_000, delayMicrosMax: 130_000 }),
  'farther-zone': degrade(listBothWays, delay(60)),
  'one-slow-link': degrade(listOnePair, delay(400)),
  'one-broken-link': block(listOnePair),
} as const satisfies Record<string, Trouble>;

function delay(oneWayMs: number): Partial<LinkConditions> {
  return { delayMicrosMin: oneWayMs * 1_000, delayMicrosMax: oneWayMs * 1_050 };
}

function degrade(
  listLinks: (target: TroubleTarget) => readonly Link[],
  conditions: Partial<LinkConditions>,
): Trouble {
  return async (target, durationMicros) => {
    const [links, { network }] = [listLinks(target), target.cluster];
    for (const [from, to] of links) network.setLink(from.id, to.id, { ...healthyLink, ...conditions });
    await target.world.sleep(durationMicros);
    for (const [from, to] of links) network.setLink(from.id, to.id, undefined);
  };
}

function block(listLinks: (target: TroubleTarget) => readonly Link[]): Trouble {
  return async (target, durationMicros) => {
    const [links, { network }] = [listLinks(target), target.cluster];
    for (const [from, to] of links) network.block(from.id, to.id, 'hold');
    await target.world.sleep(durationMicros);
    for (const [from, to] of links) network.unblock(from.id, to.id);
  };
}

async function repeat(world: World, durationMicros: number, cycle: () => Promise<void>): Promise<void> {
  const endMicros = world.scheduler.nowMicros + durationMicros;
  while (world.scheduler.nowMicros < endMicros) await cycle();
}

function listAllLinks({ cluster: { nodes } }: TroubleTarget): readonly Link[] {
  return nodes.flatMap((from) => nodes.filter((to) => to !== from).map((to): Link => [from, to]));
}

function listOutbound(target: TroubleTarget): readonly Link[] {
  return listAllLinks(target).filter(([from, to]) => target.sick.includes(from) && !target.sick.includes(to));
}

function listInbound(target: TroubleTarget): readonly Link[] {
  return listOutbound(target).map(([from, to]): Link => [to, from]);
}

function listBothWays(target: TroubleTarget): readonly Link[] {
  return [...listOutbound(target), ...listInbound(target)];
}

/** The links between the affected node and the first other node. */
function listOnePair(target: TroubleTarget): readonly Link[] {
  const peer = target.cluster.nodes
    .filter((node) => !target.sick.includes(node))
    .slice(0, target.sick.length);
  return listBothWays(target).filter((link) => link.some((node) => peer.includes(node)));
}
