/**
 * Lua 5.1, the version of Redis' scripts, in a WebAssembly module: it reaches nothing but its own memory and
 * the functions that it is given.
 *
 * Every run begins with the same memory, byte by byte: a script's changes to globals, libraries or the state
 * of `math.random` end with it, and the same script on the same value does the same again. Time and memory
 * are limited; a run that exceeds them ends with a `CommandError`, wherever it is.
 *
 * A long run pauses every few milliseconds, so that the process can do something else. Lua can stop between any two of its
 * instructions, but not while one of its own functions waits for the script: `pcall`, `table.sort`, `string.gsub`.
 */

import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { clientLimits } from '../../client-limits.ts';
import { CommandError } from '../reply.ts';
import { stepClock } from '../long-step.ts';
import { LuaError, LuaMemory, LuaStack, outOfMemory, type LuaApi } from './lua-stack.ts';
import { meteredModule } from './metered-module.ts';

/** The part of the platform's WebAssembly that is used here; the types of Node lack it. */
declare const WebAssembly: {
  readonly Module: {
    new (bytes: Uint8Array<ArrayBuffer>): LuaModule;
    imports(module: LuaModule): readonly { readonly module: string; readonly name: string }[];
  };
  readonly Instance: new (module: LuaModule, imports: Imports) => { readonly exports: unknown };
};
type Imports = Record<string, Record<string, (...values: number[]) => unknown>>;

interface LuaModule {
  readonly [Symbol.toStringTag]: string;
}

interface LuaExports extends LuaApi {
  readonly memory: { readonly buffer: ArrayBuffer; readonly grow: (pages: number) => number };
  readonly __indirect_function_table: {
    readonly get: (slot: number) => (...values: number[]) => void;
    readonly set: (slot: number, value: unknown) => void;
    readonly grow: (slots: number) => number;
  };
  readonly __wasm_call_ctors: () => void;
  readonly turnsLeft: { value: number };
  readonly lua_newthread: (state: number) => number;
  readonly lua_sethook: (state: number, hook: number, mask: number, count: number) => void;
  readonly lua_yield: (state: number, results: number) => number;
  readonly malloc: (bytes: number) => number;
  readonly free: (start: number) => void;
  readonly stackSave: () => number;
  readonly stackRestore: (stack: number) => void;
  readonly emscripten_stack_get_end: () => number;
  readonly setThrew: (threw: number, value: number) => void;
  readonly luaL_newstate: () => number;
  readonly luaopen_base: (state: number) => number;
  readonly luaopen_table: (state: number) => number;
  readonly luaopen_string: (state: number) => number;
  readonly luaopen_math: (state: number) => number;
  readonly luaopen_debug: (state: number) => number;
}

/** Parts of the memory of a machine. They fit every machine, since all are made alike. */
export type KeptMemory = readonly { readonly start: number; readonly bytes: Uint8Array }[];

/** A function for scripts: it finds its arguments on the stack, pushes results, and returns their number. */
export type HostFunction = (stack: LuaStack) => number;

/**
 * The import that every loop calls now and then. Nothing else does: it belongs to Lua's clock, which is left
 * out.
 */
const asks = '_emscripten_get_now_is_monotonic';
const pageBytes = 64 * 1024;
const emptyPage = Buffer.alloc(pageBytes);
/** Copying so much takes as long as many turns of a loop. */
const longCopyBytes = pageBytes;
/** Lua calls a hook after some instructions. */
const countMask = 8;
/**
 * Where a thread has the number of C functions that wait for it, followed by that number at the time it was
 * resumed (lstate.h of Lua 5.1).
 */
const waitingCallsAt = 52;
/** If a thread can't pause now, it is asked again after so many instructions. */
const instructionsUntilNextTry = 1_000;
/** Thrown to unwind to the innermost protected call of Lua. */
const longJump = new Error('a jump in Lua');

/** Compiled once for all machines of the process. */
let compiled: LuaModule | undefined;

export class LuaMachine {
  readonly #lua: LuaExports;
  readonly #table: LuaExports['__indirect_function_table'];
  readonly #functions: readonly HostFunction[];
  readonly main: LuaStack;
  /**
   * The thread in which scripts run, since only a thread can pause. Its function is called at the first
   * `resume`.
   */
  readonly thread: LuaStack;
  readonly #threadState: number;
  readonly #pauseHook: number;
  readonly #memory: LuaMemory;
  readonly #initialBytes: number;
  /** The memory as every run finds it. */
  readonly #snapshot: KeptMemory;
  readonly #stackStart: number;
  /** When this part began, in processor time. */
  #beganMs = 0;
  /** Whether the run is in the part in which it began. */
  #isNew = false;
  /** When to look at the time again. */
  #checkMs = Infinity;
  #mayPause = false;
  #hasPaused = false;

