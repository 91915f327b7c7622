import assert from 'node:assert/strict';
import { setImmediate as turn } from 'node:timers/promises';
import { test } from 'node:test';

import { programLimits } from '../program/program-limits.ts';
import type { Observer } from '../ports/observer.ts';
import { ManualClock } from '../../test/support/sim/manual-clock.ts';
import {
  WorkerSupervisor,
  type WorkerExit,
  type WorkerEvents,
  type WorkerProcess,
  restartDelayMs,
} from './worker-supervisor.ts';

const clean: WorkerExit = { code: 0, signal: null };
const killed: WorkerExit = { code: null, signal: 'SIGKILL' };

/** A process under the control of the test. */
class ScriptedProcess implements WorkerProcess {
  readonly pid: number;
  readonly worker: number;
  readonly asked: string[] = [];
  readonly #events: WorkerEvents;

  constructor(pid: number, worker: number, events: WorkerEvents) {
    this.pid = pid;
    this.worker = worker;
    this.#events = events;
  }

  serve(): void {
    this.#events.onServing();
  }

  end(how: WorkerExit): void {
    this.#events.onExit(how);
  }

  stop(): void {
    this.asked.push('stop');
  }

  reload(): void {
    this.asked.push('reload');
  }

  kill(): void {
    this.asked.push('kill');
  }
}

class Harness {
  readonly clock = new ManualClock();
  readonly launched: ScriptedProcess[] = [];
  readonly errors: string[] = [];
  readonly supervisor: WorkerSupervisor;

  constructor(workerCount: number) {
    const observer: Observer = {
      log: (level, _event, message) => void (level === 'error' && this.errors.push(message)),
      count() {},
    };
    this.supervisor = new WorkerSupervisor({
      workerCount,
      launch: (worker, events) => {
        const process = new ScriptedProcess(100 + this.launched.length, worker, events);
        this.launched.push(process);
        return process;
      },
      clock: this.clock,
      observer,
    });
  }

  process(index: number): ScriptedProcess {
    const process = this.launched[index];
    assert.ok(process !== undefined, `no process ${index} was started`);
    return process;
  }

  /** Starts two workers and lets them serve. */
  static async serving(): Promise<Harness> {
    const harness = new Harness(2);
    const started = harness.supervisor.start();
    for (const process of harness.launched) process.serve();
    assert.deepEqual(await started, { kind: 'serving' });
    return harness;
  }
}

test('the start is complete once every worker serves', async () => {
  const harness = new Harness(3);
  let outcome: unknown;
  void harness.supervisor.start().then((started) => (outcome = started));
  harness.process(0).serve();
  harness.process(2).serve();
  await turn();
  assert.equal(outcome, undefined);
  harness.process(1).serve();
  await turn();
  assert.deepEqual(outcome, { kind: 'serving' });
  assert.deepEqual(harness.supervisor.pids, [100, 101, 102]);
});

test('a worker that exits before it serves stops the other workers too', async () => {
  const harness = new Harness(3);
  const started = harness.supervisor.start();
  harness.process(0).serve();
  harness.process(1).end({ code: 2, signal: null });
  assert.deepEqual(harness.process(0).asked, ['stop']);
  assert.deepEqual(harness.process(2).asked, ['stop']);
  harness.process(0).end(clean);
  harness.process(2).end(clean);
  assert.deepEqual(await started, { kind: 'failed', workerNumber: 2, exit: { code: 2, signal: null } });
  harness.clock.advance(60_000);
  assert.equal(harness.launched.length, 3, 'nothing was started again');
});

test('a worker that exits with any code is restarted, and the exit is logged as an error', async () => {
  const harness = await Harness.serving();
  harness.process(1).end(killed);
  assert.deepEqual(harness.supervisor.pids, [100]);
  harness.clock.advance(programLimits.workerRestartMsMin);
  assert.equal(harness.process(2).worker, 2);
  harness.process(2).serve();
  harness.process(2).end(clean);
  harness.clock.advance(2 * programLimits.workerRestartMsMin);
  assert.equal(harness.process(3).worker, 2);
  assert.deepEqual(harness.errors, [
    'worker 2 was killed by SIGKILL; restarting it in 100 ms',
    'worker 2 exited with code 0; restarting it in 200 ms',
  ]);
  assert.deepEqual(harness.process(0).asked, [], 'the other one is left alone');
});

test('a worker that has left the cluster stays down, and the node exits with its last worker', async () => {
  const harness = await Harness.serving();
  const gone = { code: 3, signal: null };
  harness.process(0).end(gone);
  harness.clock.advance(60_000);
  assert.deepEqual([harness.launched.length, harness.process(1).asked], [2, []]);
  harness.process(1).end(gone);
  assert.deepEqual(await harness.supervisor.exited, [gone, gone]);
});

test('the backoff grows up to a limit while a worker keeps crashing, and a long run resets it', async () => {
  const harness = await Harness.serving();
  harness.process(0).end(killed);
  let pauseMs: number = programLimits.workerRestartMsMin;
  for (let start = 2; start < 20; start++) {
    harness.clock.advance(pauseMs - 1);
    assert.equal(harness.launched.length, start, `too early after ${start}`);
    harness.clock.advance(1);
    harness.process(start).end({ code: 1, signal: null });
    pauseMs = Math.min(2 * pauseMs, programLimits.workerRestartMsMax);
  }
  assert.equal(pauseMs, programLimits.workerRestartMsMax);
  harness.clock.advance(pauseMs);
  harness.process(20).serve();
  harness.clock.advance(programLimits.workerStableMs);
  harness.process(20).end(killed);
  harness.clock.advance(programLimits.workerRestartMsMin);
  assert.equal(harness.launched.length, 22);
});

test('stop asks all workers, restarts none, and resolves when all have exited', async () => {
  const harness = await Harness.serving();
  harness.process(1).end(killed);
  let ends: readonly WorkerExit[] | undefined;
  void harness.supervisor.stop().then((all) => (ends = all));
  harness.clock.advance(60_000);
  assert.equal(harness.launched.length, 2, 'the one that waited to be started again is not');
  assert.deepEqual(harness.process(0).asked, ['stop']);
  await turn();
  assert.equal(ends, undefined);
  harness.supervisor.kill();
  assert.deepEqual(harness.process(0).asked, ['stop', 'kill']);
  harness.process(0).end(clean);
  await turn();
  assert.deepEqual(ends, [clean, killed]);
});

test('a stop before all workers serve aborts the start', async () => {
  const harness = new Harness(2);
  const started = harness.supervisor.start();
  harness.process(0).serve();
  const stopped = harness.supervisor.stop();
  harness.process(0).end(clean);
  harness.process(1).end(clean);
  assert.deepEqual(await started, { kind: 'stopped' });
  assert.deepEqual(await stopped, [clean, clean]);
});

test('no pause is longer than the limit, however often a worker has failed', () => {
  assert.equal(restartDelayMs(0), programLimits.workerRestartMsMin);
  assert.equal(restartDelayMs(-1), programLimits.workerRestartMsMin);
  assert.equal(restartDelayMs(10_000), programLimits.workerRestartMsMax);
});
