import { pragmaTraits } from '../base/sql-pragmas.ts';
import { textOfName } from '../protocol/kinds.ts';
import { latin1At } from '../vfs/files/linear-memory.ts';
import type { PragmaCall } from './authorizer.ts';
import { ConnectionSession } from './connection-session.ts';
import { ConnectionSettings } from './connection-settings.ts';
import type { WriteWatcher } from './engine.ts';
import type { WasmMemory } from './engines/wasm-memory.ts';
import { nameHash } from './statement-fingerprint.ts';

/** A read that the authorizer has reported. Names are decoded as Latin-1. */
export interface TableRead {
  readonly table: string;
  /** The view, trigger or CTE that reads the table, or '' if the statement itself does. */
  readonly through: string;
  /** False if the statement only visits the table's rows, as `count(*)` does. */
  readonly hasColumn: boolean;
}

// Action codes: https://www.sqlite.org/c3ref/c_alter_table.html
const action = {
  createTemporaryIndex: 3,
  createTemporaryTable: 4,
  createTemporaryTrigger: 5,
  createTemporaryView: 6,
  delete: 9,
  insert: 18,
  read: 20,
  select: 21,
  transaction: 22,
  update: 23,
  attach: 24,
  detach: 25,
  analyze: 28,
  createVirtualTable: 29,
  function: 31,
  savepoint: 32,
} as const;

/** SQL functions whose result depends on earlier statements on the same connection. */
const ownFunctions: ReadonlySet<string> = new Set([
  'changes',
  'total_changes',
  'last_insert_rowid',
]);

/** Non-deterministic SQL functions. */
const volatileFunctions: ReadonlySet<string> = new Set(
  `random randomblob date time datetime julianday strftime unixepoch timediff current_date current_time
  current_timestamp uuid4 uuid7`.split(/\s+/),
);

/** Virtual tables that expose the state of the SQL connection. */
const ownTables: ReadonlySet<string> = new Set(['sqlite_stmt', 'bytecode', 'tables_used']);
const pragmaTables = 'pragma_';

/** Bounds `ConnectionUses.names`, because nested views can repeat a column any number of times. */
const maxNames = 8192;

/**
 * Tracks whether statements depend on or modify the state of their SQL connection. Statements that
 * do neither can run on any connection to the same database.
 *
 * The information comes from the authorizer callback, which SQLite calls whenever it compiles a
 * statement: in `prepare`, and sometimes again in `step`.
 */
export class ConnectionUses {
  /**
   * True once the client has compiled a statement that may affect the results of reads, such as
   * certain settings, a temporary table, or ATTACH. It is never reset, because some settings take
   * effect at compile time.
   */
  customized = false;
  /**
   * True once the client has compiled a statement that modifies a temporary or attached database.
   * It is never reset.
   */
  hasTemporary = false;
  readonly settings = new ConnectionSettings();
  session = new ConnectionSession();
  /**
   * Set when a setting, a temporary table or the list of attached databases changes. It is cleared
   * when a captured state is applied to the connection (see `writeState`).
   */
  changed = false;
  /** True if the current statement's result depends on the connection. */
  bound = false;
  /** True if the current statement begins or ends a transaction or savepoint. */
  controls = false;
  /**
   * True if the current statement may return a different result when rerun on the same data,
   * because it uses the clock or random numbers.
   */
  volatile = false;
  /**
   * True if the current statement has a SELECT or reads a column. An INSERT without either gives the
   * query planner nothing to do.
   */
  queries = false;
  /** True if the current statement collects statistics for the query planner. */
  analyzes = false;
  /** True if the current statement sets a value and merely echoes it in its result row. */
  confirms = false;
  /** True if the current statement reads a virtual table that exposes connection state. */
  introspects = false;
  /**
   * True if the current statement uses a pragma that reports the schema (see `PragmaTraits`),
   * directly or as a table-valued function.
   */
  showsSchema = false;
  /**
   * True if the current statement uses a pragma that checks the database's integrity (see
   * `PragmaTraits`), directly or as a table-valued function.
   */
  checksIntegrity = false;
  /** True if the current statement writes to a schema table, as CREATE, ALTER and DROP do. */
  changesSchema = false;
  /** The tables of `main` that the current statement drops or deletes from, even through a trigger. */
  readonly deletesFrom: string[] = [];
  /** The columns that the current statement updates, in any table, decoded as Latin-1. */
  readonly updates: string[] = [];
  /** Which databases the current statement writes to, including writes to their schema tables. */
  writesMain = false;
  writesTemporary = false;
  /**
   * The tables that the current statement inserts into, directly or through a trigger, decoded as
   * Latin-1.
   */
  readonly insertsInto: string[] = [];
  /** The reads that have been reported since `takeReads`. */
  #reads: TableRead[] = [];
  /** The addresses of the names in the last of those reads. */
  #lastTable = 0;
  #lastThrough = 0;
  /** The `nameHash` of each table and column that the last compiled statement reads or updates. */
  names: number[] = [];
  /** True if the current statement is ATTACH or DETACH. */
  attaches = false;
  /** The first table that the current statement reads or writes, decoded as Latin-1. */
  table: string | undefined;
  /**
   * True if the current statement calls `libsql_vector_idx`, which libSQL uses in CREATE INDEX to
   * declare a vector index.
   */
  namesVectorIndex = false;
  /**
   * The number of pragmas that SQLite has compiled for the current statement. It can exceed one,
   * because virtual tables run pragmas of their own.
   */
  pragmaCount = 0;

