/**
 * A sandboxed VM for Lua 5.1 (the version that Redis uses), running in a WebAssembly module. It can access only its own memory and the host
 * functions that are passed to the constructor.
 *
 * Every run starts from the same memory snapshot. So a script's changes to globals, libraries or the state of `math.random` do not outlive
 * the run, and runs are deterministic. A run that exceeds its time or memory limit is aborted with a `CommandError`.
 *
 * A long run pauses every few milliseconds, so that the process can do other work. Lua can pause between any two instructions, and within
 * a sliced host function, except in code that is called from a C function, such as `pcall`, `table.sort` or `string.gsub`.
 */

import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { runUnsliced, type Sliced } from '../../../core/async/time-slicing.ts';
import { clientLimits } from '../../../serving/client-limits.ts';
import { CommandError } from '../../protocol/reply.ts';
import { operationClock } from '../../engine/time-sliced-operation.ts';
import { patchLuaFunction } from './lua-patches.ts';
import { LuaError, LuaMemory, LuaStack, outOfMemoryError, type LuaApi } from './lua-stack.ts';
import { instrumentModule } from './metered-module.ts';

/** The subset of the WebAssembly API that this file uses. Node's type definitions do not include it. */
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
  readonly iterationsLeft: { value: number };
  readonly lua_newthread: (state: number) => number;
  readonly lua_sethook: (state: number, hook: number, mask: number, count: number) => void;
  readonly lua_gc: (state: number, what: number, data: number) => number;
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

/** A snapshot of a VM's memory. It can be restored into any VM, since all VMs are initialised identically. */
export type MemorySnapshot = readonly { readonly start: number; readonly bytes: Uint8Array }[];

/**
 * A host function that scripts can call. It reads its arguments from the stack, pushes its results, and returns the number of results. Long
 * work returns a generator, at whose yields the run may pause.
 */
export type HostFunction = (stack: LuaStack) => number | SlicedHostCall;

/** Ends with one value on the stack: its result, or an error to raise. It must not raise that itself, since it may run outside Lua. */
export type SlicedHostCall = Sliced<'return' | 'raise'>;

/**
 * The name of the WebAssembly import that Lua's instrumented loops call periodically to check the time limit. The import originally serves
 * only Lua's clock, which scripts cannot access, so it is safe to repurpose.
 */
const timeCheckImport = '_emscripten_get_now_is_monotonic';
const pageBytes = 64 * 1024;
const emptyPage = Buffer.alloc(pageBytes);
/** A memory copy of at least this size is as slow as many loop iterations, so it triggers a check of the time limit. */
const largeCopyBytes = pageBytes;
/** `LUA_MASKCOUNT`: Lua calls the hook after a given number of instructions. */
const countHookMask = 8;
/** Lua's status code `LUA_ERRRUN`. */
const runtimeErrorCode = 2;
/** `LUA_GCCOUNT`: makes `lua_gc` return the size of Lua's heap. */
const gcCountOption = 3;
/**
 * The byte offset of `nCcalls` in a `lua_State` (lstate.h of Lua 5.1). That field counts the nested C calls. The next field, `baseCcalls`,
 * holds the value that `nCcalls` had when the thread was resumed. The thread can yield only if `nCcalls` does not exceed `baseCcalls`.
 */
const nestedCallsOffset = 52;
/** If a thread can't pause now, the hook tries again after this many instructions. */
const pauseRetryInstructions = 1_000;
/** Emulates C's `longjmp`: it is thrown to unwind to the innermost protected call in Lua. */
const longJump = new Error('Lua longjmp');

/** The Lua WebAssembly module, compiled once and shared by all VMs in the process. */
let compiledModule: LuaModule | undefined;

