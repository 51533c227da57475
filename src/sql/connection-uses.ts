import { integrityPragmas, schemaPragmas, storedPragmas } from '../base/sql-pragmas.ts';
import { latin1At } from '../vfs/files/linear-memory.ts';
import {
  ConnectionSettings,
  confirmingPragmas,
  databaseSettings,
  isSetting,
  settingsBesideReads,
} from './connection-settings.ts';
import type { WasmMemory } from './engines/wasm-memory.ts';

// Action codes: https://www.sqlite.org/c3ref/c_alter_table.html
const action = {
  createTemporaryIndex: 3,
  createTemporaryTable: 4,
  createTemporaryTrigger: 5,
  createTemporaryView: 6,
  delete: 9,
  dropTable: 11,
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
 * Built-in functions that can take long within one step of SQLite's virtual machine, where no progress handler is called: their time
 * grows with the length of their arguments or of their result. The functions that we add check the time themselves: see functions/meter.ts.
 */
const longFunctions: ReadonlySet<string> = new Set(
  `char concat concat_ws format glob group_concat hex highlight instr like lower ltrim printf quote randomblob
  replace rtrim snippet string_agg trim unhex upper zeroblob`.split(/\s+/),
);

/** SQL functions whose result differs from run to run. */
const volatileFunctions: ReadonlySet<string> = new Set(
  `random randomblob date time datetime julianday strftime unixepoch timediff current_date current_time
  current_timestamp uuid4 uuid7`.split(/\s+/),
);

/** Virtual tables that show the state of the SQL connection. */
const ownTables: ReadonlySet<string> = new Set(['sqlite_stmt', 'bytecode', 'tables_used']);
const pragmaTables = 'pragma_';

/**
 * Finds out whether the statements of an SQL connection depend on that connection, or change it. Other statements may run on
 * any connection to the same database.
 *
 * The information comes from SQLite's authorizer callback. SQLite calls it when it compiles a statement: in `prepare`, and
 * sometimes again in `step`.
 */
export class ConnectionUses {
  /**
   * A client has compiled a statement that may change the answers to reads: such a setting, a temporary table, or ATTACH. This
   * stays true, because some settings take effect as soon as the statement is compiled.
   */
  customized = false;
  /** A client has compiled a statement that changes a temporary or attached database. This stays true. */
  hasTemporary = false;
  readonly settings = new ConnectionSettings();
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
  /** The present statement reads a virtual table that shows the connection. */
  introspects = false;
  /** The present statement uses one of `schemaPragmas`, as a statement or as a table. */
  showsSchema = false;
  /** The same for `integrityPragmas`. */
  checksIntegrity = false;
  /** The present statement writes to a table of the schema, as CREATE, ALTER and DROP do. */
  changesSchema = false;
  /** The databases to which the present statement writes rows, those of the schema included. */
  writesMain = false;
  writesTemporary = false;
  /** The present statement is ATTACH or DETACH. */
  attaches = false;
  /** The table of the main database that the present statement drops, one character for each byte. */
  drops: string | undefined;
  /** The first table that the present statement reads or writes, one character for each byte. */
  table: string | undefined;
  /** The present statement calls `libsql_vector_idx`. */
  namesVectorIndex = false;
  /** How many pragmas SQLite has compiled for the present statement. Virtual tables run pragmas of their own. */
  pragmaCount = 0;

  /** The server itself uses the connection: nothing is noted. */
  paused = false;
  #isRunning = false;
  readonly #inTransaction: () => boolean;

  /** @param inTransaction whether an explicit transaction is open */
  constructor(inTransaction: () => boolean) {
    this.#inTransaction = inTransaction;
  }

  /** Call this before SQLite compiles another statement, or runs one. */
  begin(what: 'compile' | 'run'): void {
    this.#isRunning = what === 'run';
    this.bound = false;
    this.controls = false;
    this.hasLongSteps = false;
    this.volatile = false;
    this.analyzes = false;
    this.confirms = false;
    this.introspects = false;
    this.showsSchema = false;
    this.checksIntegrity = false;
    this.changesSchema = false;
    this.writesMain = false;
    this.writesTemporary = false;
    this.attaches = false;
    this.drops = undefined;
    this.table = undefined;
    this.namesVectorIndex = false;
    this.pragmaCount = 0;
  }

  /** Takes the arguments of the authorizer callback: see `authorize`. */
  note(memory: WasmMemory, code: number, first: number, second: number, database: number): void {
    if (this.paused) return;
    switch (code) {
      case action.read:
        this.table ??= latin1At(memory.bytes, first);
        if (!isOwnTable(memory, first)) break;
        this.introspects = true;
        this.bound = true;
        this.#noteCachedAnswer(textAt(memory, first).replace(pragmaTables, ''));
        break;
      case action.function:
        this.#noteFunction(textAt(memory, second));
        break;
      case action.insert:
      case action.update:
      case action.delete:
      case action.createVirtualTable:
        this.table ??= latin1At(memory.bytes, first);
        this.changesSchema ||= isSchemaTable(memory, first);
        if (!isTemporary(memory, database)) this.writesMain = true;
        // VACUUM attaches a database while it runs, and fills it.
        else if (!this.#isRunning) {
          this.writesTemporary = true;
          this.#customize();
        }
        break;
      case action.pragma:
        this.#notePragma(
          textAt(memory, first),
          second === 0 ? undefined : textAt(memory, second),
          isTemporary(memory, database),
        );
        break;
      case action.dropTable:
        if (!isTemporary(memory, database)) this.drops ??= latin1At(memory.bytes, first);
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
        this.attaches = true;
        if (!this.#isRunning) this.#customize();
        break;
    }
  }

  #customize(): void {
    this.customized = true;
    this.hasTemporary = true;
    this.changed = true;
  }

  #noteCachedAnswer(pragma: string): void {
    this.showsSchema ||= schemaPragmas.has(pragma);
    this.checksIntegrity ||= integrityPragmas.has(pragma);
  }

  #noteFunction(name: string): void {
    this.bound ||= ownFunctions.has(name);
    this.hasLongSteps ||= longFunctions.has(name) || name.startsWith('json');
    this.volatile ||= volatileFunctions.has(name);
    this.namesVectorIndex ||= name === 'libsql_vector_idx';
  }

  #notePragma(name: string, argument: string | undefined, isOfTemporary: boolean): void {
    this.pragmaCount++;
    this.#noteCachedAnswer(name);
    this.analyzes ||= name === 'optimize';
    this.confirms = argument !== undefined && confirmingPragmas.has(name);
    if (argument === undefined) return;
    if (isOfTemporary && (databaseSettings.has(name) || storedPragmas.has(name))) {
      this.#customize();
      return;
    }
    // SQLite ignores `foreign_keys` in a transaction.
    if (!isSetting(name) || (name === 'foreign_keys' && this.#inTransaction())) return;
    this.settings.set(name, argument);
    this.changed = true;
    this.customized ||= !settingsBesideReads.has(name);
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

function isSchemaTable(memory: WasmMemory, name: number): boolean {
  return /^sqlite_(temp_)?(master|schema)$/.test(textAt(memory, name));
}

const ownInitials: ReadonlySet<number> = new Set(
  [...ownTables, pragmaTables].flatMap((name) =>
    [name, name.toUpperCase()].map((spelling) => spelling.charCodeAt(0)),
  ),
);

function textAt(memory: WasmMemory, pointer: number): string {
  return pointer === 0 ? '' : latin1At(memory.bytes, pointer).toLowerCase();
}
