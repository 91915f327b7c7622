/**
 * A Lua VM with the libraries of Redis, which runs one script at a time. `redis.call` works on in-memory copies of the keys (see
 * `KeyHandle`), as the commands of a transaction do. The changes are written to the store afterwards.
 */

import { createHash } from 'node:crypto';
import { isSliced, runFirstSlice, type Sliced, type MaybeSliced } from '../../../core/async/time-slicing.ts';
import { StoreError } from '../../../core/errors.ts';
import { limits } from '../../../core/limits.ts';
import { isValidInEveryDatabase, measureStoredKey } from '../../command/database.ts';
import { extractKeys } from '../../command/command.ts';
import type { Call, Command } from '../../engine/call.ts';
import type { KeyHandle } from '../../command/key-handle.ts';
import type { OperationMeter } from '../../memory/operation-meter.ts';
import { formatDouble } from '../../protocol/numbers.ts';
import { CommandError, errorReply, type ProtocolVersion, type Reply } from '../../protocol/reply.ts';
import { addRemoteReceivers } from '../../server/pubsub/remote-receivers.ts';
import { runLongCommand } from '../../engine/long-command.ts';
import { runHandler } from '../../engine/run-handler.ts';
import { isCommandRefusal } from '../../engine/store-replies.ts';
import { bitOperations } from '../vm/bit-operations.ts';
import { jsonDefaults, JsonLibrary } from '../vm/lua-json.ts';
import {
  LuaMachine,
  type HostFunction,
  type MemorySnapshot,
  type SlicedHostCall,
} from '../vm/lua-machine.ts';
import { msgpackFunctions } from '../vm/lua-msgpack.ts';
import { prelude } from '../vm/lua-prelude.ts';
import { popReply, pushLazy, pushReply } from '../vm/lua-replies.ts';
import { LuaError, outOfMemoryError, type LuaStack } from '../vm/lua-stack.ts';
import { structFunctions } from '../vm/lua-struct.ts';
import type { Script } from './script-cache.ts';
import { formatCall } from '../../server/admin/monitors.ts';

/** A script with the keys and arguments that a client sent. */
export interface ScriptCall {
  readonly script: Script;
  /** The declared keys. A script may also use other keys. */
  readonly keys: readonly Buffer[];
  readonly args: readonly Buffer[];
  /** Whether write commands are rejected. */
  readonly isReadOnly: boolean;
}

/** A script in the form in which a VM loads it. */
export interface LoadableScript {
  /** The script as bytecode. */
  readonly bytecode: Buffer;
  /** A memory snapshot with the script loaded but not started. */
  readonly memory?: MemorySnapshot | undefined;
}

/** The fields of a script that the compiler needs. */
export type ScriptSource = Pick<Script, 'source' | 'kind'>;

/** Looks up the command for a list of arguments. Throws `CommandError` if the command is unknown. */
export type CommandLookup = (args: readonly Buffer[]) => Command;

interface ScriptRun {
  readonly call: ScriptCall;
  readonly handle: KeyHandle;
  timeReply?: Reply;
}

/** Lua's status codes `LUA_YIELD` and `LUA_ERRMEM`. */
const yieldCode = 1;
const outOfMemoryCode = 4;
/** Indexes on the main stack: the four values returned by the Lua setup code (`prelude`), then the thread that runs scripts. */
const errorHandlerIndex = 1;
const randomSeedIndex = 2;
const globalsIndex = 3;
const dumpIndex = 4;
const threadIndex = 5;
/** The first byte of Lua bytecode. No source text starts with it. */
const bytecodeSignature = 0x1b;
/** A paused script reserves memory for its VM only if it uses more than this. */
const unreservedBytesMax = 1024 * 1024;

export class ScriptMachine {
  readonly #lookupCommand: CommandLookup;
  readonly lua: LuaMachine;
  #currentRun: ScriptRun | undefined;
  #protocol: ProtocolVersion = 2;
  readonly #json = new JsonLibrary();

