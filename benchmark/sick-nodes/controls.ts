/** Conditions that slow a cluster although no node is sick. They must move no master, and their latencies are not judged. */

import { readFileSync } from 'node:fs';

import { RedisConnections } from '../../test/e2e/faults/redis-connections.ts';
import { shell, sickId, type SickCluster } from './sick-cluster.ts';
import { waitForAbort, type Condition } from './sicknesses.ts';

/** A round trip between two nodes crosses the link of each twice. A client's round trip crosses one link, and so gains half of this. */
const addedRoundTripMs = 300;
const scriptConnections = 50;
/** It runs for several time slices, so the node serves other requests in between. */
const busyScript =
  "local sum = 0 for i = 1, 1000000 do sum = sum + i % 7 end return redis.call('INCR', KEYS[1])";
/** A saturated node runs, or waits for a core, for at least this share of the time. */
const busyShareMin = 0.8;

export const controls: readonly Condition[] = [
  {
    name: 'slow-links',
    description: `every round trip between nodes takes ${addedRoundTripMs} ms longer`,
    prepare: createDelayLines,
    run: delayAllLinks,
  },
  {
    name: 'saturated-master',
    description: `${scriptConnections} connections keep the master busy with scripts`,
    run: saturateMaster,
  },
];

/**
 * Gives each node a second path to the hub, through VDE's wirefilter, because not every kernel has netem:
 *
 *   n1 ── bridge slow-n1 ── tap near-n1 ── vde_switch ── wirefilter ── tap far-n1 ── hub
 */
async function createDelayLines({ allIds }: SickCluster): Promise<void> {
  for (const id of allIds) {
    await shell(`command -v vde_switch; command -v wirefilter
      ip link add slow-${id} type bridge; ip link set slow-${id} up
      ip tuntap add dev near-${id} mode tap; ip link set near-${id} master slow-${id} up
      ip tuntap add dev far-${id} mode tap; ip link set far-${id} master hub up
      exec </dev/null >/run/vde-${id}.log 2>&1
      vde_switch --daemon --hub --tap near-${id} --sock /run/vde-${id}
      until test -S /run/vde-${id}/ctl; do sleep 0.05; done
      setsid -f sh -c 'sleep infinity | wirefilter -v /run/vde-${id}:tap://far-${id} -d ${addedRoundTripMs / 4}'`);
  }
}

async function delayAllLinks(cluster: SickCluster, healed: AbortSignal): Promise<string> {
  const attach = (chooseBridge: (id: string) => string): Promise<string> =>
    shell(cluster.allIds.map((id) => `ip link set ${id} master ${chooseBridge(id)}`).join('\n'));
  await attach((id) => `slow-${id}`);
  const redis = new RedisConnections(5_000, cluster.access);
  const roundTripsMs: number[] = [];
  while (!healed.aborted) {
    for (const id of cluster.allIds) {
      const startedMs = performance.now();
      const reply = await redis.send(cluster.addressOf(id), [['PING']]);
      if (reply === 'PONG') roundTripsMs.push(Math.round(performance.now() - startedMs));
    }
  }
  await attach(() => 'hub');
  const fastestMs = Math.min(...roundTripsMs);
  const evidence = `the fastest of a client's ${roundTripsMs.length} pings took ${fastestMs} ms`;
  if (roundTripsMs.length === 0 || fastestMs < 0.95 * (addedRoundTripMs / 2))
    throw new Error(`the links are not delayed: ${evidence}`);
  return evidence;
}

async function saturateMaster(cluster: SickCluster, healed: AbortSignal): Promise<string> {
  const pids = cluster.listProcesses(sickId);
  const [startedMs, busyBeforeMs] = [performance.now(), measureBusyMs(pids)];
  const redis = new RedisConnections(10_000, cluster.access);
  let completed = 0;
  const callers = Array.from({ length: scriptConnections }, async (_, index) => {
    while (!healed.aborted) {
      const reply = await redis.send(cluster.addressOf(sickId), [['EVAL', busyScript, '1', `busy-${index}`]]);
      if (typeof reply === 'number') completed++;
    }
  });
  await waitForAbort(healed);
  const busyShare = (measureBusyMs(pids) - busyBeforeMs) / (performance.now() - startedMs);
  await Promise.all(callers);
  const evidence = `${completed} scripts kept the master busy for ${Math.round(100 * busyShare)} % of the time`;
  if (completed === 0 || busyShare < busyShareMin)
    throw new Error(`the master is not saturated: ${evidence}`);
  return evidence;
}

/** The time for which the main threads of these processes have run or waited for a core. */
function measureBusyMs(pids: readonly number[]): number {
  const nanoseconds = pids.flatMap((pid) => readFileSync(`/proc/${pid}/schedstat`, 'utf8').split(' ', 2));
  return nanoseconds.reduce((sum, text) => sum + Number(text) / 1e6, 0);
}