export class LuaMachine {
  readonly #lua: LuaExports;
  readonly #functionTable: LuaExports['__indirect_function_table'];
  readonly #hostFunctions: readonly HostFunction[];
  readonly mainStack: LuaStack;
  /**
   * The Lua thread (coroutine) in which scripts run, since only a coroutine can yield. The first `resume` calls the function that is on the
   * thread's stack.
   */
  readonly threadStack: LuaStack;
  readonly #threadState: number;
  readonly #pauseHook: number;
  readonly #memory: LuaMemory;
  readonly #initialBytes: number;
  /** The initial memory snapshot, from which runs start by default. */
  readonly #initialSnapshot: MemorySnapshot;
  readonly #cStackStart: number;
  /** The functions that Lua has made protected calls to, by slot. They are a handful, and a look-up in the table is slow. */
  readonly #protectedFunctions = new Map<number, (...values: number[]) => void>();
  /** The process's CPU time at the start of the current time slice, or at most one time slice earlier. */
  #sliceStartCpuMs = 0;
  /** The monotonic time at which `#sliceStartCpuMs` was read. */
  #cpuReadAtMs = -Infinity;
  /** Whether the run is still in its first time slice. */
  #isFirstSlice = false;
  /** The monotonic time at which the next time check is due. */
  #nextCheckMs = Infinity;
  #mayPause = false;
  #hasPaused = false;
  #isSliceOver = false;
  /** The host function within which the run has paused. */
  #pausedCall: SlicedHostCall | undefined;