  /** See `Connection.watchWrites`. */
  watcher: WriteWatcher | undefined;
  /** Suspends tracking while the server runs its own SQL on the connection. */
  paused = false;
  #isRunning = false;
  readonly #inTransaction: () => boolean;

  /** @param inTransaction returns true if an explicit transaction is open */
  constructor(inTransaction: () => boolean) {
    this.#inTransaction = inTransaction;
  }

  /** Resets the per-statement flags. Call this before SQLite compiles or runs a statement. */
  begin(what: 'compile' | 'run'): void {
    this.#isRunning = what === 'run';
    if (what === 'compile') this.names = [];
    this.bound = false;
    this.controls = false;
    this.volatile = false;
    this.queries = false;
    this.analyzes = false;
    this.confirms = false;
    this.introspects = false;
    this.showsSchema = false;
    this.checksIntegrity = false;
    this.changesSchema = false;
    if (this.deletesFrom.length > 0) this.deletesFrom.length = 0;
    if (this.updates.length > 0) this.updates.length = 0;
    this.writesMain = false;
    this.writesTemporary = false;
    if (this.insertsInto.length > 0) this.insertsInto.length = 0;
    this.takeReads();
    this.attaches = false;
    this.table = undefined;
    this.namesVectorIndex = false;
    this.pragmaCount = 0;
  }

  /** Returns the tables that SQLite has compiled reads of since the last call, if there are any. */
  takeReads(): readonly TableRead[] | undefined {
    const reads = this.#reads;
    if (reads.length === 0) return undefined;
    this.#reads = [];
    this.#lastTable = 0;
    return reads;
  }

