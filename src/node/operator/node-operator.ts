/** Dispatches an operator's requests to the node's components, and owns the scrub loop. */

import { databasePrefixLength } from '../../core/groups/named-groups.ts';
import { importedAgeMsMax } from '../../core/record/imported-dot.ts';
import { startsWith, type KeyBytes } from '../../core/record/key-bytes.ts';
import type { NodeId } from '../../core/config.ts';
import type { ScrubReport, Store } from '../../storage/store.ts';
import type { AntiEntropy } from '../repair/anti-entropy.ts';
import type { RepairReport } from '../repair/anti-entropy-status.ts';
import type { MasterApi } from '../master/master-tracker.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import type { KeyTrace, KeyTracer } from './key-trace.ts';
import type { OperatorApi, PastRequest } from './operator-api.ts';
import { SafeToStopCheck, type SafeToStopOptions, type SafeToStopStatus } from './safe-to-stop.ts';
import type { DirectCommits } from '../transactions/direct/direct-commits.ts';
import { repair } from '../repair/manual-repair.ts';
import { ScrubLoop, type ScrubStatus } from '../repair/scrub-loop.ts';

export interface NodeOperatorOptions extends Pick<SafeToStopOptions, 'store' | 'readinessIfUp'> {
  readonly store: Store;
  readonly directCommits: Pick<DirectCommits, 'runPaused'>;
  readonly master: Pick<MasterApi, 'limpingMembers'>;
  readonly statusOf: SafeToStopOptions['statusOf'];
  /** Returns the current instances of the components that are recreated whenever the placement changes. */
  readonly epochState: () => {
    readonly nodeContext: NodeContext;
    readonly antiEntropy: AntiEntropy;
    readonly tracer: KeyTracer;
    readonly isWritable: (node: NodeId) => boolean;
  };
}

export class NodeOperator implements OperatorApi {
  readonly #options: NodeOperatorOptions;
  readonly #scrubLoop: ScrubLoop;
  readonly #stopController = new AbortController();

  constructor(options: NodeOperatorOptions) {
    this.#options = options;
    const { clock, observer, tasks, config } = options.epochState().nodeContext;
    this.#scrubLoop = new ScrubLoop({
      store: options.store,
      tasks,
      clock,
      observer,
      periodMs: config.scrubMs,
    });
  }

  start(): void {
    this.#scrubLoop.start();
  }

  /** Stops any running repair and scrub. */
  async stop(): Promise<void> {
    this.#stopController.abort();
    await this.#scrubLoop.stop();
  }

  checkSafeToStop(): Promise<SafeToStopStatus> {
    const { store, readinessIfUp, epochState, master, statusOf } = this.#options;
    const { nodeContext, isWritable } = epochState();
    return new SafeToStopCheck({
      store,
      readinessIfUp,
      nodeContext,
      isWritable,
      statusOf,
      limpingMembers: master.limpingMembers,
    }).run();
  }

  traceKey(key: Uint8Array): Promise<KeyTrace> {
    return this.#options.epochState().tracer.trace(key);
  }

  repair(options: Parameters<OperatorApi['repair']>[0]): Promise<RepairReport> {
    return repair({
      ...this.#options.epochState(),
      partitions: options.partitions,
      onProgress: options.onProgress ?? (() => undefined),
      signal: this.#stopController.signal,
    });
  }

  scrub(onProgress?: (report: ScrubReport) => void): Promise<ScrubReport> {
    return this.#scrubLoop.runNow(onProgress);
  }

  scrubStatus(): ScrubStatus {
    return this.#scrubLoop.status();
  }

  compact(): Promise<void> {
    return this.#options.store.compactNow();
  }

  backup(...args: Parameters<Store['backup']>): Promise<void> {
    return this.#options.directCommits.runPaused(() => this.#options.store.backup(...args));
  }

  async copyPast(path: string, { asOfMs, prefixes }: PastRequest): Promise<void> {
    const { store, directCommits, epochState } = this.#options;
    const { config, groupKeys } = epochState().nodeContext;
    // The recovery of a commit in doubt may yet abort it.
    await directCommits.runPaused(() => Promise.resolve());
    // A key group holds keys of all databases.
    const selects = (key: KeyBytes): boolean =>
      prefixes.some((prefix) => startsWith(key, prefix) && databasePrefixLength(key) <= prefix.length) ||
      groupKeys.isGroupRecordKey(key);
    await store.copyPast(path, { asOfMs, selects, importedAgeMsMax: importedAgeMsMax(config.timing) });
  }

  async pauseWrites(durationMsMax: number): Promise<() => boolean> {
    const { replica, clock } = this.#options.epochState().nodeContext;
    const release = await replica.writePause.begin(clock, durationMsMax);
    // A placement change replaces the `Replica`, and writes are not paused on the new instance. So report failure in that case.
    return () => release() && this.#options.epochState().nodeContext.replica === replica;
  }
}
