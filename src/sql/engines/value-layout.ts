import type { SqliteBuild } from './build.ts';
import { offsets, flags as sqliteFlags } from './private-structs.ts';

/**
 * The layout of a value in SQLite's memory, namely the leading fields of `struct Mem`
 * (sqlite.org/src, vdbeInt.h). It allows a row to be read directly from memory instead of with
 * several calls per column.
 *
 * The layout is not part of SQLite's public API, so `strideOfValues` verifies it at startup.
 * If it does not match, the engine does not start.
 */
export const valueLayout = {
  /** The offset of the numeric value, which is either an integer or a float. */
  numberAt: offsets.Mem.u,
  pointerAt: offsets.Mem.z,
  lengthAt: offsets.Mem.n,
  flagsAt: offsets.Mem.flags,
  encodingAt: offsets.Mem.enc,
} as const;

/** The type flags of a value. A value with more than one of them set is read through the API. */
export const valueFlag = {
  null: sqliteFlags.MEM_Null,
  text: sqliteFlags.MEM_Str,
  integer: sqliteFlags.MEM_Int,
  float: sqliteFlags.MEM_Real,
  blob: sqliteFlags.MEM_Blob,
} as const;
/**
 * A mask of all type flags, plus the flag for a blob whose trailing zeros have not been
 * materialized yet.
 */
const valueFlagMask = sqliteFlags.MEM_AffMask | sqliteFlags.MEM_Zero;
const utf8Encoding = 1;

/** A query that returns one value of each type, for verifying the layout. */
export const layoutProbe = "SELECT 81985529216486895, -2.5, 'four', x'0102030405', NULL";

/**
 * Verifies the layout against the result row of `layoutProbe`. Returns the distance in bytes
 * between the values of adjacent columns, or 0 if the layout does not match.
 */
export function strideOfValues({ api, memory }: SqliteBuild, statement: number): number {
  const first = api.sqlite3_column_value(statement, 0) >>> 0;
  const stride = (api.sqlite3_column_value(statement, 1) >>> 0) - first;
  const { view } = memory;
  const { numberAt, pointerAt, lengthAt, flagsAt, encodingAt } = valueLayout;
  const at = (column: number): number => first + column * stride;
  const flags = (column: number): number =>
    view.getUint16(at(column) + flagsAt, true) & valueFlagMask;
  const bytes = (column: number): string => {
    const pointer = view.getUint32(at(column) + pointerAt, true);
    const length = view.getInt32(at(column) + lengthAt, true);
    if (length > 8) return '';
    return Buffer.from(memory.bytes.buffer, pointer, length).toString('hex');
  };
  const found =
    stride > encodingAt &&
    at(4) === api.sqlite3_column_value(statement, 4) >>> 0 &&
    flags(0) === valueFlag.integer &&
    view.getBigInt64(at(0) + numberAt, true) === 81_985_529_216_486_895n &&
    flags(1) === valueFlag.float &&
    view.getFloat64(at(1) + numberAt, true) === -2.5 &&
    flags(2) === valueFlag.text &&
    view.getUint8(at(2) + encodingAt) === utf8Encoding &&
    bytes(2) === '666f7572' &&
    flags(3) === valueFlag.blob &&
    bytes(3) === '0102030405' &&
    flags(4) === valueFlag.null;
  return found ? stride : 0;
}
