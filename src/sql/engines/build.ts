import type { StackGuard } from './stack-guard.ts';
import type { WasmMemory } from './wasm-memory.ts';

/** The functions of SQLite's C interface that this server uses and that have no 64-bit integers. */
export const apiNames = [
  'sqlite3_initialize',
  'sqlite3_malloc',
  'sqlite3_free',
  'sqlite3_libversion',
  'sqlite3_vfs_find',
  'sqlite3_vfs_register',
  'sqlite3_vfs_unregister',
  'sqlite3_open_v2',
  'sqlite3_close_v2',
  'sqlite3_extended_result_codes',
  'sqlite3_extended_errcode',
  'sqlite3_errmsg',
  'sqlite3_error_offset',
  'sqlite3_errstr',
  'sqlite3_limit',
  'sqlite3_set_authorizer',
  'sqlite3_progress_handler',
  'sqlite3_get_autocommit',
  'sqlite3_txn_state',
  'sqlite3_db_status',
  'sqlite3_prepare_v3',
  'sqlite3_step',
  'sqlite3_reset',
  'sqlite3_finalize',
  'sqlite3_sql',
  'sqlite3_stmt_readonly',
  'sqlite3_stmt_isexplain',
  'sqlite3_stmt_status',
  'sqlite3_stmt_busy',
  'sqlite3_next_stmt',
  'sqlite3_clear_bindings',
  'sqlite3_bind_parameter_count',
  'sqlite3_bind_parameter_name',
  'sqlite3_bind_blob',
  'sqlite3_bind_double',
  'sqlite3_bind_null',
  'sqlite3_bind_text',
  'sqlite3_column_count',
  'sqlite3_column_name',
  'sqlite3_column_type',
  'sqlite3_column_value',
  'sqlite3_column_double',
  'sqlite3_column_blob',
  'sqlite3_column_text',
  'sqlite3_column_bytes',
  'sqlite3_result_error',
  'sqlite3_randomness',
  'sqlite3_backup_init',
  'sqlite3_backup_step',
  'sqlite3_backup_finish',
  'sqlite3_create_module',
  'sqlite3_declare_vtab',
] as const;

/** These functions of a build. A returned pointer may be negative: convert it with `>>> 0`. */
export type SqliteApi = Readonly<
  Record<(typeof apiNames)[number], (...parameters: number[]) => number>
>;

/** The functions of SQLite's C interface with which this server adds SQL functions and table-valued functions. */
export const extensionNames = [
  'sqlite3_create_function',
  'sqlite3_create_window_function',
  'sqlite3__wasm_vtab_config',
  'sqlite3_user_data',
  'sqlite3_context_db_handle',
  'sqlite3_aggregate_context',
  'sqlite3_value_type',
  'sqlite3_value_int64',
  'sqlite3_value_double',
  'sqlite3_value_text',
  'sqlite3_value_blob',
  'sqlite3_value_bytes',
  'sqlite3_result_int64',
  'sqlite3_result_double',
  'sqlite3_result_text',
  'sqlite3_result_blob',
  'sqlite3_result_error_code',
] as const;

interface WideExtensionApi {
  sqlite3_value_int64(value: number): bigint;
  sqlite3_result_int64(context: number, value: bigint): void;
}

/** These functions of a build. */
export type ExtensionApi = WideExtensionApi &
  Readonly<
    Record<
      Exclude<(typeof extensionNames)[number], keyof WideExtensionApi>,
      (...parameters: number[]) => number
    >
  >;

/** A running instance of SQLite in WebAssembly. Hides the differences between the builds. */
export interface SqliteBuild {
  /** Name and SQLite version: "sqlite-wasm 3.55.0". */
  readonly name: string;
  readonly api: SqliteApi;
  /** Undefined: the table of functions cannot grow, so the build gets no SQL functions of this server. */
  readonly extensions: ExtensionApi | undefined;
  readonly memory: WasmMemory;
  /** The table of functions that SQLite calls by pointer. */
  readonly table: WebAssembly.Table;
  readonly stackGuard: StackGuard;
  /** SQLite was compiled with `SQLITE_ENABLE_BATCH_ATOMIC_WRITE`: the VFS can write several pages atomically. */
  readonly batchAtomic: boolean;
  /** Makes functions of a WebAssembly module callable from C, and returns their pointers. Without `extensions`, call it only once. */
  install<Name extends string>(
    functions: Readonly<Record<Name, WebAssembly.ExportValue>>,
  ): Readonly<Record<Name, number>>;
  /** `sqlite3_db_config` with one integer. */
  configure(connection: number, option: number, value: number): void;
  bindInteger(statement: number, index: number, value: bigint): number;
  columnInteger(statement: number, column: number): bigint;
  lastInsertRowid(connection: number): bigint;
  changes(connection: number): bigint;
  /** A pointer to the declared type of a column; 0 when there is none. */
  columnDeclaredType(statement: number, column: number): number;
}
