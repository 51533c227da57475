import type { WasmMemory } from './engines/wasm-memory.ts';

// Action codes: https://www.sqlite.org/c3ref/c_alter_table.html. Answers: https://www.sqlite.org/c3ref/c_deny.html
const action = { delete: 9, insert: 18, pragma: 19, update: 23, attach: 24 } as const;
const allow = 0;
export const deny = 1;

/** `setter`: the pragma is refused when it sets a value. `always`: it is refused in every form. */
type Refusal = 'setter' | 'always';

/**
 * Pragmas that clients may not use on temporary databases. On the main database this server answers these pragmas itself
 * (connection-pragmas.ts), and SQLite does not execute them.
 */
const refusedPragmas: Readonly<Record<string, Refusal>> = {
  journal_mode: 'setter',
  page_size: 'setter',
  synchronous: 'setter',
  wal_autocheckpoint: 'setter',
  wal_checkpoint: 'always',
  busy_timeout: 'always',
  read_uncommitted: 'always',
  locking_mode: 'always',
  // All clients share the memory for page caches.
  cache_size: 'setter',
};

/** Pragmas that limit the memory of the whole engine, which all clients share. */
const refusedSettings: ReadonlySet<string> = new Set(['hard_heap_limit', 'soft_heap_limit']);

/** A virtual table whose rows are the pages of the database file. A client could damage the database with it. */
const rawPageTable = 'sqlite_dbpage';

/**
 * Decides what a client's statement may do: the authorizer callback of SQLite, which calls it while it compiles a statement.
 * `first` and `second` point to the arguments of the action, and `database` to the name of the schema; each may be 0.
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
      // Only temporary databases, whose name is ''. For a name that is an expression or a parameter `first` is 0.
      return first !== 0 && memory.bytes[first] === 0 ? allow : deny;
    case action.insert:
    case action.update:
    case action.delete:
      return text(memory, first) === rawPageTable ? deny : allow;
    default:
      return allow;
  }
}

/** Whether the arguments of the authorizer callback are those of this pragma. */
export function isPragma(memory: WasmMemory, code: number, first: number, name: string): boolean {
  return code === action.pragma && text(memory, first) === name;
}

function pragmaRefused(
  memory: WasmMemory,
  first: number,
  second: number,
  database: number,
): boolean {
  const name = text(memory, first);
  const sets = second !== 0;
  if (sets && refusedSettings.has(name)) return true;
  const schema = text(memory, database);
  if (schema === '' || schema === 'main') return false;
  const refusal = Object.hasOwn(refusedPragmas, name) ? refusedPragmas[name] : undefined;
  return refusal === 'always' || (refusal === 'setter' && sets);
}

function text(memory: WasmMemory, pointer: number): string {
  if (pointer === 0) return '';
  const { bytes } = memory;
  const end = bytes.indexOf(0, pointer);
  return Buffer.from(bytes.buffer, pointer, end - pointer)
    .toString('latin1')
    .toLowerCase();
}
