import { latin1At } from '../vfs/linear-memory.ts';
import { presentedPragmas } from './connection-pragmas.ts';
import type { WasmMemory } from './engines/wasm-memory.ts';

// Action codes: https://www.sqlite.org/c3ref/c_alter_table.html
const action = {
  createTemporaryIndex: 3,
  createTemporaryTable: 4,
  createTemporaryTrigger: 5,
  createTemporaryView: 6,
  delete: 9,
  insert: 18,
  pragma: 19,
  read: 20,
  transaction: 22,
  update: 23,
  attach: 24,
  detach: 25,
  analyze: 28,
  createVirtualTable: 29,
  function: 31,
  savepoint: 32,
} as const;

/** SQL functions whose result depends on earlier statements of the same SQL connection. */
const ownFunctions: ReadonlySet<string> = new Set([
  'changes',
  'total_changes',
  'last_insert_rowid',
]);

/**
 * SQL functions that can take long within one step of SQLite's virtual machine, where no progress handler is called: their time
 * grows with the length of their arguments or of their result.
 */
const longFunctions: ReadonlySet<string> = new Set(
  `char concat concat_ws format glob group_concat hex instr like lower ltrim printf quote randomblob replace
  rtrim soundex string_agg trim unhex upper zeroblob`.split(/\s+/),
);

/** SQL functions whose result differs from run to run. */
const volatileFunctions: ReadonlySet<string> = new Set(
  `random randomblob date time datetime julianday strftime unixepoch timediff current_date current_time
  current_timestamp`.split(/\s+/),
);

/** Virtual tables that show the state of the SQL connection. */
const ownTables: ReadonlySet<string> = new Set(['sqlite_stmt', 'bytecode', 'tables_used']);
const pragmaTables = 'pragma_';

/** Pragmas that return the new value when a client sets them. */
const confirmingPragmas = [
  'analysis_limit',
  'journal_size_limit',
  'mmap_size',
  'secure_delete',
  'threads',
] as const;

/**
 * Pragmas with an argument that do not change how later queries on the same SQL connection behave. The argument names a
 * table, or is stored in the database, or affects only writes, or has no effect in this server.
 */
const harmlessPragmas: ReadonlySet<string> = new Set([
  ...Object.keys(presentedPragmas),
  ...confirmingPragmas,
  'application_id',
  'auto_vacuum',
  'cache_spill',
  'checkpoint_fullfsync',
  'defer_foreign_keys',
  'foreign_key_check',
  'foreign_key_list',
  'foreign_keys',
  'fullfsync',
  'ignore_check_constraints',
  'index_info',
  'index_list',
  'index_xinfo',
  'incremental_vacuum',
  'integrity_check',
  'legacy_alter_table',
  'optimize',
  'query_only',
  'quick_check',
  'recursive_triggers',
  'schema_version',
  'table_info',
  'table_list',
  'table_xinfo',
  'user_version',
  'wal_checkpoint',
]);

/** Those of them that change what writes do. */
const writePragmas: ReadonlySet<string> = new Set([
  'analysis_limit',
  'auto_vacuum',
  'foreign_keys',
  'ignore_check_constraints',
  'legacy_alter_table',
  'query_only',
  'recursive_triggers',
  'secure_delete',
]);

/** After one of these pragmas a client would notice if another connection ran its writes. */
const ownWritePragmas: ReadonlySet<string> = new Set([
  ...writePragmas,
  'data_version',
  'defer_foreign_keys',
]);

/**
 * Finds out whether the statements of an SQL connection depend on that connection, or change it. Other statements may run on
 * any connection to the same database.
 *
 * The information comes from SQLite's authorizer callback. SQLite calls it when it compiles a statement: in `prepare`, and
 * sometimes again in `step`.
 */
export class ConnectionUses {
  /**
   * A client has compiled a statement that changes the connection: a setting, a temporary table, or ATTACH. This stays true,
   * because some settings take effect as soon as the statement is compiled.
   */
  customized = false;
  /** A client has compiled a pragma that changes what writes do, or that tells of the writes of other connections. This stays true. */
  ownsWrites = false;
  /** A setting, a temporary table or the list of attached databases has changed. The owner sets it to false. */
  changed = false;
  /** The result of the present statement depends on the connection. */
  bound = false;
  /** The present statement begins or ends a transaction or a savepoint. */
  controls = false;
  /** One step of the present statement can take long. */
  hasLongSteps = false;
  /** The present statement can have another result when it runs again on the same version. */
  volatile = false;
  /** The present statement collects statistics for the query planner. */
  analyzes = false;
  /** The present statement sets a value, and its row only repeats that value. */
  confirms = false;