  /**
   * `prelude` is Lua source that runs once, with a table of `functions` as its argument. Its return values are on the stack at the start of
   * every run.
   */
  constructor(functions: Readonly<Record<string, HostFunction>>, prelude: string) {
    const module = compileLua();
    this.#lua = new WebAssembly.Instance(module, this.#createImports(module)).exports as LuaExports;
    const { __wasm_call_ctors: initialize, __indirect_function_table: table } = this.#lua;
    this.#functionTable = table;
    initialize();
    this.#cStackStart = this.#lua.stackSave();
    this.#memory = new LuaMemory(this.#lua);
    this.#initialBytes = this.#memory.bytes.length;
    const state = this.#lua.luaL_newstate();
    this.mainStack = new LuaStack(this.#memory, state);
    for (const library of ['base', 'table', 'string', 'math', 'debug'] as const) {
      this.#lua[`luaopen_${library}`](state);
    }
    this.mainStack.top = 0;

    this.#hostFunctions = Object.values(functions);
    const slot = table.grow(2);
    table.set(
      slot,
      toWasmFunction((caller) => this.#callHost(caller), hostCallSignature),
    );
    this.#pauseHook = slot + 1;
    table.set(
      this.#pauseHook,
      toWasmFunction((caller) => this.#tryToPause(caller), hookSignature),
    );
    if (this.mainStack.load(prelude, '=prelude') !== 0) throw new Error(this.mainStack.textAt(-1));
    this.mainStack.pushTable();
    for (const [id, name] of Object.keys(functions).entries()) {
      this.mainStack.push(name);
      this.mainStack.pushHostFunction(slot, id);
      this.mainStack.set(-3);
    }
    if (this.mainStack.call({ arguments: 1, results: -1 }) !== 0) throw new Error(this.mainStack.textAt(-1));
    this.#threadState = this.#lua.lua_newthread(state);
    this.threadStack = new LuaStack(this.#memory, this.#threadState);
    this.#initialSnapshot = this.#takeSnapshot();
  }

  /** Takes a snapshot of the static data and the heap. The C stack, which lies between them in memory, is skipped. */
  #takeSnapshot(): MemorySnapshot {
    // Find the last non-zero word of the heap. Most of the heap is unused, so whole pages are compared first.
    let heapEnd = this.#memory.bytes.length;
    while (emptyPage.equals(this.#memory.bytes.subarray(heapEnd - pageBytes, heapEnd))) heapEnd -= pageBytes;
    while (this.#memory.bytes.readInt32LE(heapEnd - 4) === 0) heapEnd -= 4;
    return [
      { start: 0, end: this.#lua.emscripten_stack_get_end() },
      { start: this.#cStackStart, end: heapEnd },
    ].map(({ start, end }) => ({ start, bytes: new Uint8Array(this.#memory.bytes.subarray(start, end)) }));
  }

  /** Runs `prepare`, then returns a snapshot from which later runs can start. Returns undefined if the VM's memory has grown. */
  snapshotAfter(prepare: () => void): MemorySnapshot | undefined {
    // Zero the heap first, so that data left by earlier runs is not copied into the snapshot.
    this.#memory.bytes.fill(0, this.#cStackStart);
    this.start();
    prepare();
    return this.hasGrown ? undefined : this.#takeSnapshot();
  }

  /** Starts a run from the initial snapshot, or from a snapshot that `snapshotAfter` returned. Returns the main Lua stack. */
  start(snapshot: MemorySnapshot = this.#initialSnapshot): LuaStack {
    for (const { start, bytes } of snapshot) this.#memory.bytes.set(bytes, start);
    this.#lua.stackRestore(this.#cStackStart);
    this.#beginSlice();
    this.#isFirstSlice = true;
    this.#pausedCall = undefined;
    return this.mainStack;
  }

  /** Starts or resumes the function on the stack of `threadStack`. Returns `paused` if it yielded, 0 on success, or a Lua error code. */
  resume(): 'paused' | number {
    // `start` has already begun the first time slice.
    if (!this.#isFirstSlice) this.#beginSlice();
    this.#isFirstSlice = false;
    this.#mayPause = true;
    const outcome = this.#pausedCall && this.#continueCall(this.#pausedCall);
    if (outcome === 'paused') return outcome;
    // A call can pause only outside `pcall`, so its error ends the script.
    if (outcome === 'raise') return runtimeErrorCode;
    // The call may have run on keys that are not loaded (long-command.ts). They are loaded only at a pause outside a call, which a loop of
    // long calls would never reach.
    if (outcome === 'return') this.#pauseAfter(1);
    const code = this.#lua.lua_resume(this.#threadState, outcome === 'return' ? 1 : 0);
    return this.#hasPaused ? 'paused' : code;
  }

  #beginSlice(): void {
    this.#mayPause = false;
    this.#hasPaused = false;
    this.#isSliceOver = false;
    this.#memory.copiedBytes = 0;
    const nowMs = operationClock.monotonicMs();
    this.#nextCheckMs = nowMs + clientLimits.timeSliceMsMax;
    // Reading the CPU time is a system call, so short scripts in a row share one reading.
    if (Math.abs(nowMs - this.#cpuReadAtMs) < clientLimits.timeSliceMsMax) return;
    this.#cpuReadAtMs = nowMs;
    this.#sliceStartCpuMs = operationClock.cpuMs();
  }

  /** Whether a run has grown the memory. WebAssembly memory cannot shrink, so it is freed only when the VM is discarded. */
  get hasGrown(): boolean {
    return this.#memory.bytes.length > this.#initialBytes;
  }

  /** The memory that the current run occupies. */
  get usedBytes(): number {
    return this.hasGrown
      ? this.#memory.bytes.length
      : 1024 * this.#lua.lua_gc(this.#threadState, gcCountOption, 0);
  }

  #callHost(state: number): number {
    this.#memory.copiedBytes = 0;
    this.#checkTime();
    const stack = new LuaStack(this.#memory, state);
    try {
      const call = this.#hostFunctions[stack.hostFunctionId]?.(stack) ?? 0;
      if (typeof call === 'number') return call;
      const canPause = state === this.#threadState && !this.#isInCFunction(state);
      const outcome = canPause ? this.#continueCall(call) : runUnsliced(call);
      if (outcome !== 'paused') return outcome === 'raise' ? stack.raise() : 1;
      return this.#pause(state, stack.top);
    } catch (error) {
      if (!(error instanceof LuaError)) throw error;
      return stack.raiseText(error.message);
    }
  }

  /** Runs a host function until it ends, or the time slice does. */
  #continueCall(call: SlicedHostCall): 'return' | 'raise' | 'paused' {
    this.#pausedCall = undefined;
    do {
      const step = call.next();
      if (step.done === true) return step.value;
    } while (!this.#isSliceOver && operationClock.monotonicMs() <= this.#nextCheckMs);
    this.#pausedCall = call;
    return 'paused';
  }

  #checkTime(): void {
    const nowMs = operationClock.monotonicMs();
    if (nowMs <= this.#nextCheckMs) return;
    this.#nextCheckMs = nowMs + clientLimits.timeSliceMsMax;
    if (operationClock.cpuMs() - this.#sliceStartCpuMs > clientLimits.blockingRunMsMax) {
      throw new CommandError(
        `ERR the script was stopped after ${clientLimits.blockingRunMsMax} ms of blocking its node, and ` +
          'has changed nothing. Scripts pause automatically, except inside pcall, table.sort, string.gsub or a coroutine',
        undefined,
        'blocking script',
      );
    }
    this.#isSliceOver = true;
    if (this.#mayPause) this.#pauseAfter(1);
  }

  #pauseAfter(instructions: number): void {
    this.#lua.lua_sethook(this.#threadState, this.#pauseHook, countHookMask, instructions);
  }

  #tryToPause(state: number): void {
    if (this.#isInCFunction(state)) this.#pauseAfter(pauseRetryInstructions);
    else this.#pause(state, 0);
  }

  #isInCFunction(state: number): boolean {
    const { bytes } = this.#memory;
    return bytes.readUInt16LE(state + nestedCallsOffset) > bytes.readUInt16LE(state + nestedCallsOffset + 2);
  }

  /** Yields the thread. The top `keptCount` values of its stack stay accessible during the pause. */
  #pause(state: number, keptCount: number): number {
    this.#lua.lua_sethook(state, 0, 0, 0);
    this.#hasPaused = true;
    return this.#lua.lua_yield(state, keptCount);
  }

  #protectedFunctionAt(slot: number): (...values: number[]) => void {
    let found = this.#protectedFunctions.get(slot);
    if (found === undefined) this.#protectedFunctions.set(slot, (found = this.#functionTable.get(slot)));
    return found;
  }

  #createImports(module: LuaModule): Imports {
    const imports: Imports = {};
    // Replace all file, clock and environment imports with stubs that return -1 ("not permitted"). The Lua libraries that need these
    // imports are not loaded.
    for (const { module: moduleName, name } of WebAssembly.Module.imports(module)) {
      (imports[moduleName] ??= {})[name] = () => -1;
    }
    Object.assign(imports['env'] ?? {}, {
      [timeCheckImport]: () => {
        this.#lua.iterationsLeft.value = clientLimits.scriptIterationsPerCheck;
        this.#checkTime();
        return 0;
      },
      // Lua calls `exit` if memory runs out outside any protected call.
      exit: () => {
        throw outOfMemoryError();
      },
      invoke_vii: (slot: number, first: number, second: number) => {
        const stack = this.#lua.stackSave();
        try {
          this.#protectedFunctionAt(slot)(first, second);
        } catch (error) {
          if (error !== longJump) throw error;
          this.#lua.stackRestore(stack);
          this.#lua.setThrew(1, 0);
        }
      },
      _emscripten_throw_longjmp: () => {
        throw longJump;
      },
      emscripten_memcpy_js: (to: number, moduleName: number, length: number) => {
        if (length >= largeCopyBytes) this.#checkTime();
        this.#memory.bytes.copyWithin(to, moduleName, moduleName + length);
      },
      emscripten_resize_heap: (bytes: number) => {
        // A failed allocation would raise a Lua error, which the script could catch before it commits its writes.
        if (bytes > clientLimits.scriptMemoryBytesMax) throw outOfMemoryError();
        this.#lua.memory.grow(Math.ceil((bytes - this.#memory.bytes.length) / pageBytes));
        this.#memory.refreshViews();
        return 1;
      },
    });
    return imports;
  }
}

export function compileLua(): LuaModule {
  if (compiledModule !== undefined) return compiledModule;
  const file = fileURLToPath(import.meta.resolve('wasmoon-lua5.1/dist/liblua5.1.wasm'));
  compiledModule = new WebAssembly.Module(
    instrumentModule(readFileSync(file), timeCheckImport, patchLuaFunction),
  );
  return compiledModule;
}

/** WebAssembly function signatures in binary format: (i32) → i32, and (i32, i32) → no result. */
const hostCallSignature = [0x01, 0x7f, 0x01, 0x7f];
const hookSignature = [0x02, 0x7f, 0x7f, 0x00];

/** Wraps a function so that a WebAssembly table accepts it: a tiny module imports and re-exports the function. */
function toWasmFunction(run: (value: number) => number | void, type: readonly number[]): unknown {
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
