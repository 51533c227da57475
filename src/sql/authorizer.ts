import { pragmaTraits } from '../base/sql-pragmas.ts';
import { textOfName } from '../protocol/kinds.ts';
import { latin1At } from '../vfs/files/linear-memory.ts';
import type { WasmMemory } from './engines/wasm-memory.ts';

// Action codes: https://www.sqlite.org/c3ref/c_alter_table.html. Return codes:
// https://www.sqlite.org/c3ref/c_deny.html
const action = {
  delete: 9,
  insert: 18,
  pragma: 19,
  select: 21,
  update: 23,
  attach: 24,
  function: 31,
} as const;
export const allow = 0;
export const deny = 1;
/** Compiles a pragma to a statement that does nothing. */
export const ignore = 2;

/** A function of the engine `sqlite-full` that takes and returns addresses in SQLite's memory. */
const pointerFunction = 'fts3_tokenizer';

/**
 * The authorizer callback, which SQLite calls during compilation to check whether a client's
 * statement may perform an action. `first` and `second` point to the action's arguments, or are 0.
 * `through` is not 0 in a trigger.
 */
export function authorize(
  memory: WasmMemory,
  code: number,
  first: number,
  second: number,
  through: number,
): number {
  switch (code) {
    case action.pragma:
      return second !== 0 && pragmaTraits(text(memory, first)).denied ? deny : allow;
    case action.attach:
      // `first` is 0 if the name is an expression or a parameter, which attach-hook.ts checks.
      return first === 0 || isPrivateDatabase(latin1At(memory.bytes, first)) ? allow : deny;
    case action.insert:
    case action.update:
    case action.delete:
      // A trigger would escape `editSchema`, or run with the permissions of whoever fires it.
      return through !== 0 && text(memory, first) === 'sqlite_master' ? deny : allow;
    case action.function:
      return text(memory, second) === pointerFunction ? deny : allow;
    default:
      return allow;
  }
}

/** Returns true if the authorizer's action is a SELECT. */
export function isSelect(code: number): boolean {
  return code === action.select;
}

/** Returns true if ATTACH of this file name creates a database that no other connection can see. */
export function isPrivateDatabase(file: string): boolean {
  if (file === '' || file === ':memory:') return true;
  const [, path, query] = /^file:([^?#]*)\??([^#]*)$/.exec(file) ?? [];
  const options = query ? query.split('&') : [];
  if (options.some((one) => one !== 'mode=memory' && one !== 'cache=private')) return false;
  return path === ':memory:' || options.includes('mode=memory');
}

/** A pragma as SQLite has parsed it. Its name and argument are in lower case. */
export interface PragmaCall {
  readonly name: string;
  readonly argument: string | undefined;
  /** The database that it names, as the connection spells it. */
  readonly schema: string | undefined;
}

/** Decodes the authorizer's arguments if they describe a pragma. */
export function pragmaCallOf(
  memory: WasmMemory,
  code: number,
  first: number,
  second: number,
  database: number,
): PragmaCall | undefined {
  if (code !== action.pragma) return undefined;
  return {
    name: text(memory, first),
    argument: second === 0 ? undefined : text(memory, second),
    schema: database === 0 ? undefined : textOfName(latin1At(memory.bytes, database)),
  };
}

function text(memory: WasmMemory, pointer: number): string {
  return pointer === 0 ? '' : latin1At(memory.bytes, pointer).toLowerCase();
}
