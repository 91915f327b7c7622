/** Dispatches an operator's requests to the node's components, and owns the scrub loop. */

import type { NodeId } from '../../core/config.ts';
import type { ScrubReport, Store } from '../../storage/store.ts';
import type { AntiEntropy } from '../repair/anti-entropy.ts';
import type { RepairReport } from '../repair/anti-entropy-status.ts';
import type { NodeContext } from '../node-context.ts';
import type { KeyTrace, KeyTracer } from './key-trace.ts';
import type { OperatorApi } from '../node-api.ts';
import type { CoordinatedBackup } from '../transactions/ledger-freeze.ts';
import { SafeToStopCheck, type SafeToStopOptions, type SafeToStopStatus } from './safe-to-stop.ts';
import { repair } from '../repair/manual-repair.ts';
import { ScrubLoop, type ScrubStatus } from '../repair/scrub-loop.ts';

export interface NodeOperatorOptions extends Pick<SafeToStopOptions, 'store' | 'readinessWith'> {
  readonly store: Store;
  /** Returns the current instances of the components that are recreated whenever the placement changes. */
  readonly current: () => {
    readonly nodeContext: NodeContext;
    readonly antiEntropy: AntiEntropy;
    readonly tracer: KeyTracer;
    readonly isWritable: (node: NodeId) => boolean;
  };
}

export class NodeOperator implements OperatorApi, CoordinatedBackup {
  readonly #options: NodeOperatorOptions;
  readonly #scrubs: ScrubLoop;
  readonly #stopping = new AbortController();

  constructor(options: NodeOperatorOptions) {
    this.#options = options;
    const { clock, observer, config } = options.current().nodeContext;
    this.#scrubs = new ScrubLoop({ store: options.store, clock, observer, periodMs: config.scrubMs });
  }

  start(): void {
    this.#scrubs.start();
  }

  /** Stops any running repair and scrub. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#scrubs.stop();
  }

  checkSafeToStop(): Promise<SafeToStopStatus> {
    const { store, readinessWith, current } = this.#options;
    const { nodeContext, isWritable } = current();
    return new SafeToStopCheck({ store, readinessWith, nodeContext, isWritable }).run();
  }

  traceKey(key: Uint8Array): Promise<KeyTrace> {
    return this.#options.current().tracer.trace(key);
  }

  repair(options: Parameters<OperatorApi['repair']>[0]): Promise<RepairReport> {
    return repair({
      ...this.#options.current(),
      partitions: options.partitions,
      onProgress: options.onProgress ?? (() => undefined),
      signal: this.#stopping.signal,
    });
  }

  scrub(onProgress?: (report: ScrubReport) => void): Promise<ScrubReport> {
    return this.#scrubs.runNow(onProgress);
  }

  scrubStatus(): ScrubStatus {
    return this.#scrubs.status();
  }

  compact(): Promise<void> {
    return this.#options.store.compactNow();
  }

  backup(...args: Parameters<Store['backup']>): Promise<void> {
    return this.#options.store.backup(...args);
  }

  async freezeLedgers(durationMsMax: number): Promise<() => boolean> {
    const { replica, clock } = this.#options.current().nodeContext;
    const release = await replica.ledgerFreeze.freeze(clock, durationMsMax);
    // A placement change replaces the `Replica`, and transaction commits are not frozen on the new instance. So report failure in that
    // case.
    return () => release() && this.#options.current().nodeContext.replica === replica;
  }
}
