/** Injects a power cut at a chosen operation of a simulated disk. */

import { SimulatedCrash } from '../../../src/sim/disk/disk-faults.ts';
import type { SimDisk } from '../../../src/sim/disk/sim-disk.ts';

/** Runs `work`, and cuts the power after `at` further disk operations. Resolves to true if `work` finished before the power cut. */
export async function finishesBeforePowerCut(
  disk: SimDisk,
  at: number,
  work: () => Promise<unknown> | undefined,
): Promise<boolean> {
  const cutAt = disk.operationCount + at;
  let isCut = false;
  disk.beforeOperation = (_operation, _path, index) => {
    isCut ||= index === cutAt;
    if (index === cutAt) throw new SimulatedCrash();
  };
  const cut = disk.whenCrashed().then(() => false);
  const ended = Promise.resolve(work()).then(
    () => true,
    (error: unknown) => {
      if (isCut) return false;
      throw error;
    },
  );
  try {
    return await Promise.race([ended, cut]);
  } finally {
    disk.beforeOperation = undefined;
  }
}
