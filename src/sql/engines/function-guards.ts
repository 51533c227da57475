import type { SqliteBuild } from './build.ts';
import { type FunctionLocation, indexOfFunction } from './function-locations.ts';
import { instantiate } from './small-modules.ts';
import { valueFlag, valueLayout } from './value-layout.ts';

/**
 * An SQL function that recurses once for each occurrence of certain characters in its arguments.
 */
interface DeepFunction {
  readonly name: string;
  /**
   * The index of the first argument to check. Every second argument from there on is checked too.
   */
  readonly firstArgument: number;
  /** The characters that each add a level of recursion. */
  readonly levels: string;
  readonly maxLevels: number;
  readonly refusal: string;
}

const deepFunctions: readonly DeepFunction[] = [
  {
    // The guard for LIKE also covers GLOB, which shares the same C function. The limit of 4000
    // wildcards leaves a margin below the 5600 that overflow the JavaScript stack.
    name: 'like',
    firstArgument: 0,
    levels: '%*',
    maxLevels: 4000,
    refusal: 'LIKE or GLOB pattern too complex: more than 4000 wildcards',
  },
  {
    // The guard for json_set also covers json_insert, which shares the same C function. The limit
    // of 1000 path levels rejects nothing useful, because SQLite cannot parse more deeply nested
    // JSON anyway.
    name: 'json_set',
    firstArgument: 1,
    levels: '.[',
    maxLevels: 1000,
    refusal: 'JSON path too deep: more than 1000 steps',
  },
];

/**
 * Guards the SQL functions that can recurse deeply without allocating, which the stack guard cannot
 * catch. Each function's entry in the function table is replaced by a wrapper that rejects such
 * calls.
 * @throws Failure if a function was not found
 */
export function guardFunctions(build: SqliteBuild, locations: readonly FunctionLocation[]): void {
  const { memory, table } = build;
  for (const deep of deepFunctions) {
    const location = indexOfFunction(locations, deep.name);
    const { guarded } = instantiate('functionGuard', {
      memory: memory.shared,
      run: table.get(location),
      firstArgument: deep.firstArgument,
      // Each level takes at least one character, so an argument of at most `maxLevels` bytes cannot
      // exceed the limit and needs no check.
      shortBytes: deep.maxLevels,
      refuses: refuserOf(build, deep),
    });
    table.set(location, guarded);
  }
}

/**
 * Creates a callback that counts the recursion levels in one argument. If there are too many, it
 * reports an error to SQLite and returns 1.
 */
function refuserOf({ api, memory }: SqliteBuild, { levels, maxLevels, refusal }: DeepFunction) {
  const message = memory.permanentCString(refusal);
  const characters = new Set(Buffer.from(levels));
  return (context: number, value: number): number => {
    const { bytes, view } = memory;
    const flags = view.getUint16(value + valueLayout.flagsAt, true);
    if ((flags & (valueFlag.text | valueFlag.blob)) === 0) return 0;
    const start = view.getUint32(value + valueLayout.pointerAt, true);
    const end = start + view.getUint32(value + valueLayout.lengthAt, true);
    let count = 0;
    for (let at = start; at < end; at++) if (characters.has(bytes[at] ?? 0)) count++;
    if (count <= maxLevels) return 0;
    api.sqlite3_result_error(context, message, -1);
    return 1;
  };
}
