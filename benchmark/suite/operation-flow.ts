/**
 * Runs each operation from its first request to its last reply, and collects statistics on all operations.
 *
 * Warm-up operations run normally, but are not counted. An operation is counted if it finishes while counting is enabled.
 */

import type { RecordableHistogram } from 'node:perf_hooks';

import { recordLatency, createLatencyHistogram } from '../latencies.ts';
import type { Connection } from './connection.ts';
import type { Reply, Step } from './dialog.ts';
import { KeyChooser } from './key-chooser.ts';
import type { LoadReport, LoadSpec } from './load-spec.ts';
import { pickKind, scanLengthMax, type OperationKind } from './mix.ts';
import { drawSalt } from './payload.ts';

type CountedField =
  | 'operations'
  | 'allOperations'
  | 'latencies'
  | 'problems'
  | 'conflicts'
  | 'scannedEntries';

export interface CountedOperations extends Pick<LoadReport, CountedField> {
  readonly lastEndMs: number;
}

export class OperationFlow {
  readonly #spec: LoadSpec;
  readonly #keys: KeyChooser;
  readonly #latencies = new Map<OperationKind, RecordableHistogram>();
  readonly #problems = new Map<string, number>();
  #isCounting = false;
  #operations = 0;
  #allOperations = 0;
  #conflicts = 0;
  #scannedEntries = 0;
  #lastEndMs = 0;

  constructor(spec: LoadSpec) {
    this.#spec = spec;
    const { keys, firstInserted, mix } = spec;
    this.#keys = new KeyChooser({ keys, firstInserted, distribution: mix.distribution });
  }

  /** The number of successful operations counted so far. */
  get operations(): number {
    return this.#operations;
  }

  /** Starts counting operations. */
  startCounting(): void {
    this.#isCounting = true;
  }

  stopCounting(): void {
    this.#isCounting = false;
  }

  /** Runs a randomly chosen operation, and measures its latency from `startMs`. Calls `onEnd` once, with the error if it failed. */
  run(connection: Connection, startMs: number, onEnd: (problem?: string) => void): void {
    const kind = pickKind(this.#spec.mix, Math.random());
    const isInsert = kind === 'insert';
    const key = isInsert ? this.#keys.insert() : this.#keys.choose(Math.random());
    const anyKey = (): string => String(this.#keys.choose(Math.random()));
    const lines = this.#spec.mix.commands?.map((line) => line.replaceAll('#', anyKey));
    connection.ask(lines === undefined ? firstStepOf(kind, key) : { kind: 'count', key, lines }, (answer) => {
      if (kind === 'modify' && answer.problem === undefined) {
        const step: Step = { kind: 'write-back', key, salt: drawSalt(), version: answer.version };
        connection.ask(step, (written) => this.#end(kind, startMs, written, onEnd));
        return;
      }
      if (isInsert && answer.problem === undefined) this.#keys.inserted(key);
      this.#end(kind, startMs, answer, onEnd);
    });
  }

  /** The statistics collected so far. The caller adds the remaining fields of a `LoadReport`. */
  report(): CountedOperations {
    return {
      operations: this.#operations,
      allOperations: this.#allOperations,
      latencies: this.#latencies,
      problems: Object.fromEntries(this.#problems),
      conflicts: this.#conflicts,
      scannedEntries: this.#scannedEntries,
      lastEndMs: this.#lastEndMs,
    };
  }

  #end(kind: OperationKind, startMs: number, answer: Reply, onEnd: (problem?: string) => void): void {
    this.#allOperations += 1;
    if (this.#isCounting) this.#count(kind, startMs, answer);
    onEnd(answer.problem);
  }

  #count(kind: OperationKind, startMs: number, answer: Reply): void {
    const nowMs = performance.now();
    this.#lastEndMs = nowMs;
    if (answer.problem !== undefined) {
      this.#problems.set(answer.problem, (this.#problems.get(answer.problem) ?? 0) + 1);
      return;
    }
    let histogram = this.#latencies.get(kind);
    if (histogram === undefined) this.#latencies.set(kind, (histogram = createLatencyHistogram()));
    recordLatency(histogram, nowMs - startMs);
    this.#operations += 1;
    if (answer.isConflict === true) this.#conflicts += 1;
    this.#scannedEntries += answer.entries ?? 0;
  }
}

function firstStepOf(kind: OperationKind, key: number): Step {
  switch (kind) {
    case 'read':
    case 'modify':
      return { kind: 'read', key };
    case 'update':
    case 'insert':
      return { kind: 'write', key, salt: drawSalt() };
    case 'count':
      return { kind: 'count', key };
    case 'scan':
      return { kind: 'scan', key, length: 1 + Math.floor(Math.random() * scanLengthMax) };
  }
}
