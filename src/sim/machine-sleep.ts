/** Pauses whole machines, whose clocks may or may not count the pause. What peers and clients send meanwhile waits in the sockets. */

import type { World } from './kernel/simulation.ts';
import type { SimNode } from './sim-node.ts';

/**
 * - `stop`: the timers and the monotonic clock count the pause, as under SIGSTOP or on a sleeping Mac.
 * - `suspend`: the timers miss it, as on a Linux laptop. `SystemClock` adds it to the monotonic time.
 * - `freeze`: both miss it, as in a virtual machine that is moved.
 */
export const sleepKinds = ['stop', 'suspend', 'freeze'] as const;

export interface MachineSleep {
  readonly kind: (typeof sleepKinds)[number];
  readonly durationMicros: number;
  /** If set, the wall clock misses the pause, and is corrected this long after it. */
  readonly wallLateMicros?: number | undefined;
}

/** Resolves when the nodes wake. They must not be restarted or resumed before that. */
export async function sleepMachines(
  world: World,
  nodes: readonly SimNode[],
  { kind, durationMicros, wallLateMicros }: MachineSleep,
): Promise<void> {
  const ids = nodes.map(({ id }) => id).join();
  world.note(`a ${kind} of ${ids} begins`);
  world.coverage.count(`fault.sleep.${kind}`);
  const sleepers = nodes.map(({ scope, hardware }) => ({
    scope,
    hardware,
    sinceMicros: hardware.localMicros(),
  }));
  for (const { scope } of sleepers) scope?.pause();
  await world.sleep(durationMicros);
  world.note(`the ${kind} of ${ids} ends`);
  for (const { scope, hardware, sinceMicros } of sleepers) {
    const sleptMicros = hardware.localMicros() - sinceMicros;
    if (kind !== 'stop') hardware.missedMicros.timers += sleptMicros;
    if (kind === 'freeze') hardware.missedMicros.monotonic += sleptMicros;
    if (wallLateMicros !== undefined) {
      const sleptMs = Math.floor(sleptMicros / 1_000);
      hardware.jump(-sleptMs);
      world.scheduler.after(wallLateMicros, () => hardware.jump(sleptMs));
    }
    scope?.resume();
  }
}
