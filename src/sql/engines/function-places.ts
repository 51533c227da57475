import type { WasmMemory } from './wasm-memory.ts';

/**
 * The field offsets of `FuncDef`, SQLite's descriptor for a built-in function (sqlite.org/src,
 * sqliteInt.h). Like the layout of values, this is not part of any public API.
 */
const functionLayout = { argumentCountAt: 0, flagsAt: 4, functionAt: 16, nameAt: 32 } as const;
const builtInFlag = 0x80_0000;

/** An upper bound on the addresses of SQLite's static data. */
const constantsEnd = 256 * 1024;

export interface BuiltInFunction {
  readonly name: string;
  /** The argument count as declared by SQLite, or -1 for a variadic function. */
  readonly argumentCount: number;
}

/**
 * Returns the index of a built-in SQL function in the function table, or undefined if it is not
 * found.
 */
export function placeOf(
  memory: WasmMemory,
  { name, argumentCount }: BuiltInFunction,
): number | undefined {
  const constants = Buffer.from(memory.bytes.buffer, 0, constantsEnd);
  const { argumentCountAt, flagsAt, functionAt, nameAt } = functionLayout;
  for (const nameStart of placesOf(constants, Buffer.from(`${name}\0`))) {
    const pointer = Buffer.alloc(4);
    pointer.writeUInt32LE(nameStart);
    for (const at of placesOf(constants, pointer)) {
      const start = at - nameAt;
      const isFunction =
        constants.readInt16LE(start + argumentCountAt) === argumentCount &&
        (constants.readUInt32LE(start + flagsAt) & builtInFlag) !== 0;
      if (isFunction) return constants.readUInt32LE(start + functionAt);
    }
  }
  return undefined;
}

function* placesOf(bytes: Buffer, wanted: Buffer): Generator<number> {
  let at = bytes.indexOf(wanted, functionLayout.nameAt);
  while (at >= 0) {
    yield at;
    at = bytes.indexOf(wanted, at + 1);
  }
}
