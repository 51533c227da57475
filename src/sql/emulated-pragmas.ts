import { isOn } from '../base/sql-pragmas.ts';
import type { MainFile } from '../vfs/files/main-file.ts';
import { resultCode } from '../vfs/files/sqlite-codes.ts';
import type { PragmaResult } from '../vfs/files/vfs.ts';

type Value = number | string;

/** Describes how the server emulates a pragma. */
interface Presented {
  /**
   * The value on a new connection. If undefined, SQLite handles `PRAGMA name`, and the server only
   * intercepts `PRAGMA name = x`.
   */
  readonly value?: Value;
  /**
   * Converts an argument to the value that SQLite would store. If undefined, the value never
   * changes.
   */
  readonly set?: (argument: string) => Value;
  /** True if `PRAGMA name = argument` also returns a row with the new value. */
  readonly confirms?: boolean;
  /** The name of the result column. Defaults to the name of the pragma. */
  readonly column?: string;
}

/**
 * Pragmas that the server emulates instead of passing them to SQLite.
 *
 * SQLite runs with unusual settings here: an in-memory rollback journal, a small page cache (all
 * pages are in memory anyway), and limited space for temporary files. Clients are shown the
 * settings of a typical WAL-mode connection instead. Many programs set some of these pragmas when
 * they connect. The new value is remembered, but only `busy_timeout` has an effect, because the
 * server is responsible for durability and locking.
 */
export const presentedPragmas: Readonly<Record<string, Presented>> = {
  journal_mode: { value: 'wal', confirms: true },
  synchronous: { value: 0, set: safetyLevel },
  wal_autocheckpoint: { value: 1000, set: (text) => Math.max(0, integer(text)), confirms: true },
  busy_timeout: {
    value: 0,
    set: (text) => Math.max(0, integer(text)),
    confirms: true,
    column: 'timeout',
  },
  locking_mode: { value: 'normal', confirms: true },
  read_uncommitted: { value: 0, set: (text) => (isOn(text) ? 1 : 0) },
  page_size: {},
  cache_size: { value: -2000, set: integer },
  temp_store: { value: 0, set: temporaryStore },
  // SQLite omits this pragma when it is built without UTF-16 support.
  encoding: { value: 'UTF-8' },
};

/** The result of `PRAGMA wal_checkpoint`: success, with an empty write-ahead log. */
const checkpointed: EmulatedRow = { busy: 0, log: 0, checkpointed: 0 };

/** A result row, keyed by column name. */
export type EmulatedRow = Readonly<Record<string, Value>>;

/** The result of an emulated pragma. */
export interface EmulatedResult {
  /** Undefined if the pragma returns no row. */
  readonly row: EmulatedRow | undefined;
  /**
   * True if the pragma set a value and its row merely echoes that value. See `Statement.confirms`.
   */
  readonly confirms: boolean;
}

/** Emulates pragmas for one SQL connection, and remembers the values that its client has set. */
export class EmulatedPragmas {
  readonly #values = new Map<string, Value>();
  /** The result of the last pragma, or undefined if it was left to SQLite. */
  lastResult: EmulatedResult | undefined;

  get busyTimeoutMs(): number {
    return Number(this.#values.get('busy_timeout') ?? 0);
  }

  /**
   * Called by SQLite while it compiles `PRAGMA name` or `PRAGMA name = argument`. Returns undefined
   * to let SQLite handle the pragma.
   */
  handle(file: MainFile, name: string, argument: string | undefined): PragmaResult | undefined {
    this.lastResult = undefined;
    if (name === 'delete_database') return this.#deleteDatabase(file);
    if (name === 'wal_checkpoint') return this.#emulate(checkpointed, true);
    const presented = Object.hasOwn(presentedPragmas, name) ? presentedPragmas[name] : undefined;
    if (presented === undefined) return undefined;
    const { set, confirms = false, column = name } = presented;
    const setting = argument !== undefined;
    if (setting && set !== undefined) this.#values.set(name, set(argument));
    if (setting && !confirms) return this.#emulate(undefined, true);
    const value = this.#values.get(name) ?? presented.value;
    return value === undefined ? undefined : this.#emulate({ [column]: value }, setting);
  }

  #emulate(row: EmulatedRow | undefined, confirms: boolean): PragmaResult {
    this.lastResult = { row, confirms };
    if (row === undefined) return { code: resultCode.ok };
    return { code: resultCode.ok, text: Object.values(row).join('|') };
  }

  /**
   * Marks the transaction so that committing it deletes the database. As in C dqlite, the mark is
   * ignored if the transaction writes anything afterwards.
   */
  #deleteDatabase(file: MainFile): PragmaResult {
    const { transaction } = file;
    if (transaction === undefined) {
      return refusal(
        'PRAGMA delete_database must be run in a write transaction. Use BEGIN IMMEDIATE to start one.',
      );
    }
    if (transaction.changedPages > 0) {
      return refusal('PRAGMA delete_database must be the only statement run in the transaction.');
    }
    transaction.deletion = true;
    return this.#emulate(undefined, true);
  }
}

function integer(argument: string): number {
  return Number.parseInt(argument, 10) | 0;
}

/**
 * Converts an argument of `PRAGMA synchronous` to its numeric level. As in SQLite, an unknown name
 * means NORMAL.
 */
function safetyLevel(argument: string): number {
  const names: Readonly<Record<string, number>> = { off: 0, no: 0, false: 0, full: 2, extra: 3 };
  if (!/^\d/.test(argument)) return names[argument.toLowerCase()] ?? 1;
  const level = integer(argument) & 7;
  return level === 7 ? 0 : level;
}

function temporaryStore(argument: string): number {
  const names: Readonly<Record<string, number>> = { default: 0, file: 1, memory: 2 };
  return names[argument.toLowerCase()] ?? integer(argument);
}

function refusal(text: string): PragmaResult {
  return { code: resultCode.error, text };
}
