/** Finds the databases whose views or triggers use double-quoted strings. */
export interface StoredStrings {
  /**
   * Examines a database that may predate the `double-quoted-strings` setting. Call this before a
   * session uses the database. Returns undefined if there is nothing to wait for.
   */
  examine(database: string): Promise<void> | undefined;
  /** Examines a database whose contents a file has just replaced. */
  examineImport(database: string): Promise<void> | undefined;
  /** Returns what `auto` means for a database, or undefined if that depends on the client. */
  allowsByDefault(database: string): boolean | undefined;
}
