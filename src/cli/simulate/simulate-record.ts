/** `simulate --trace` and `--history`: write the events of one seed to machine-readable files (see docs/internals/simulation.md). */

import { closeSync, openSync, writeFileSync, writeSync } from 'node:fs';

import { inMacrotask } from '../../sim/kernel/drain.ts';
import { History } from '../../sim/clients/history.ts';
import { formatHistoryJson } from '../../sim/linearizability/history-json.ts';
import { runSeed } from '../../sim/plans/run-seed.ts';
import type { SwarmPlan } from '../../sim/plans/swarm-plan.ts';
import { TraceLog } from '../../sim/kernel/trace-log.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { describeCause } from '../../program/system-error.ts';

/** The trace is buffered, and written in chunks of about this many characters. */
const chunkLength = 1 << 16;

export interface RecordedSeed {
  readonly seed: number;
  readonly plan: SwarmPlan | undefined;
}

/** Runs the seed and writes each event to `path`, using synchronous I/O during the run. Resolves to the number of lines written. */
export async function writeTrace(path: string, { seed, plan }: RecordedSeed): Promise<number> {
  const fd = openForWriting(path);
  try {
    let lineCount = 0;
    let chunk = '';
    let failure: unknown;
    const flush = (): void => {
      try {
        if (failure === undefined) writeSync(fd, chunk);
      } catch (error) {
        // Keep the error, and throw it after the run. An exception thrown here would be attributed to the simulated node that emitted the
        // event.
        failure = error;
      }
      chunk = '';
    };
    const traceLog = new TraceLog((line) => {
      lineCount += 1;
      chunk += `${line}\n`;
      if (chunk.length >= chunkLength) flush();
    });
    await inMacrotask(() => runSeed(seed, { plan, traceLog }));
    flush();
    if (failure !== undefined) throw toWriteFailure(path, failure);
    return lineCount;
  } finally {
    closeSync(fd);
  }
}

/** Runs the seed and writes all client requests and replies to `path`. Resolves to the number of operations. */
export async function writeHistory(path: string, { seed, plan }: RecordedSeed): Promise<number> {
  const fd = openForWriting(path);
  try {
    const history = new History();
    await inMacrotask(() => runSeed(seed, { plan, history }));
    const text = formatHistoryJson(history.operations);
    try {
      writeFileSync(fd, text);
    } catch (error) {
      throw toWriteFailure(path, error);
    }
    return history.operations.length;
  } finally {
    closeSync(fd);
  }
}

function openForWriting(path: string): number {
  try {
    return openSync(path, 'w');
  } catch (error) {
    throw toWriteFailure(path, error);
  }
}

function toWriteFailure(path: string, error: unknown): CommandFailure {
  return new CommandFailure(`${path} cannot be written: ${describeCause(error)}`, { cause: error });
}