  /** The server itself uses the connection: nothing is noted. */
  paused = false;
  #isRunning = false;
  #inTransaction = false;
  readonly #settings = new Map<string, string>();

  /** Pragmas that give another connection the settings that a client has set here. */
  get settings(): readonly string[] {
    return Array.from(this.#settings, ([name, value]) => `PRAGMA ${name}='${value}'`);
  }

  /** Call this before SQLite compiles another statement, or runs one. `inTransaction`: an explicit transaction is open. */
  begin(what: 'compile' | 'run', inTransaction = false): void {
    this.#isRunning = what === 'run';
    this.#inTransaction = inTransaction;
    this.bound = false;
    this.controls = false;
    this.hasLongSteps = false;
    this.volatile = false;
    this.analyzes = false;
    this.confirms = false;
  }

  /** Takes the arguments of the authorizer callback: see `authorize`. */
  note(memory: WasmMemory, code: number, first: number, second: number, database: number): void {
    if (this.paused) return;
    switch (code) {
      case action.read:
        this.bound ||= isOwnTable(memory, first);
        break;
      case action.function:
        this.#noteFunction(textAt(memory, second));
        break;
      case action.insert:
      case action.update:
      case action.delete:
      case action.createVirtualTable:
        // VACUUM attaches a database while it runs, and fills it.
        if (!this.#isRunning && isTemporary(memory, database)) this.#customize();
        break;
      case action.pragma:
        this.#notePragma(textAt(memory, first), second === 0 ? undefined : textAt(memory, second));
        break;
      case action.transaction:
      case action.savepoint:
        this.controls = true;
        break;
      case action.analyze:
        this.analyzes = true;
        break;
      case action.createTemporaryIndex:
      case action.createTemporaryTable:
      case action.createTemporaryTrigger:
      case action.createTemporaryView:
        this.#customize();
        break;
      case action.attach:
      case action.detach:
        if (!this.#isRunning) this.#customize();
        break;
    }
  }

  #customize(): void {
    this.customized = true;
    this.changed = true;
  }

  #noteFunction(name: string): void {
    this.bound ||= ownFunctions.has(name);
    this.hasLongSteps ||= longFunctions.has(name) || name.startsWith('json');
    this.volatile ||= volatileFunctions.has(name);
  }

  #notePragma(name: string, argument: string | undefined): void {
    const hasArgument = argument !== undefined;
    const isHarmless = harmlessPragmas.has(name);
    this.ownsWrites ||= ownWritePragmas.has(name);
    // SQLite ignores this one in a transaction.
    if (name === 'foreign_keys' && this.#inTransaction) return;
    if (hasArgument && (writePragmas.has(name) || !isHarmless)) {
      this.#settings.set(name, argument.replaceAll("'", "''"));
      this.changed = true;
    }
    if (name === 'optimize') this.analyzes = true;
    this.confirms = hasArgument && confirmingPragmas.some((known) => known === name);
    if (hasArgument && !isHarmless) this.customized = true;
  }
}

/** SQLite names the main database for every table that is not temporary. */
function isTemporary(memory: WasmMemory, database: number): boolean {
  return database !== 0 && textAt(memory, database) !== 'main';
}

function isOwnTable(memory: WasmMemory, name: number): boolean {
  // This runs for every column of a statement: the first letter is enough for most names.
  if (!ownInitials.has(memory.bytes[name] ?? 0)) return false;
  const text = textAt(memory, name);
  return ownTables.has(text) || text.startsWith(pragmaTables);
}

const ownInitials: ReadonlySet<number> = new Set(
  [...ownTables, pragmaTables].flatMap((name) =>
    [name, name.toUpperCase()].map((spelling) => spelling.charCodeAt(0)),
  ),
);

function textAt(memory: WasmMemory, pointer: number): string {
  return pointer === 0 ? '' : latin1At(memory.bytes, pointer).toLowerCase();
}
