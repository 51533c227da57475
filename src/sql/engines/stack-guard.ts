import { assert } from '../../base/assert.ts';
import { instantiate } from './small-modules.ts';
import type { WasmMemory } from './wasm-memory.ts';

/**
 * SQLite in WebAssembly has two stacks, and neither is checked by SQLite. The one in linear memory has 512 KB; below it
 * lie SQLite's constants, which a statement that goes too deep overwrites. The other one is that of the JavaScript engine,
 * 984 KB on the main thread; when it is exhausted, the call into SQLite ends in the middle, and the engine is lost.
 */
const stackInMemory = {
  /** Most statements use 6 KB. Up to here neither stack can be exhausted, and nothing is looked at. */
  uncheckedBytes: 64 * 1024,
  /** The JavaScript stack is measured again when SQLite has gone this much deeper. Each measurement takes 0.1 ms. */
  stepBytes: 16 * 1024,
  maxBytes: 384 * 1024,
} as const;

/** So much of the JavaScript stack has to be left: an expression of 1000 levels, which needs no memory while it is compiled. */
const reserveBytes = 448 * 1024;

/** How often `StackGuard.isOverBudget` is asked. */
export const allocationsPerCheck = 8192;

// https://www.sqlite.org/c3ref/c_config_covering_index_scan.html and https://www.sqlite.org/c3ref/mem_methods.html
const configGetMalloc = 5;
const memoryMethodsBytes = 32;
const memoryMethodAt = { xMalloc: 0, xRealloc: 8 } as const;

/** The dependencies of `StackGuard`. */
export interface StackGuardDependencies {
  readonly memory: WasmMemory;
  readonly table: WebAssembly.Table;
  /** `sqlite3_config` with one pointer. */
  readonly configure: (option: number, pointer: number) => number;
  // Emscripten's functions for the stack in linear memory.
  readonly stackPointer: () => number;
  readonly stackAllocate: (sizeBytes: number) => number;
  readonly stackRestore: (pointer: number) => void;
}

/**
 * Ends statements that go too deep before a stack is exhausted. SQLite compiles views, triggers, foreign keys, subqueries
 * and more by recursion, most of it without a limit. On its way down SQLite allocates memory. The guard stands before
 * SQLite's allocator and refuses memory when too little of a stack is left: SQLite can end a statement in order wherever
 * it finds that there is no memory.
 */
export class StackGuard {
  /** Lets another limit refuse memory through the same allocator. */
  isOverBudget = (): boolean => false;
  /** Stack pointer of an instance in which nothing runs. */
  readonly #top: number;
  /** The JavaScript stack is known to suffice for so much of the stack in memory. */
  #checkedBytes = 0;
  #refused = false;

  constructor(deps: StackGuardDependencies) {
    const { memory, table, stackPointer } = deps;
    this.#top = stackPointer();
    const methods = deps.stackAllocate(memoryMethodsBytes);
    const code = deps.configure(configGetMalloc, methods);
    assert(code === 0, 'SQLite tells its allocator');
    const malloc = memory.readUint32(methods + memoryMethodAt.xMalloc);
    const realloc = memory.readUint32(methods + memoryMethodAt.xRealloc);
    deps.stackRestore(this.#top);
    const guarded = instantiate('stackGuard', {
      malloc: table.get(malloc),
      realloc: table.get(realloc),
      stackPointer,
      checkedBelow: this.#top - stackInMemory.uncheckedBytes,
      refuses: (pointer: number) => (this.#refuses(pointer) ? 1 : 0),
      allocationsPerCheck,
      isOverBudget: () => (this.isOverBudget() ? 1 : 0),
    });
    table.set(malloc, guarded.guardedMalloc);
    table.set(realloc, guarded.guardedRealloc);
  }

  /** Whether memory was refused since the last call. */
  takeRefusal(): boolean {
    const refused = this.#refused;
    this.#refused = false;
    return refused;
  }

  #refuses(stackPointer: number): boolean {
    const usedBytes = this.#top - stackPointer;
    const { stepBytes, uncheckedBytes, maxBytes } = stackInMemory;
    // Far above the depth that was checked, another statement may be on another way down.
    const isChecked =
      usedBytes <= this.#checkedBytes && usedBytes > this.#checkedBytes - uncheckedBytes;
    if (isChecked) return false;
    if (usedBytes <= maxBytes && hasReserve()) {
      this.#checkedBytes = usedBytes + stepBytes;
      return false;
    }
    this.#refused = true;
    return true;
  }
}

/** As many arguments as fill the reserve: a call puts all of them on the stack. */
const argumentsOfReserve = new Array(reserveBytes / 8).fill(0);

function hasReserve(): boolean {
  try {
    Reflect.apply(nothing, undefined, argumentsOfReserve);
    return true;
  } catch {
    return false;
  }
}

function nothing(): void {}
