/** The faults of the failover table. */

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';

import { loads, type Load } from './proxy-loads.ts';
import { machines } from './servers.ts';
import { Program, victim, type Site } from './site.ts';

/** The faults that every client is tested with. */
export const masterFaults = ['kill', 'freeze', 'cable'] as const;
/** The faults that the proxy from `init` is tested with. */
export const proxyFaults = [...masterFaults, 'restart', 'partition', 'disk', 'limp', ...loads] as const;
export const faults = [...proxyFaults, 'quorum', 'isolation'] as const;
export type Fault = (typeof faults)[number];

/** Whether the fault takes two of the three machines, so that no application has to work until it ends. */
export const losesQuorum = (fault: Fault): boolean => fault === 'quorum' || fault === 'isolation';

export type Repair = () => unknown;

/** Longer than the proxy's two checks, after which it uses a node again. */
export const proxyRiseMs = 3_000;

/** Each function starts its fault, and returns the function that ends it. */
export const injectors: Readonly<Record<Exclude<Fault, Load>, (site: Site) => Repair | Promise<Repair>>> = {
  kill: (site) => kill(site, [victim]),
  quorum: (site) => kill(site, machines.slice(0, 2)),
  isolation: (site) => kill(site, machines.slice(1)),
  freeze: (site) => {
    site.signal(victim, 'SIGSTOP');
    return () => site.signal(victim, 'SIGCONT');
  },
  // The switch's port goes down, so that the machine loses its carrier, and no packet reports the failure.
  cable: () => {
    execFileSync('ip', ['link', 'set', victim, 'down']);
    return () => execFileSync('ip', ['link', 'set', victim, 'up']);
  },
  restart: async (site) => {
    for (const machine of machines) {
      site.signal(machine, 'SIGTERM');
      await Promise.all(site.listProcesses(machine).map((child) => once(child, 'exit')));
      site.start(machine);
      await site.settled();
    }
    return () => {};
  },
  partition: async ({ network }) => {
    await network.isolate(victim);
    return () => network.heal();
  },
  disk: (site) => {
    const pid = String(site.listProcesses(victim)[0]?.pid);
    const hang = ['-e', 'trace=fdatasync,fsync', '-e', 'inject=fdatasync,fsync:delay_enter=600s'];
    const strace = new Program(['strace', '-f', '-p', pid, ...hang, '-o', '/dev/null'], '/');
    return () => assert.ok(strace.child.kill('SIGKILL'), strace.log);
  },
  limp: (site) => {
    let isLimping = true;
    const limp = async (): Promise<void> => {
      site.signal(victim, 'SIGSTOP');
      await sleep(450);
      site.signal(victim, 'SIGCONT');
      await sleep(50);
      if (isLimping) await limp();
    };
    const limping = limp();
    return () => {
      isLimping = false;
      return limping;
    };
  },
};

function kill(site: Site, killed: readonly string[]): Repair {
  for (const machine of killed) site.signal(machine, 'SIGKILL');
  return () => killed.map((machine) => site.start(machine));
}
