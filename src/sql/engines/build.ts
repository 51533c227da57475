import type { StackGuard } from './stack-guard.ts';
import type { WasmMemory } from './wasm-memory.ts';

/**
 * The functions of SQLite's C API that this server uses, except those involving 64-bit integers.
 */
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
  'sqlite3_commit_hook',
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
  'sqlite3_value_text',
  'sqlite3_result_error',
  'sqlite3_result_error_code',
  'sqlite3_result_error_nomem',
  'sqlite3_context_db_handle',
  'sqlite3_randomness',
  'sqlite3_backup_init',
  'sqlite3_backup_step',
  'sqlite3_backup_finish',
  'sqlite3_create_module',
  'sqlite3_declare_vtab',
] as const;

/**
 * A build's implementations of `apiNames`. Returned pointers may be negative, so convert them with
 * `>>> 0`.
 */
export type SqliteApi = Readonly<
  Record<(typeof apiNames)[number], (...parameters: number[]) => number>
>;

/** The C API functions that this server uses to add SQL functions and table-valued functions. */
export const extensionNames = [
  'sqlite3_create_collation',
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

/** A build's implementations of `extensionNames`. */
export type ExtensionApi = WideExtensionApi &
  Readonly<
    Record<
      Exclude<(typeof extensionNames)[number], keyof WideExtensionApi>,
      (...parameters: number[]) => number
    >
  >;

/** What a build of `npm run sqlite` exports for its extensions. See sqlite-full/. */
export const cExtensionNames = [
  'dqlited_add_extensions',
  'dqlited_before_draw',
  'dqlited_definitions',
  'dqlited_user_extensions',
] as const;

export type CExtensionApi = Readonly<
  Record<(typeof cExtensionNames)[number], (...parameters: number[]) => number>
>;

/** The functions of SQLite's pre-update hook. */
export interface PreupdateApi {
  sqlite3_preupdate_hook(connection: number, hook: number, context: number): number;
  sqlite3_preupdate_old(connection: number, column: number, result: number): number;
  sqlite3_preupdate_new(connection: number, column: number, result: number): number;
}

/** Where a build has the callbacks that compile-hooks.ts wraps. */
export interface WalkerLayout {
  /** The indexes of `selectExpander` and `resolveExprStep` in the function table. */
  readonly expandSelect: number;
  readonly resolveExpression: number;
  /** Whether an expression records its height. It does if the build limits that height. */
  readonly hasHeights: boolean;
}

/**
 * A running WebAssembly instance of SQLite. This interface hides the differences between builds.
 */
export interface SqliteBuild {
  /** The build name and SQLite version, such as "sqlite-wasm 3.55.0". */
  readonly name: string;
  readonly api: SqliteApi;
  /**
   * The API for adding SQL functions. Undefined if this build's WebAssembly function table cannot
   * grow, in which case the SQL functions that the server adds are unavailable.
   */
  readonly extensions: ExtensionApi | undefined;
  readonly memory: WasmMemory;
  /** The table through which SQLite calls function pointers. */
  readonly table: WebAssembly.Table;
  readonly stackGuard: StackGuard;
  /** Absent unless `npm run sqlite` has made the build. */
  readonly walkers?: WalkerLayout;
  /** An upper bound on the addresses of static data. Absent in the same builds as `walkers`. */
  readonly staticEnd?: number;
  /** Absent in the same builds. */
  readonly cExtensions?: CExtensionApi;
  /** `dqlited_watch_entries` in sqlite-full/runtime.c. */
  readonly watchEntries?: ((callback: number) => void) | undefined;
  /** Absent if the build has no pre-update hook. */
  readonly preupdate?: PreupdateApi;
  /**
   * True if SQLite was compiled with `SQLITE_ENABLE_BATCH_ATOMIC_WRITE`, which lets the VFS write
   * several pages atomically.
   */
  readonly batchAtomic: boolean;
  /**
   * Makes WebAssembly functions callable from C, and returns their pointers. In a build whose
   * function table cannot grow (`extensions` is undefined), this may be called only once.
   */
  install<Name extends string>(
    functions: Readonly<Record<Name, WebAssembly.ExportValue>>,
  ): Readonly<Record<Name, number>>;
  /** Calls `sqlite3_db_config` with one integer argument. */
  configure(connection: number, option: number, value: number): void;
  bindInteger(statement: number, index: number, value: bigint): number;
  columnInteger(statement: number, column: number): bigint;
  lastInsertRowid(connection: number): bigint;
  changes(connection: number): bigint;
  /** Returns a pointer to a column's declared type, or 0 if it has none. */
  columnDeclaredType(statement: number, column: number): number;
}
