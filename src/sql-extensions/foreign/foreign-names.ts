/** Something that foreign code registers on a connection, described without the code. */
export interface ForeignName {
  readonly kind: 'function' | 'aggregate' | 'window' | 'collation' | 'module';
  readonly name: string;
  /** For a function, its number of arguments or -1, and its flags for `sqlite3_create_function`. */
  readonly argumentCount: number;
  readonly flags: number;
}

/**
 * What the engine of the SQL threads has beyond that of the main thread. Code is foreign unless it
 * is known to survive the false errors with which the main thread stops a statement.
 */
export interface ForeignCode {
  readonly names: readonly ForeignName[];
  /** The `labelOf` each function and collation of the default engine that is among them. */
  readonly replaced: readonly string[];
  /** True for any build of SQLite other than the main thread's. */
  readonly isOtherBuild: boolean;
  /** True if there are users' C extensions, which may keep state and add names on a connection. */
  readonly hasState: boolean;
}

/** SQLITE_UTF8 */
export const utf8 = 1;
