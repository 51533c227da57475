import { pragmaTraits } from '../base/sql-pragmas.ts';
import type { WasmMemory } from './engines/wasm-memory.ts';

// Action codes: https://www.sqlite.org/c3ref/c_alter_table.html. Return codes:
// https://www.sqlite.org/c3ref/c_deny.html
const action = { delete: 9, insert: 18, pragma: 19, select: 21, update: 23, attach: 24 } as const;
const allow = 0;
export const deny = 1;

/**
 * A virtual table that exposes the raw pages of the database file. Writing to it could corrupt the
 * database.
 */
const rawPageTable = 'sqlite_dbpage';

/**
 * The authorizer callback, which SQLite calls during compilation to check whether a client's
 * statement may perform an action. `first` and `second` point to the action's arguments, and
 * `database` to the schema name. Any of these pointers may be 0.
 */
export function authorize(
  memory: WasmMemory,
  code: number,
  first: number,
  second: number,
  database: number,
): number {
  switch (code) {
    case action.pragma:
      return pragmaRefused(memory, first, second, database) ? deny : allow;
    case action.attach:
      // Allow only temporary databases, whose file name is ''. `first` is 0 if the name is an
      // expression or a parameter.
      return first !== 0 && memory.bytes[first] === 0 ? allow : deny;
    case action.insert:
    case action.update:
    case action.delete:
      return text(memory, first) === rawPageTable ? deny : allow;
    default:
      return allow;
  }
}

/** Returns true if the authorizer's action is a SELECT. */
export function isSelect(code: number): boolean {
  return code === action.select;
}

/** Returns true if the authorizer's arguments describe the pragma `name`. */
export function isPragma(memory: WasmMemory, code: number, first: number, name: string): boolean {
  return code === action.pragma && text(memory, first) === name;
}

function pragmaRefused(
  memory: WasmMemory,
  first: number,
  second: number,
  database: number,
): boolean {
  const { denied } = pragmaTraits(text(memory, first));
  const sets = second !== 0;
  if (sets && denied === 'set') return true;
  const schema = text(memory, database);
  if (schema === '' || schema === 'main') return false;
  return denied === 'onTemporary' || (denied === 'setOnTemporary' && sets);
}

function text(memory: WasmMemory, pointer: number): string {
  if (pointer === 0) return '';
  const { bytes } = memory;
  const end = bytes.indexOf(0, pointer);
  return Buffer.from(bytes.buffer, pointer, end - pointer)
    .toString('latin1')
    .toLowerCase();
}
