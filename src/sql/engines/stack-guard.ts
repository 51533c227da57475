import { assert } from '../../base/assert.ts';
import { instantiate } from './small-modules.ts';
import type { WasmMemory } from './wasm-memory.ts';

/**
 * SQLite in WebAssembly uses two stacks, and checks neither for overflow. One is 512 KB of linear
 * memory. SQLite's static data lies just below it, so a statement that recurses too deeply
 * overwrites that data. The other is the JavaScript engine's stack, which is 984 KB on the main
 * thread. Overflowing it aborts the call into SQLite midway, and the engine is lost.
 */
const stackInMemory = {
  /**
   * While SQLite uses no more than this much of the stack in linear memory, neither that stack nor
   * the JavaScript stack can overflow, so nothing is checked. Most statements use only 6 KB.
   */
  uncheckedBytes: 64 * 1024,
  /**
   * The free space on the JavaScript stack is measured again each time SQLite's stack in linear
   * memory grows by this much. A measurement takes 0.1 ms.
   */
  stepBytes: 16 * 1024,
  maxBytes: 384 * 1024,
  /** The builds of `npm run sqlite` inline more, which enlarges the frames. Their stack has 1 MiB. */
  maxBytesOfOwnBuild: 512 * 1024,
} as const;

/**
 * The amount of JavaScript stack that must remain free. The guard only runs when SQLite allocates
 * memory, and SQLite can compile an expression 1000 levels deep without allocating, so the reserve
 * has to be enough for such an expression.
 */
const reserveBytes = 448 * 1024;

// SQLITE_CONFIG_GETMALLOC (https://www.sqlite.org/c3ref/c_config_covering_index_scan.html), and the
// layout of the `sqlite3_mem_methods` structure that it fills in
// (https://www.sqlite.org/c3ref/mem_methods.html).
const configGetMalloc = 5;
const memoryMethodsBytes = 32;
const memoryMethodAt = { xMalloc: 0, xRealloc: 8 } as const;

export interface StackGuardDependencies {
  readonly memory: WasmMemory;
  readonly table: WebAssembly.Table;
  /** Calls `sqlite3_config` with one pointer argument. */
  readonly configure: (option: number, pointer: number) => number;
  readonly isOwnBuild?: boolean;
  // Emscripten's functions for the stack in linear memory.
  readonly stackPointer: () => number;
  readonly stackAllocate: (sizeBytes: number) => number;
  readonly stackRestore: (pointer: number) => void;
}

/**
 * Aborts deeply recursive statements before they overflow a stack. SQLite compiles views, triggers,
 * foreign keys, subqueries and more recursively, mostly without a depth limit, and allocates memory
 * as it descends. The guard wraps SQLite's allocator and fails an allocation when either stack is
 * nearly full. This is safe because SQLite can abort a statement cleanly wherever an allocation
 * fails.
 */
export class StackGuard {
  /** The indexes of SQLite's allocator in the function table. */
  readonly allocator: Readonly<Record<'malloc' | 'realloc', number>>;
  /** The stack pointer when the instance is idle. */
  readonly #top: number;
  readonly #maxBytes: number;
  /**
   * As long as SQLite uses no more than this many bytes of its stack in linear memory, the
   * JavaScript stack is known to have enough room, and need not be measured again.
   */
  #checkedBytes = 0;
  #refused = false;

  constructor(deps: StackGuardDependencies) {
    const { memory, table, stackPointer } = deps;
    this.#top = stackPointer();
    this.#maxBytes = deps.isOwnBuild ? stackInMemory.maxBytesOfOwnBuild : stackInMemory.maxBytes;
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
    });
    this.allocator = { malloc, realloc };
    table.set(malloc, guarded.guardedMalloc);
    table.set(realloc, guarded.guardedRealloc);
  }

  /** Returns whether the guard has failed an allocation since the last call. */
  takeRefusal(): boolean {
    const refused = this.#refused;
    this.#refused = false;
    return refused;
  }

  #refuses(stackPointer: number): boolean {
    const usedBytes = this.#top - stackPointer;
    const { stepBytes, uncheckedBytes } = stackInMemory;
    // Skip the measurement if the stack is close to the depth that was last checked. If it is much
    // shallower, SQLite may be working on a different statement whose calls use the JavaScript
    // stack differently, so measure again.
    const isChecked =
      usedBytes <= this.#checkedBytes && usedBytes > this.#checkedBytes - uncheckedBytes;
    if (isChecked) return false;
    if (usedBytes <= this.#maxBytes && hasReserve()) {
      this.#checkedBytes = usedBytes + stepBytes;
      return false;
    }
    this.#refused = true;
    return true;
  }
}

/**
 * Dummy arguments for probing the JavaScript stack. A call pushes all of its arguments, 8 bytes
 * each, so passing these throws a stack overflow error unless at least `reserveBytes` of the stack
 * is free.
 */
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
