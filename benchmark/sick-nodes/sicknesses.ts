/** The ways in which the node n1 can be sick. */

import { existsSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { appendFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

import { errorMessageOf } from '../../src/core/errors.ts';
import { shell, sickId, type SickCluster } from './sick-cluster.ts';
import type { Diagnosis } from './status-verdict.ts';

export interface Condition {
  readonly name: string;
  readonly description: string;
  /** What `status` must report. A control has no sick node, and so no diagnosis. */
  readonly diagnosis?: Diagnosis;
  /** Runs before the nodes start. */
  prepare?(cluster: SickCluster): Promise<unknown>;
  /** Keeps up the condition until `healed` aborts, and then ends it. Resolves to evidence of its effect, and throws if it had none. */
  run(cluster: SickCluster, healed: AbortSignal): Promise<string>;
}

/** The network as a cause. `link` alone would also match advice on the link between regions. */
const network =
  /network|cut off|cannot reach|unreachable|firewall|packet|\blinks? (?:of|to|between|is|are)\b/i;

export const sicknesses: readonly Condition[] = [
  {
    name: 'killed',
    description: 'SIGKILL',
    diagnosis: { cause: /\bstart\b|exited|not running/i, mayBeDown: true },
    async run(cluster, healed) {
      await cluster.kill(sickId);
      await waitForAbort(healed);
      cluster.start(sickId);
      return 'killed once';
    },
  },
  {
    name: 'frozen',
    description: 'SIGSTOP',
    diagnosis: { cause: /stopped|frozen|paused|\bhang/i, mayBeDown: true },
    async run(cluster, healed) {
      cluster.signal(sickId, 'SIGSTOP');
      await waitForAbort(healed);
      cluster.signal(sickId, 'SIGCONT');
      return 'stopped once';
    },
  },
  {
    name: 'limping-cpu',
    description: 'stopped for 450 ms of every 500 ms',
    diagnosis: { cause: /did not run|paused|CPU/ },
    run: (cluster, healed) =>
      repeat('pauses', healed, async () => {
        cluster.signal(sickId, 'SIGSTOP');
        await pause(450, healed);
        cluster.signal(sickId, 'SIGCONT');
        await pause(50, healed);
      }),
  },
  {
    name: 'slow-fsync',
    description: 'every fsync takes 300 ms',
    diagnosis: { cause: /disk/i },
    run: (cluster, healed) => setDiskFlag('slow-sync', cluster, healed),
  },
  {
    name: 'fsync-eio',
    description: 'every fsync fails; the node exits, and is restarted after 2 s',
    // Only its log can tell why a node has exited.
    diagnosis: { cause: /disk|EIO|fsync|\blog\b/i, mayBeDown: true },
    run: (cluster, healed) => setDiskFlag('sync-eio', cluster, healed),
  },
  {
    name: 'write-eio',
    description: 'every write to a data file fails',
    diagnosis: { cause: /disk|EIO/i, mayBeDown: true },
    run: (cluster, healed) => setDiskFlag('write-eio', cluster, healed),
  },
  {
    name: 'full-disk',
    description: 'another program keeps its file system full',
    diagnosis: { cause: /full|space/i },
    prepare: (cluster) => shell(`mount -t tmpfs -o size=128m tmpfs '${cluster.folderOf(sickId)}'`),
    run: keepDiskFull,
  },
  {
    name: 'packet-loss',
    description: '20 % of its packets are lost, in each direction',
    diagnosis: { cause: network },
    run: (_, healed) => dropBothWays('numgen random mod 100 < 20', healed),
  },
  {
    name: 'mtu-hole',
    description: 'its packets of over 600 bytes are lost',
    diagnosis: { cause: network, mayBeDown: true },
    run: (_, healed) => dropBothWays('ip length > 600', healed),
  },
  {
    name: 'thin-link',
    description: 'its link carries 100 kB/s in each direction',
    diagnosis: { cause: network },
    async run(cluster, healed) {
      await cluster.network.slow(sickId, 800);
      await shell(`tc qdisc add dev ${sickId} root tbf rate 800kbit burst 8kb latency 200ms`);
      await waitForAbort(healed);
      const statistics = await shell(`tc -s qdisc show dev ${sickId}; tc qdisc del dev ${sickId} root`);
      await cluster.network.heal();
      return requireEffect(sumMatches(statistics, /overlimits (\d+)/g), 'packets over the limit');
    },
  },
  {
    name: 'one-way-deaf',
    description: 'packets from its peers are lost',
    diagnosis: { cause: network },
    run: (cluster, healed) => drop({ incoming: `ip saddr ${formatPeerSet(cluster)}` }, healed),
  },
  {
    name: 'one-way-mute',
    description: 'packets to its peers are lost',
    diagnosis: { cause: network },
    run: (cluster, healed) => drop({ outgoing: `ip daddr ${formatPeerSet(cluster)}` }, healed),
  },
  {
    name: 'partial-partition',
    description: 'only its link to one peer is broken',
    diagnosis: { cause: network, otherEnd: 'n2' },
    run(cluster, healed) {
      const host = cluster.network.hostOf('n2');
      return drop({ outgoing: `ip daddr ${host}`, incoming: `ip saddr ${host}` }, healed);
    },
  },
  {
    name: 'flapping-link',
    description: 'its link is down for 2 s of every 4 s',
    diagnosis: { cause: network, mayBeDown: true },
    run: (_, healed) =>
      repeat('outages', healed, async () => {
        await shell(`ip link set ${sickId} down`);
        await pause(2_000, healed);
        await shell(`ip link set ${sickId} up`);
        await pause(2_000, healed);
      }),
  },
  {
    name: 'crash-loop',
    description: 'killed every 3 s, and restarted at once',
    diagnosis: { cause: /restart(?:s|ed|ing)|crash|exited|Start n1/, mayBeDown: true },
    run: (cluster, healed) =>
      repeat('restarts', healed, async () => {
        await cluster.kill(sickId);
        cluster.start(sickId);
        await pause(3_000, healed);
      }),
  },
  {
    name: 'no-descriptors',
    description: 'a leak takes every free file descriptor',
    diagnosis: { cause: /descriptor|open files|EMFILE/i, mayBeDown: true },
    async run(cluster, healed) {
      const pids = cluster.listProcesses(sickId);
      const limits = await Promise.all(pids.map((pid) => takeDescriptors(pid, healed)));
      return `limited to ${limits.join(' and ')} descriptors`;
    },
  },
];

export function waitForAbort(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener('abort', () => resolve());
  });
}

