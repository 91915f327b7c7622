/** The jobs and the reports of a load generator: plain data, since it is its own thread. */

import type { RecordableHistogram } from 'node:perf_hooks';

import type { DialogSpec } from './dialog.ts';
import type { Mix, OperationKind } from './mix.ts';

export interface LoadSpec {
  readonly dialog: DialogSpec;
  /** Addresses; connections are assigned to them round-robin. */
  readonly urls: readonly string[];
  readonly mix: Mix;
  readonly connections: number;
  /** Operations in flight on one connection. */
  readonly pipeline: number;
  /** Existing keys: 0 up to this. */
  readonly keys: number;
  /** Keys from here on are free for inserts. */
  readonly firstInserted: number;
  readonly valueBytes: number;
  readonly warmUpMs: number;
  readonly durationMs: number;
  readonly pace: Pace;
  /** The wait for operations in flight after an open loop has ended (default 10 s). */
  readonly drainMs?: number;
}

export type Pace =
  /** The next operation as soon as one is answered: measures a server's capacity. */
  | { readonly kind: 'closed' }
  /** Operations at times that do not depend on answers: measures how long users wait at that rate. */
  | { readonly kind: 'open'; readonly perSecond: number; readonly timeouts?: ClientTimeouts };

/** Clients that wait only so long, and then try again. By default they wait for all answers and try once. */
export interface ClientTimeouts {
  /** The wait for a free connection. */
  readonly freeMs: number;
  /** The wait for an answer, before clients close the connection. */
  readonly answerMs: number;
  /** The first attempt included. */
  readonly attemptsMax: number;
}

export interface LoadReport {
  /** The time from the end of the warm-up to the last answer that counts. */
  readonly durationMs: number;
  readonly operations: number;
  /** All operations that the servers worked on, also those of the warm-up and late ones. */
  readonly allOperations: number;
  readonly latencies: ReadonlyMap<OperationKind, RecordableHistogram>;
  readonly problems: Readonly<Record<string, number>>;
  readonly conflicts: number;
  readonly scannedEntries: number;
  /** Payload of TCP and CPU of the generator, for all operations. */
  readonly sentBytes: number;
  readonly receivedBytes: number;
  /** Delays that the load generator itself caused before it started an operation; undefined in a closed loop. */
  readonly lateness: RecordableHistogram | undefined;
  /** The most operations that waited for a free connection; 0 in a closed loop. */
  readonly backlogMax: number;
}

/** Puts the keys from `from` up to `to` once each. */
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
