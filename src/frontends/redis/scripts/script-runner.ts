/**
 * Runs scripts in a pool of Lua VMs. A script works on in-memory copies of its keys (`KeyCell`).
 *
 * If a script raises an error, its earlier writes are kept, as in Redis. A script that is stopped at its time or memory limit, or by an
 * error of the store, changes nothing. While a long-running script is paused, other scripts run in other VMs.
 */

import type { Parts } from '../../../core/async/time-slicing.ts';
import { clientLimits } from '../../client-limits.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import { CommandError, StoppedOperation, type Reply } from '../protocol/reply.ts';
import { operationClock } from '../engine/time-sliced-operation.ts';
import type { KeptMemory } from './lua-machine.ts';
import type { Script } from './script-cache.ts';
import {
  ScriptMachine,
  type FindCommand,
  type LoadableScript,
  type ScriptCall,
  type ScriptText,
} from './script-machine.ts';

/** The maximum number of idle VMs in the pool. Each uses about 16 MiB. */
const idleMax = 2;

/** A script execution in progress. */
export interface RunningScript {
  readonly call: ScriptCall;
  /** The start time, on the monotonic clock. */
  readonly beganMs: number;
}

export class ScriptRunner {
  readonly #commandOf: FindCommand;
  /** VMs that are not in use. */
  readonly idle: ScriptMachine[] = [];
  /** The bytecode of each script that has run. */
  readonly #compiled = new WeakMap<Script, Buffer>();
  /** The memory snapshots of scripts, least recently run first. `run` is the sequence number of the script's last run. */
  readonly #loaded = new Map<Script, { readonly memory: KeptMemory; readonly run: number }>();
  #runs = 0;
  readonly #running = new Set<RunningScript>();
  /** The calls that have been killed. If a consensus retry runs such a call again, the call fails again. */
  readonly #killed = new WeakSet<ScriptCall>();

  constructor(commandOf: FindCommand) {
    this.#commandOf = commandOf;
  }

  /** Creates a VM if none is idle. Creating the first VM takes a few hundred milliseconds, so call this before a Paxos round starts. */
  prepare(): void {
    if (this.idle.length === 0) this.idle.push(new ScriptMachine(this.#commandOf));
  }

  /** Throws `CommandError` if the text is not valid Lua. */
  check(script: ScriptText): void {
    this.#withMachine((machine) => machine.check(script));
  }

  /**
   * Runs a script. The result is deterministic, given the same key contents and random numbers. Throws `StoppedOperation` if the script was
   * aborted.
   */
  *run(call: ScriptCall, cell: KeyCell): Parts<Reply> {
    const machine = this.#take();
    const running = { call, beganMs: operationClock.monotonicMs() };
    this.#running.add(running);
    let script: LoadableScript | undefined;
    try {
      script = this.#contentOf(call.script, machine);
      if (this.#killed.has(call)) throw killed();
      const work = machine.run(call, cell, script);
      for (;;) {
        const part = work.next();
        if (part.done === true) return part.value;
        if (this.#killed.has(call)) throw killed();
        yield;
      }
    } catch (error) {
      // A compile error does not abort the enclosing transaction, since the script has not changed anything.
      throw error instanceof CommandError && script !== undefined ? new StoppedOperation(error) : error;
    } finally {
      this.#running.delete(running);
      this.#giveBack(machine);
    }
  }

  /** The running scripts or functions, depending on `kind`, oldest first. */
  running(kind: Script['kind']): readonly RunningScript[] {
    return [...this.#running].filter(({ call }) => call.script.kind === kind);
  }

  /** Kills all running scripts, or all running functions. Throws `CommandError` if there are none. */
  kill(kind: Script['kind']): void {
    const running = this.running(kind);
    if (running.length === 0) throw new CommandError('NOTBUSY No scripts in execution right now.');
    for (const { call } of running) this.#killed.add(call);
  }

  /**
   * Returns the script in loadable form. A script that runs repeatedly gets a memory snapshot, because loading its bytecode takes several
   * times as long as running a short script.
   */
  #contentOf(script: Script, machine: ScriptMachine): LoadableScript {
    const run = this.#runs++;
    const compiled = this.#compiled.get(script);
    if (compiled === undefined) {
      const made = machine.compile(script);
      this.#compiled.set(script, made);
      return { compiled: made };
    }
    const known = this.#loaded.get(script);
    if (known === undefined && !this.#makeRoom(run)) return { compiled };
    const memory = known?.memory ?? machine.keep(compiled);
    if (memory === undefined) return { compiled };
    this.#loaded.delete(script);
    this.#loaded.set(script, { memory, run });
    return { compiled, memory };
  }

  #makeRoom(run: number): boolean {
    const [oldest] = this.#loaded.size < clientLimits.scriptsLoadedMax ? [] : this.#loaded;
    if (oldest === undefined) return true;
    if (run - oldest[1].run < clientLimits.scriptRunsForgotten) return false;
    return this.#loaded.delete(oldest[0]);
  }

  #withMachine<Result>(use: (machine: ScriptMachine) => Result): Result {
    const machine = this.#take();
    try {
      return use(machine);
    } finally {
      this.#giveBack(machine);
    }
  }

  #take(): ScriptMachine {
    return this.idle.pop() ?? new ScriptMachine(this.#commandOf);
  }

  #giveBack(machine: ScriptMachine): void {
    if (!machine.lua.hasGrown && this.idle.length < idleMax) this.idle.push(machine);
  }
}

function killed(): CommandError {
  return new CommandError('ERR the script was killed, and has changed nothing');
}