/** Waits for `durationMs`, or until the signal aborts. */
function pause(durationMs: number, signal: AbortSignal): Promise<void> {
  return sleep(durationMs, undefined, { signal }).catch(() => undefined);
}

async function repeat(noun: string, healed: AbortSignal, cycle: () => Promise<void>): Promise<string> {
  let count = 0;
  for (; !healed.aborted; count++) await cycle();
  return requireEffect(count, noun);
}

function requireEffect(count: number, noun: string): string {
  if (count === 0) throw new Error(`the sickness had no effect: no ${noun}`);
  return `${count} ${noun}`;
}

function sumMatches(text: string, pattern: RegExp): number {
  return [...text.matchAll(pattern)].reduce((sum, [, count]) => sum + Number(count), 0);
}

async function setDiskFlag(flag: string, cluster: SickCluster, healed: AbortSignal): Promise<string> {
  const file = join(cluster.flagFolder, flag);
  writeFileSync(file, '');
  await waitForAbort(healed);
  const { size } = statSync(file);
  rmSync(file);
  return requireEffect(size, 'system calls hit');
}

async function keepDiskFull(cluster: SickCluster, healed: AbortSignal): Promise<string> {
  const filler = join(cluster.folderOf(sickId), 'filler');
  const block = Buffer.alloc(16 << 20);
  const evidence = await repeat('times filled', healed, async () => {
    try {
      for (;;) await appendFile(filler, block);
    } catch (error) {
      if (!errorMessageOf(error).includes('ENOSPC')) throw error;
    }
    await pause(100, healed);
  });
  rmSync(filler);
  return evidence;
}

function formatPeerSet({ allIds, network }: SickCluster): string {
  return `{ ${allIds.flatMap((id) => (id === sickId ? [] : network.hostOf(id))).join(', ')} }`;
}

function dropBothWays(match: string, healed: AbortSignal): Promise<string> {
  return drop({ outgoing: match, incoming: match }, healed);
}

/**
 * Drops the sick node's packets that match an nftables expression. Unlike the rules of `FaultNetwork`, these are on the bridge, and so can
 * hit the traffic of clients too.
 */
async function drop(
  { outgoing, incoming }: { readonly outgoing?: string; readonly incoming?: string },
  healed: AbortSignal,
): Promise<string> {
  const formatRule = (side: string, match: string | undefined): string =>
    match === undefined ? '' : `${side} "${sickId}" ether type ip ${match} counter drop;`;
  await shell(`echo 'table bridge sick {
    chain outgoing { type filter hook prerouting priority 0; ${formatRule('iifname', outgoing)} }
    chain incoming { type filter hook postrouting priority 0; ${formatRule('oifname', incoming)} }
  }' | nft -f -`);
  await waitForAbort(healed);
  const rules = await shell('nft list table bridge sick; nft delete table bridge sick');
  return requireEffect(sumMatches(rules, /counter packets (\d+)/g), 'packets dropped');
}

/** Keeps lowering a process's limit to its first free descriptor, so it cannot reuse one that it closes. Resolves to the lowest limit. */
async function takeDescriptors(pid: number, healed: AbortSignal): Promise<number> {
  const folder = `/proc/${pid}/fd`;
  const original = (await shell(`prlimit --pid ${pid} --nofile --output SOFT --noheadings`)).trim();
  // The process may exit at any time for lack of descriptors.
  const setLimit = (limit: number | string): Promise<string> =>
    shell(`prlimit --pid ${pid} --nofile=${limit}: || test ! -e ${folder}`);
  let lowest = Infinity;
  while (!healed.aborted && existsSync(folder)) {
    const used = new Set(readdirSync(folder).map(Number));
    let firstFree = 0;
    while (used.has(firstFree)) firstFree++;
    if (firstFree < lowest) await setLimit(firstFree);
    lowest = Math.min(lowest, firstFree);
    await pause(100, healed);
  }
  await setLimit(original);
  return lowest;
}