  /**
   * `prelude` runs once, with a table of `functions` as its argument. Its results are on the stack in every
   * run.
   */
  constructor(functions: Readonly<Record<string, HostFunction>>, prelude: string) {
    const module = (compiled ??= compileLua());
    this.#lua = new WebAssembly.Instance(module, this.#imports(module)).exports as LuaExports;
    const { __wasm_call_ctors: initialize, __indirect_function_table: table } = this.#lua;
    this.#table = table;
    initialize();
    this.#stackStart = this.#lua.stackSave();
    this.#memory = new LuaMemory(this.#lua);
    this.#initialBytes = this.#memory.bytes.length;
    const state = this.#lua.luaL_newstate();
    this.main = new LuaStack(this.#memory, state);
    for (const library of ['base', 'table', 'string', 'math', 'debug'] as const) {
      this.#lua[`luaopen_${library}`](state);
    }
    this.main.top = 0;

    this.#functions = Object.values(functions);
    const slot = table.grow(2);
    table.set(
      slot,
      moduleFunction((caller) => this.#callHost(caller), oneToOne),
    );
    this.#pauseHook = slot + 1;
    table.set(
      this.#pauseHook,
      moduleFunction((caller) => this.#tryToPause(caller), twoToNone),
    );
    if (this.main.load(prelude, '=prelude') !== 0) throw new Error(this.main.textAt(-1));
    this.main.pushTable();
    for (const [id, name] of Object.keys(functions).entries()) {
      this.main.push(name);
      this.main.pushHostFunction(slot, id);
      this.main.set(-3);
    }
    if (this.main.call({ arguments: 1, results: -1 }) !== 0) throw new Error(this.main.textAt(-1));
    this.#threadState = this.#lua.lua_newthread(state);
    this.thread = new LuaStack(this.#memory, this.#threadState);
    this.#snapshot = this.#copy();
  }

  /** Copies the memory below the C stack, and the heap behind it. */
  #copy(): KeptMemory {
    // Behind its last word the heap is unused. Most of it is, so whole pages are compared first.
    let heapEnd = this.#memory.bytes.length;
    while (emptyPage.equals(this.#memory.bytes.subarray(heapEnd - pageBytes, heapEnd))) heapEnd -= pageBytes;
    while (this.#memory.bytes.readInt32LE(heapEnd - 4) === 0) heapEnd -= 4;
    return [
      { start: 0, end: this.#lua.emscripten_stack_get_end() },
      { start: this.#stackStart, end: heapEnd },
    ].map(({ start, end }) => ({ start, bytes: new Uint8Array(this.#memory.bytes.subarray(start, end)) }));
  }

  /** The memory as `prepare` leaves it, for runs that begin there. Undefined if that needs more than there was at first. */
  keep(prepare: () => void): KeptMemory | undefined {
    // Leftovers of earlier runs would be copied too.
    this.#memory.bytes.fill(0, this.#stackStart);
    this.start();
    prepare();
    return this.hasGrown ? undefined : this.#copy();
  }

  /** Begins a run with fresh memory, or with one that was kept. Returns the stack of `main`. */
  start(memory: KeptMemory = this.#snapshot): LuaStack {
    for (const { start, bytes } of memory) this.#memory.bytes.set(bytes, start);
    this.#lua.stackRestore(this.#stackStart);
    this.#beginPart();
    this.#isNew = true;
    return this.main;
  }

  /**
   * Runs the function on the stack of `thread`, or goes on with it. Returns `paused`, or at the end 0 or an
   * error code of Lua.
   */
  resume(): 'paused' | number {
    // To ask for the processor time is a call to the system.
    if (!this.#isNew) this.#beginPart();
    this.#isNew = false;
    this.#mayPause = true;
    const code = this.#lua.lua_resume(this.#threadState, 0);
    return this.#hasPaused ? 'paused' : code;
  }

  #beginPart(): void {
    this.#mayPause = false;
    this.#hasPaused = false;
    this.#memory.copiedBytes = 0;
    this.#beganMs = stepClock.processorMs();
    this.#checkMs = stepClock.monotonicMs() + clientLimits.partMsMax;
  }

  /**
   * Whether a run has needed more memory than there was at first. Memory is given back only with the machine.
   */
  get hasGrown(): boolean {
    return this.#memory.bytes.length > this.#initialBytes;
  }

  #callHost(state: number): number {
    this.#memory.copiedBytes = 0;
    this.#checkTime();
    const stack = new LuaStack(this.#memory, state);
    try {
      return this.#functions[stack.hostFunctionId]?.(stack) ?? 0;
    } catch (error) {
      if (!(error instanceof LuaError)) throw error;
      return stack.raiseText(error.message);
    }
  }

  #checkTime(): void {
    const nowMs = stepClock.monotonicMs();
    if (nowMs <= this.#checkMs) return;
    this.#checkMs = nowMs + clientLimits.partMsMax;
    if (stepClock.processorMs() - this.#beganMs > clientLimits.unpausedMsMax) {
      // Keep `stopped after` in this message: `load-library.ts` matches it.
      throw new CommandError(
        `ERR the script was stopped after ${clientLimits.unpausedMsMax} ms in which its node could do nothing else, and ` +
          'has changed nothing. It pauses by itself, but not in what pcall, table.sort, string.gsub or a coroutine calls',
      );
    }
    if (this.#mayPause) this.#pauseAfter(1);
  }

  #pauseAfter(instructions: number): void {
    this.#lua.lua_sethook(this.#threadState, this.#pauseHook, countMask, instructions);
  }

  #tryToPause(state: number): void {
    if (
      this.#memory.bytes.readUInt16LE(state + waitingCallsAt) >
      this.#memory.bytes.readUInt16LE(state + waitingCallsAt + 2)
    ) {
      this.#pauseAfter(instructionsUntilNextTry);
      return;
    }
    this.#lua.lua_sethook(state, 0, 0, 0);
    this.#hasPaused = true;
    this.#lua.lua_yield(state, 0);
  }

  #imports(module: LuaModule): Imports {
    const imports: Imports = {};
    // Files, clocks and the environment. Lua's libraries for them are left out, and -1 means "not permitted".
    for (const { module: from, name } of WebAssembly.Module.imports(module)) {
      (imports[from] ??= {})[name] = () => -1;
    }
    Object.assign(imports['env'] ?? {}, {
      [asks]: () => {
        this.#lua.turnsLeft.value = clientLimits.scriptTurnsUnwatched;
        this.#checkTime();
        return 0;
      },
      // Lua ends the process when memory runs out outside of any protected call.
      exit: () => {
        throw outOfMemory();
      },
      invoke_vii: (slot: number, first: number, second: number) => {
        const stack = this.#lua.stackSave();
        try {
          this.#table.get(slot)(first, second);
        } catch (error) {
          if (error !== longJump) throw error;
          this.#lua.stackRestore(stack);
          this.#lua.setThrew(1, 0);
        }
      },
      _emscripten_throw_longjmp: () => {
        throw longJump;
      },
      emscripten_memcpy_js: (to: number, from: number, length: number) => {
        if (length >= longCopyBytes) this.#checkTime();
        this.#memory.bytes.copyWithin(to, from, from + length);
      },
      emscripten_resize_heap: (bytes: number) => {
        if (bytes > clientLimits.scriptMemoryBytesMax) return 0;
        this.#lua.memory.grow(Math.ceil((bytes - this.#memory.bytes.length) / pageBytes));
        this.#memory.bytes = Buffer.from(this.#lua.memory.buffer);
        return 1;
      },
    });
    return imports;
  }
}

function compileLua(): LuaModule {
  const file = fileURLToPath(import.meta.resolve('wasmoon-lua5.1/dist/liblua5.1.wasm'));
  return new WebAssembly.Module(meteredModule(readFileSync(file), asks));
}

/** Types of functions of WebAssembly. */
const oneToOne = [0x01, 0x7f, 0x01, 0x7f];
const twoToNone = [0x02, 0x7f, 0x7f, 0x00];

/** A function as a table of WebAssembly accepts it: from a module, which here imports and exports it. */
function moduleFunction(run: (value: number) => number | void, type: readonly number[]): unknown {
  const bytes = [
    ...[0x00, 0x61, 0x73, 0x6d, 0x01, 0x00, 0x00, 0x00], // magic, version
    ...[0x01, type.length + 2, 0x01, 0x60, ...type], // type 0
    ...[0x02, 0x07, 0x01, 0x01, 0x65, 0x01, 0x66, 0x00, 0x00], // import e.f of type 0
    ...[0x07, 0x05, 0x01, 0x01, 0x66, 0x00, 0x00], // export it as f
  ];
  const imports = { e: { f: (value = 0) => run(value) } };
  const { exports } = new WebAssembly.Instance(new WebAssembly.Module(Uint8Array.from(bytes)), imports);
  return (exports as { readonly f: unknown }).f;
}
