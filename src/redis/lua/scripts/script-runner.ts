/**
 * Runs scripts in a pool of Lua VMs. A script works on in-memory copies of its keys (`KeyHandle`).
 *
 * If a script raises an error, its earlier writes are kept, as in Redis. A script that is stopped at its time or memory limit, or by an
 * error of the store, changes nothing. While a long-running script is paused, other scripts run in other VMs.
 */

import type { Sliced } from '../../../core/async/time-slicing.ts';
import { clientLimits } from '../../../serving/client-limits.ts';
import type { KeyHandle } from '../../command/key-handle.ts';
import { CommandError, OperationAbortedError, type Reply } from '../../protocol/reply.ts';
import { operationClock } from '../../engine/time-sliced-operation.ts';
import type { MemorySnapshot } from '../vm/lua-machine.ts';
import type { Script } from './script-cache.ts';
import {
  ScriptMachine,
  type CommandLookup,
  type LoadableScript,
  type ScriptCall,
  type ScriptSource,
} from './script-machine.ts';

/** The maximum number of idle VMs in the pool. Each uses about 16 MiB. */
const idleMachinesMax = 2;

/** A script execution in progress. */
export interface RunningScript {
  readonly call: ScriptCall;
  /** The start time, on the monotonic clock. */
  readonly startedAtMs: number;
}

export class ScriptRunner {
  readonly #lookupCommand: CommandLookup;
  /** VMs that are not in use. */
  readonly idleMachines: ScriptMachine[] = [];
  /** The bytecode of each script that has run. */
  readonly #bytecodeCache = new WeakMap<Script, Buffer>();
  /** The memory snapshots of scripts, least recently run first. `runNumber` is the sequence number of the script's last run. */
  readonly #snapshots = new Map<Script, { readonly memory: MemorySnapshot; readonly runNumber: number }>();
  #runCount = 0;
  readonly #runningScripts = new Set<RunningScript>();
  /** The calls that have been killed. If a consensus retry runs such a call again, the call fails again. */
  readonly #killedCalls = new WeakSet<ScriptCall>();

  constructor(lookupCommand: CommandLookup) {
    this.#lookupCommand = lookupCommand;
  }

  /** Creates a VM if none is idle. Creating the first VM takes a few hundred milliseconds, so call this before a Paxos round starts. */
  warmUp(): void {
    if (this.idleMachines.length === 0) this.idleMachines.push(new ScriptMachine(this.#lookupCommand));
  }

  /** Throws `CommandError` if the text is not valid Lua. */
  checkSyntax(script: ScriptSource): void {
    this.#withMachine((machine) => machine.checkSyntax(script));
  }

  /**
   * Runs a script. The result is deterministic, given the same key contents and random numbers. Throws `OperationAbortedError` if the script was
   * aborted.
   */
  *run(call: ScriptCall, handle: KeyHandle): Sliced<Reply> {
    const machine = this.#acquireMachine();
    const runningScript = { call, startedAtMs: operationClock.monotonicMs() };
    this.#runningScripts.add(runningScript);
    handle.operation.beginScript?.(handle, call.keys);
    let script: LoadableScript | undefined;
    try {
      script = this.#getLoadableScript(call.script, machine);
      if (this.#killedCalls.has(call)) throw killedError();
      const work = machine.run(call, handle, script);
      // The first time slice is not measured: most scripts need no other, and reading the CPU time is a system call.
      let step = work.next();
      let runMs = 0;
      while (step.done !== true) {
        if (this.#killedCalls.has(call)) throw killedError();
        yield;
        const startCpuMs = operationClock.cpuMs();
        step = work.next();
        const addedMs = operationClock.cpuMs() - startCpuMs;
        runMs += addedMs;
        handle.operation.recordLongScript?.(call.script, { addedMs, runMs }, call.keys[0]);
      }
      handle.operation.validateScript?.();
      return step.value;
    } catch (error) {
      // A compile error does not abort the enclosing transaction, since the script has not changed anything.
      throw error instanceof CommandError && script !== undefined ? new OperationAbortedError(error) : error;
    } finally {
      handle.operation.endScript?.();
      this.#runningScripts.delete(runningScript);
      this.#releaseMachine(machine);
    }
  }

  /** The running scripts or functions, depending on `kind`, oldest first. */
  listRunning(kind: Script['kind']): readonly RunningScript[] {
    return [...this.#runningScripts].filter(({ call }) => call.script.kind === kind);
  }

  /** Kills all running scripts, or all running functions. Throws `CommandError` if there are none. */
  kill(kind: Script['kind']): void {
    const runningScripts = this.listRunning(kind);
    if (runningScripts.length === 0) throw new CommandError('NOTBUSY No scripts in execution right now.');
    for (const { call } of runningScripts) this.#killedCalls.add(call);
  }

  /**
   * Returns the script in loadable form. A script that runs repeatedly gets a memory snapshot, because loading its bytecode takes several
   * times as long as running a short script.
   */
  #getLoadableScript(script: Script, machine: ScriptMachine): LoadableScript {
    const runNumber = this.#runCount++;
    const bytecode = this.#bytecodeCache.get(script);
    if (bytecode === undefined) {
      const bytecode = machine.compile(script);
      this.#bytecodeCache.set(script, bytecode);
      return { bytecode };
    }
    const cached = this.#snapshots.get(script);
    if (cached === undefined && !this.#tryFreeSnapshotSlot(runNumber)) return { bytecode };
    const memory = cached?.memory ?? machine.takeSnapshot(bytecode);
    if (memory === undefined) return { bytecode };
    this.#snapshots.delete(script);
    this.#snapshots.set(script, { memory, runNumber });
    return { bytecode, memory };
  }

  #tryFreeSnapshotSlot(runNumber: number): boolean {
    const [oldest] = this.#snapshots.size < clientLimits.scriptSnapshotsMax ? [] : this.#snapshots;
    if (oldest === undefined) return true;
    if (runNumber - oldest[1].runNumber < clientLimits.scriptEvictionAgeRuns) return false;
    return this.#snapshots.delete(oldest[0]);
  }

  #withMachine<Result>(action: (machine: ScriptMachine) => Result): Result {
    const machine = this.#acquireMachine();
    try {
      return action(machine);
    } finally {
      this.#releaseMachine(machine);
    }
  }

  #acquireMachine(): ScriptMachine {
    return this.idleMachines.pop() ?? new ScriptMachine(this.#lookupCommand);
  }

  #releaseMachine(machine: ScriptMachine): void {
    machine.clear();
    if (!machine.lua.hasGrown && this.idleMachines.length < idleMachinesMax) this.idleMachines.push(machine);
  }
}

function killedError(): CommandError {
  return new CommandError('ERR the script was killed, and has changed nothing');
}