  constructor(lookupCommand: CommandLookup) {
    this.#lookupCommand = lookupCommand;
    this.lua = new LuaMachine(this.#createHostFunctions(), prelude);
  }

  /** Throws `CommandError` if the text is not valid Lua. */
  checkSyntax(script: ScriptSource): void {
    translateErrors(() => loadScript(this.lua.start(), script));
  }

  /**
   * Compiles a script to bytecode, which loads several times faster than source text. Throws `CommandError` if the text is not valid Lua.
   */
  compile(script: ScriptSource): Buffer {
    return translateErrors(() => {
      const stack = this.lua.start();
      stack.pushCopy(dumpIndex);
      loadScript(stack, script);
      if (stack.call({ arguments: 1, results: 1 }) !== 0) throw outOfMemoryError();
      return stack.bytesAt(-1);
    });
  }

  /** Takes a memory snapshot with the script loaded but not started. Returns undefined if the snapshot would be too large. */
  takeSnapshot(bytecode: Buffer): MemorySnapshot | undefined {
    return translateErrors(() => this.lua.snapshotAfter(() => this.#load(bytecode)));
  }

  #load(bytecode: Buffer): void {
    if (this.lua.threadStack.load(bytecode, '') !== 0) throw outOfMemoryError();
  }

  /** Runs a script. Throws `CommandError` if the script was aborted. */
  *run(call: ScriptCall, handle: KeyHandle, script: LoadableScript): Sliced<Reply> {
    const { meter } = handle.operation;
    this.#currentRun = { call, handle };
    this.#protocol = 2;
    this.#json.settings = { ...jsonDefaults };
    translateErrors(() => this.#begin(call, handle, script));
    for (;;) {
      const code = translateErrors(() => this.lua.resume());
      if (code !== 'paused') return translateErrors(() => this.#toResultReply(code, call.script, meter));
      // Other scripts run during the pause, each in a VM of its own.
      if (this.lua.usedBytes > unreservedBytesMax) meter?.reserveScratch(this.lua.usedBytes);
      yield;
    }
  }

  /** Forgets the last run, so that an idle VM does not keep its keys and values in memory. */
  clear(): void {
    this.#currentRun = undefined;
  }

  #begin({ keys, args }: ScriptCall, { operation }: KeyHandle, { bytecode, memory }: LoadableScript): void {
    const stack = this.lua.start(memory);
    if (memory === undefined) this.#load(bytecode);
    stack.pushCopy(randomSeedIndex);
    stack.push(operation.nextSeed?.() ?? 0);
    stack.call({ arguments: 1, results: 0 });
    for (const [name, values] of [
      ['KEYS', keys],
      ['ARGV', args],
    ] as const) {
      stack.push(name);
      stack.pushList(values);
      stack.set(globalsIndex);
    }
  }

  #toResultReply(code: number, { sha }: Script, meter: OperationMeter | undefined): Reply {
    const { threadStack: scriptThread } = this.lua;
    if (code === outOfMemoryCode) throw outOfMemoryError();
    if (code === 0) {
      scriptThread.top = 1;
      return popReply(scriptThread, this.#protocol, meter);
    }
    if (code === yieldCode) scriptThread.push('attempt to yield outside a coroutine');
    const stack = this.lua.mainStack;
    stack.pushCopy(errorHandlerIndex);
    stack.pushCopy(threadIndex);
    scriptThread.moveTo(stack);
    stack.call({ arguments: 2, results: 1 });
    return toErrorReply(stack, sha);
  }

  #createHostFunctions(): Readonly<Record<string, HostFunction>> {
    return {
      'redis.call': (stack) => this.#redisCall(stack, true),
      'redis.pcall': (stack) => this.#redisCall(stack, false),
      'redis.setresp': (stack) => {
        const version = stack.numberAt(1);
        if (version !== 2 && version !== 3) throw new LuaError('RESP version must be 2 or 3.');
        this.#protocol = version;
        return 0;
      },
      'redis.sha1hex': (stack) => {
        if (stack.top !== 1) throw new LuaError('wrong number of arguments');
        stack.push(createHash('sha1').update(stack.bytesAt(1)).digest('hex'));
        return 1;
      },
      ...this.#json.functions,
      ...msgpackFunctions,
      ...structFunctions,
      ...bitOperations,
    };
  }

  get #running(): ScriptRun {
    if (this.#currentRun === undefined)
      throw new Error('expected a running script when Lua calls a Redis command');
    return this.#currentRun;
  }

  #redisCall(stack: LuaStack, shouldRaise: boolean): number | SlicedHostCall {
    let reply: MaybeSliced<Reply>;
    try {
      reply = this.#runCommand(popArgs(stack), stack);
    } catch (error) {
      reply = refusalToReply(error);
    }
    if (isSliced(reply) || reply.kind === 'lazy')
      return runLongCommand(this.#finishCall(stack, reply, shouldRaise), this.#running.handle.operation);
    pushReply(stack, reply, this.#protocol);
    return shouldRaise && reply.kind === 'error' ? stack.raise() : 1;
  }

  *#finishCall(stack: LuaStack, work: MaybeSliced<Reply>, shouldRaise: boolean): SlicedHostCall {
    let reply: Reply;
    try {
      reply = isSliced(work) ? yield* work : work;
      if (reply.kind === 'lazy') {
        yield* pushLazy(stack, reply, this.#protocol);
        return 'return';
      }
    } catch (error) {
      reply = refusalToReply(error);
      // A lazy reply may have been pushed in part.
      stack.top = 0;
    }
    pushReply(stack, reply, this.#protocol);
    return shouldRaise && reply.kind === 'error' ? 'raise' : 'return';
  }

  /** Looks up a command. Lookup errors are reworded to match Redis' errors for scripts. */
  #resolveCommand(args: readonly Buffer[]): Command {
    try {
      const command = this.#lookupCommand(args);
      return command.scriptVariant ?? command;
    } catch (error) {
      const reason = error instanceof CommandError ? error.reply.reason : undefined;
      if (reason === 'unknown command') {
        throw new CommandError('ERR Unknown Redis command called from script');
      }
      if (reason === 'arity') {
        throw new CommandError('ERR Wrong number of args calling Redis command from script');
      }
      throw error;
    }
  }

  /** Runs a command for the current script. Throws `CommandError` if the command is rejected. */
  #runCommand(args: readonly Buffer[], stack: LuaStack): MaybeSliced<Reply> {
    const { call, handle } = this.#running;
    const command = this.#resolveCommand(args);
    // Publishing counts as a write.
    const isWrite = command.flags.includes('write') || command.publishes === true;
    if (call.isReadOnly && isWrite) {
      throw new CommandError('ERR Write commands are not allowed from read-only scripts.');
    }
    if (isWrite) handle.operation.beforeWrite?.();
    if (handle.operation.isMonitored === true)
      handle.outbox.addMonitorLine(formatCall.bind(undefined, { command, args }));
    const { keyless, onKey, keyIndex } = command;
    if (keyless !== undefined) {
      if (command.publishes === true && !stack.isResultDiscarded)
        return addRemoteReceivers(handle, { command, args }, keyless(handle, args));
      if (command.name !== 'time') return keyless(handle, args);
      return (this.#running.timeReply ??= keyless(handle, args));
    }
    if (onKey === undefined) {
      handle.operation.onForbiddenCall?.(args);
      throw new CommandError('ERR This Redis command is not allowed from script');
    }
    // A shortcut for single-key commands, since a script may run dozens of them.
    const onlyKey = keyIndex === undefined ? undefined : args[keyIndex];
    const firstHandle =
      onlyKey !== undefined && isValidInEveryDatabase(onlyKey)
        ? handle.forKey(onlyKey)
        : openKeys(handle, call, { command, args });
    return runHandler(firstHandle, { command, args }, (target, part) => runFirstSlice(onKey(target, part)));
  }
}

/** The reply of a refused command. Rethrows any other error, which aborts the script. */
function refusalToReply(error: unknown): Reply {
  if (!isCommandRefusal(error)) throw error;
  return error.reply;
}

/**
 * Like `KeyHandle.forKeys`. Aborts the script for an overlong key, which the store has not checked. A script may still read or delete an
 * undeclared one, since earlier releases let scripts create such keys.
 */
function openKeys(handle: KeyHandle, call: ScriptCall, { command, args }: Call): KeyHandle {
  const keys = extractKeys(command, args);
  const mayStore = command.flags.includes('write') && command.deletesKeys !== true;
  for (const key of keys) {
    const length = measureStoredKey(key, handle.database);
    if (length > limits.keyBytesMax && (mayStore || call.keys.some((entry) => entry.equals(key))))
      throw new StoreError('KEY_TOO_LARGE', `the key exceeds the limit of ${limits.keyBytesMax} bytes`);
  }
  return handle.forKeys(keys);
}

/** Runs `action`, and converts Lua errors and stack overflows to a `CommandError` for the client. */
function translateErrors<Result>(action: () => Result): Result {
  try {
    return action();
  } catch (error) {
    if (error instanceof LuaError) throw new CommandError(`ERR ${error.message}`);
    // The JavaScript stack has overflowed, because calls or tables are nested too deeply.
    if (error instanceof RangeError) {
      throw new CommandError('ERR the script nests too deeply, and has changed nothing');
    }
    throw error;
  }
}

/** Compiles a script, and pushes it as a function. */
function loadScript(stack: LuaStack, { source, kind }: ScriptSource): void {
  const label = kind === undefined ? 'script (new function)' : kind;
  if (source[0] === bytecodeSignature)
    throw new CommandError(`ERR Error compiling ${label}: bytecode is not allowed`);
  const hasHeader = source.toString('latin1', 0, 2) === '#!';
  // Turn the shebang line into a comment, to preserve line numbers.
  const text = hasHeader ? Buffer.concat([Buffer.from('--'), source.subarray(2)]) : source;
  if (stack.load(text, kind === undefined ? '@user_script' : '@user_function') === 0) return;
  throw new CommandError(`ERR Error compiling ${label}: ${stack.textAt(-1)}`, 'latin1');
}

/** Pops the arguments of `redis.call`: the command's name and its arguments. As in Redis, -0 becomes 0. */
function popArgs(stack: LuaStack): Buffer[] {
  const { top } = stack;
  if (top === 0) throw new CommandError('ERR Please specify at least one argument for this redis lib call');
  const args: Buffer[] = [];
  for (let index = 1; index <= top; index++) {
    const arg = stack.argumentAt(index);
    if (arg !== undefined) args.push(arg);
    else if (stack.typeAt(index) === 'number')
      args.push(Buffer.from(formatDouble(stack.numberAt(index) + 0)));
    else throw new CommandError('ERR Lua redis lib command arguments must be strings or integers');
  }
  stack.top = 0;
  return args;
}

/** Converts the error on top of the stack to a reply, including the source position that the Lua error handler added. */
function toErrorReply(stack: LuaStack, sha: string): Reply {
  if (stack.typeAt(-1) !== 'table') return errorReply(`ERR Error running script ${sha}, ${stack.textAt(-1)}`);
  const [text, source, line] = ['err', 'source', 'line'].map((name) => {
    stack.push(name);
    stack.get(-2);
    const field = stack.textAt(-1);
    stack.pop();
    return field;
  });
  const location = line === '' ? '' : ` script: ${sha}, on ${source}:${line}.`;
  return {
    kind: 'error',
    text: `${text === '' ? 'ERR unknown error' : text}${location}`,
    encoding: 'latin1',
    isFromScript: true,
  };
}
