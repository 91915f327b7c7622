/**
 * Runs scripts on the cells of a step.
 *
 * A script that fails keeps its changes so far, as in Redis; a script that is stopped for its time or memory
 * changes nothing. While a long one pauses, others run in machines of their own.
 */

import type { Parts } from '../../../core/parts.ts';
import { clientLimits } from '../../client-limits.ts';
import type { KeyCell } from '../key-cell.ts';
import { CommandError, StoppedStep, type Reply } from '../reply.ts';
import { stepClock } from '../long-step.ts';
import type { KeptMemory } from './lua-machine.ts';
import type { Script } from './script-cache.ts';
import {
  ScriptMachine,
  type FindCommand,
  type LoadableScript,
  type ScriptCall,
  type ScriptText,
} from './script-machine.ts';

/** Idle machines that are kept; each takes some 16 MiB. */
const idleMax = 2;

/** A run that has not come to its end. */
export interface RunningScript {
  readonly call: ScriptCall;
  /** On a clock that never jumps. */
  readonly beganMs: number;
}

export class ScriptRunner {
  readonly #commandOf: FindCommand;
  /** Machines that run nothing. */
  readonly idle: ScriptMachine[] = [];
  /** Scripts that have run, as bytecode. */
  readonly #compiled = new WeakMap<Script, Buffer>();
  /**
   * For each loaded script, its memory and the number of its last run; the least recently run comes first.
   */
  readonly #loaded = new Map<Script, { readonly memory: KeptMemory; readonly run: number }>();
  #runs = 0;
  readonly #running = new Set<RunningScript>();
  /** Killed calls are remembered, since the owners may ask for another run. */
  readonly #killed = new WeakSet<ScriptCall>();

  constructor(commandOf: FindCommand) {
    this.#commandOf = commandOf;
  }

  /**
   * Makes a machine, which takes some tenths of a second for the first one. Owners should not wait for it, so this comes
   * before they are asked.
   */
  prepare(): void {
    if (this.idle.length === 0) this.idle.push(new ScriptMachine(this.#commandOf));
  }

  /** Throws `CommandError` for a text that is no Lua. */
  check(script: ScriptText): void {
    this.#withMachine((machine) => machine.check(script));
  }

  /**
   * Runs a script, which does the same each time that it runs on the same value with the same random numbers. Throws
   * `StoppedStep` if it did not come to its end.
   */
  *run(call: ScriptCall, cell: KeyCell): Parts<Reply> {
    const machine = this.#take();
    const running = { call, beganMs: stepClock.monotonicMs() };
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
      // A script that does not compile has changed nothing, so its transaction continues.
      throw error instanceof CommandError && script !== undefined ? new StoppedStep(error) : error;
    } finally {
      this.#running.delete(running);
      this.#giveBack(machine);
    }
  }

  /** The scripts that pause now, or the functions; the one that began first comes first. */
  running(kind: Script['kind']): readonly RunningScript[] {
    return [...this.#running].filter(({ call }) => call.script.kind === kind);
  }

  /** Ends all running scripts, or all functions. Throws `CommandError` if there are none. */
  kill(kind: Script['kind']): void {
    const running = this.running(kind);
    if (running.length === 0) throw new CommandError('NOTBUSY No scripts in execution right now.');
    for (const { call } of running) this.#killed.add(call);
  }

  /**
   * To load the bytecode takes several times as long as all else that a short run does. So a script that comes again stays
   * loaded.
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
