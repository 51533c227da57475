/** What became of one step of a libSQL batch. */
export interface StepEffect {
  /** Whether the step committed: a write outside a transaction, or the end of a transaction. */
  readonly committed: boolean;
  /** Whether no transaction was open after the step. */
  readonly is_autocommit: boolean;
  /** If the step succeeded, how much it added to `total_changes()`, which counts triggers too. */
  readonly total_row_count?: number;
  /** If the step failed, the number of changed rows that it committed, not counting triggers. */
  readonly kept_row_count?: number;
  /** If SQLite has located the step's error, its offset in the UTF-8 bytes of the SQL. */
  readonly error_offset?: number | undefined;
}

/** The `effects` in the result of a libSQL batch that sets `want_effects`. */
export interface BatchEffects {
  /** Null for a step that did not run. */
  readonly steps: readonly (StepEffect | null)[];
  /** The PRAGMA statements whose effect ends with the connection. */
  readonly settings: readonly string[];
  /** Whether the connection has further state, such as temporary tables. */
  readonly has_temporary: boolean;
}
