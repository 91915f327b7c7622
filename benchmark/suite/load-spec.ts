/**
 * The jobs that a load generator receives, and the reports that it returns. Both are plain data, because they are passed between threads.
 */

import type { RecordableHistogram } from 'node:perf_hooks';

import type { DialogSpec } from './dialog.ts';
import type { Mix, OperationKind } from './mix.ts';

export interface LoadSpec {
  readonly dialog: DialogSpec;
  /** The server's addresses. Connections are assigned to them round-robin. */
  readonly urls: readonly string[];
  readonly mix: Mix;
  readonly connections: number;
  /** Operations in flight on one connection. */
  readonly pipeline: number;
  /** The number of existing keys, which are numbered from 0. */
  readonly keys: number;
  /** The first key number that is available for inserts. */
  readonly firstInserted: number;
  readonly valueBytes: number;
  readonly warmUpMs: number;
  readonly durationMs: number;
  readonly pace: Pace;
  /** How long to wait for in-flight operations after an open-loop run ends (default 10 s). */
  readonly drainMs?: number;
}

export type Pace =
  /** Closed loop: the next operation starts as soon as the previous one completes. This measures a server's capacity. */
  | { readonly kind: 'closed' }
  /** Open loop: operations start on a schedule, regardless of replies. This measures the latency that users see at a given rate. */
  | { readonly kind: 'open'; readonly perSecond: number };

export interface LoadReport {
  /** The time from the end of the warm-up to the last measured reply. */
  readonly durationMs: number;
  readonly operations: number;
  /** All operations that the servers processed, including warm-up operations and those that finished after the measurement. */
  readonly allOperations: number;
  readonly latencies: ReadonlyMap<OperationKind, RecordableHistogram>;
  readonly problems: Readonly<Record<string, number>>;
  readonly conflicts: number;
  readonly scannedEntries: number;
  /** TCP payload bytes sent and received, for all operations including the warm-up. */
  readonly sentBytes: number;
  readonly receivedBytes: number;
  /** How far behind schedule the load generator itself was when it started each operation; undefined in a closed loop. */
  readonly lateness: RecordableHistogram | undefined;
  /** The peak number of operations that were waiting for a free connection; 0 in a closed loop. */
  readonly backlogMax: number;
}

/** A job that writes each key once, from `from` up to but excluding `to`. */
export interface FillSpec {
  readonly dialog: DialogSpec;
  readonly urls: readonly string[];
  readonly connections: number;
  readonly pipeline: number;
  readonly valueBytes: number;
  readonly from: number;
  readonly to: number;
}

export interface FillReport {
  readonly durationMs: number;
  readonly problems: Readonly<Record<string, number>>;
}