  /**
   * Records one authorizer callback. See `authorize` for the arguments.
   * @param through points to the name of the innermost view or trigger, or is 0
   */
  note(
    memory: WasmMemory,
    code: number,
    first: number,
    second: number,
    database: number,
    through: number,
  ): void {
    if (this.paused) return;
    if (code === action.read || code === action.update) this.#noteNames(memory, first, second);
    if (code === action.read || code === action.select) this.queries = true;
    switch (code) {
      case action.read:
        this.#noteRead(memory, first, second, through);
        if (!isOwnTable(memory, first)) break;
        this.introspects = true;
        this.bound = true;
        this.#notePragmaName(textAt(memory, first).replace(pragmaTables, ''));
        break;
      case action.function:
        this.#noteFunction(textAt(memory, second));
        break;
      case action.insert:
      case action.update:
      case action.delete:
      case action.createVirtualTable:
        this.table ??= latin1At(memory.bytes, first);
        this.#noteWrite(memory, code, first, second, database);
        this.changesSchema ||= isSchemaTable(memory, first);
        if (!isTemporary(memory, database)) this.writesMain = true;
        // Track only writes that are authorized at compile time. Those authorized at run time come
        // from VACUUM, which internally attaches a temporary database and fills it.
        else if (!this.#isRunning) {
          this.writesTemporary = true;
          this.#customize();
        }
        break;
      case action.transaction:
      case action.savepoint:
        this.controls = true;
        break;
      case action.analyze:
        this.analyzes = true;
        this.session.hasAnalyzed = true;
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

  #noteRead({ bytes }: WasmMemory, pointer: number, column: number, through: number): void {
    // SQLite reports each column, and those of a table usually follow each other.
    const isRepeated = pointer === this.#lastTable && through === this.#lastThrough;
    if (isRepeated || this.#reads.length >= maxNames) return;
    const hasColumn = bytes[column] !== 0;
    this.#lastTable = hasColumn ? pointer : 0;
    this.#lastThrough = through;
    const table = latin1At(bytes, pointer);
    this.table ??= table;
    this.#reads.push({ table, through: through === 0 ? '' : latin1At(bytes, through), hasColumn });
  }

  #noteWrite(
    memory: WasmMemory,
    code: number,
    table: number,
    column: number,
    database: number,
  ): void {
    if (code === action.insert) {
      this.insertsInto.push(latin1At(memory.bytes, table));
      this.watcher?.(nameAt(memory, table), undefined);
    } else if (code === action.update) {
      this.updates.push(latin1At(memory.bytes, column));
      this.watcher?.(nameAt(memory, table), nameAt(memory, column));
    } else if (code === action.delete && !isTemporary(memory, database)) {
      this.deletesFrom.push(nameAt(memory, table));
    }
  }

  #customize(): void {
    this.customized = true;
    this.hasTemporary = true;
    this.changed = true;
  }

  #notePragmaName(pragma: string): void {
    this.analyzes ||= pragma === 'optimize';
    const { reports } = pragmaTraits(pragma);
    this.showsSchema ||= reports === 'schema';
    this.checksIntegrity ||= reports === 'integrity';
  }

  #noteNames({ bytes }: WasmMemory, table: number, column: number): void {
    if (this.#isRunning || this.names.length >= maxNames) return;
    this.names.push(nameHash(bytes, table), nameHash(bytes, column));
  }

  #noteFunction(name: string): void {
    this.bound ||= ownFunctions.has(name);
    this.volatile ||= volatileFunctions.has(name);
    this.namesVectorIndex ||= name === 'libsql_vector_idx';
  }

  /**
   * Records a pragma that SQLite is compiling.
   * @param isEmulated true if the server emulates it, and calls `set` itself
   */
  notePragma({ argument, name, schema }: PragmaCall, isEmulated: boolean): void {
    const { accepts, changes, confirms = false, ignored, perDatabase } = pragmaTraits(name);
    this.pragmaCount++;
    this.#notePragmaName(name);
    this.confirms = argument !== undefined && confirms;
    if (argument === undefined || isEmulated || accepts?.test(argument) === false) return;
    if (perDatabase && !ignored && (schema ?? 'main') !== 'main') this.#customize();
    // SQLite ignores changes to `foreign_keys` inside a transaction.
    if (changes !== 'connection' || (name === 'foreign_keys' && this.#inTransaction())) return;
    this.set(name, argument, schema);
  }

  /** Records a setting, so that it follows the session. */
  set(name: string, argument: string, schema: string | undefined): void {
    const { ignored, readNeutral } = pragmaTraits(name);
    this.settings.set(name, argument, schema);
    this.changed = true;
    this.customized ||= !(readNeutral || ignored);
  }
}

/**
 * Returns true if `database` points to a schema name other than `main`. Clients can attach only
 * temporary databases, so every other schema is temporary.
 */
function isTemporary(memory: WasmMemory, database: number): boolean {
  return database !== 0 && textAt(memory, database) !== 'main';
}

function isOwnTable(memory: WasmMemory, name: number): boolean {
  // Check the first letter before decoding the name. This runs for every column in a statement, and
  // the first letter rules out most names.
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

function nameAt(memory: WasmMemory, pointer: number): string {
  return textOfName(latin1At(memory.bytes, pointer));
}

function textAt(memory: WasmMemory, pointer: number): string {
  return pointer === 0 ? '' : latin1At(memory.bytes, pointer).toLowerCase();
}
