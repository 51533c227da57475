import type { SqliteBuild } from './build.ts';
import { type BuiltInFunction, placeOf } from './function-places.ts';
import { instantiate } from './small-modules.ts';
import { valueFlag, valueLayout } from './value-layout.ts';

/** An SQL function that goes one level deeper on the stack for each of some characters in its arguments. */
interface DeepFunction extends BuiltInFunction {
  /** The first argument that counts; from there on every second one does. */
  readonly firstArgument: number;
  /** The characters. */
  readonly levels: string;
  readonly maxLevels: number;
  readonly refusal: string;
}

const deepFunctions: readonly DeepFunction[] = [
  {
    // GLOB is the same function in C. 5600 wildcards exhaust the stack of the JavaScript engine.
    name: 'like',
    argumentCount: 2,
    firstArgument: 0,
    levels: '%*',
    maxLevels: 4000,
    refusal: 'LIKE or GLOB pattern too complex: more than 4000 wildcards',
  },
  {
    // json_insert is the same function in C. SQLite reads no JSON that is deeper.
    name: 'json_set',
    argumentCount: -1,
    firstArgument: 1,
    levels: '.[',
    maxLevels: 1000,
    refusal: 'JSON path too deep: more than 1000 steps',
  },
];

/**
 * Ends calls of SQL functions that go too deep but ask for no memory on their way, so that the stack guard cannot end
 * them. Takes the place of each function in the table through which SQLite calls it. False: one was not found.
 */
export function guardFunctions(build: SqliteBuild): boolean {
  const { memory, table } = build;
  let found = true;
  for (const deep of deepFunctions) {
    const place = placeOf(memory, deep);
    found &&= place !== undefined;
    if (place === undefined) continue;
    const { guarded } = instantiate('functionGuard', {
      memory: memory.shared,
      run: table.get(place),
      firstArgument: deep.firstArgument,
      // A short argument cannot have many levels.
      shortBytes: deep.maxLevels,
      refuses: refuserOf(build, deep),
    });
    table.set(place, guarded);
  }
  return found;
}

/** Counts the levels of one argument. Returns 1 when there are too many, and the failure is told to SQLite. */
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
