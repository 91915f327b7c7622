/** A hung disk: its operations neither complete nor fail until the hang ends. */

import type { World } from '../kernel/simulation.ts';
import type { DiskOperation } from './disk-faults.ts';

/** The operations that hang. While the page cache has room, only fsyncs do. */
export const hangScopes = ['fsyncs', 'all operations'] as const;
export type HangScope = (typeof hangScopes)[number];

export class DiskHang {
  readonly #scheduler: World['scheduler'];
  readonly #heldCompletions: (() => void)[] = [];
  #scope: HangScope | undefined;

  constructor(scheduler: World['scheduler']) {
    this.#scheduler = scheduler;
  }

  get isActive(): boolean {
    return this.#scope !== undefined;
  }

  begin(scope: HangScope): void {
    this.#scope = scope;
  }

  end(): void {
    this.#scope = undefined;
    for (const complete of this.#heldCompletions.splice(0)) this.#scheduler.after(1, complete);
  }

  /** Calls `complete` now, or when the hang ends. */
  pass(operation: DiskOperation, complete: () => void): void {
    const isSync = operation === 'sync' || operation === 'syncDirectory';
    if (this.#scope === 'all operations' || (this.isActive && isSync)) this.#heldCompletions.push(complete);
    else complete();
  }
}
