import type { WasmMemory } from './wasm-memory.ts';

/**
 * Where SQLite describes a built-in function: fields of its `FuncDef` (sqlite.org/src, sqliteInt.h). No public interface
 * promises this layout, nor that of values.
 */
const functionLayout = { argumentCountAt: 0, flagsAt: 4, functionAt: 16, nameAt: 32 } as const;
const builtInFlag = 0x80_0000;

/** SQLite's constants end before this address. */
const constantsEnd = 256 * 1024;

/** A function that is built into SQLite. */
export interface BuiltInFunction {
  readonly name: string;
  /** As SQLite declares it: -1 for any number. */
  readonly argumentCount: number;
}

/** The place of an SQL function in the function table. */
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
