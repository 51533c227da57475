import type { MainFile } from '../vfs/files/main-file.ts';
import { resultCode } from '../vfs/files/sqlite-codes.ts';
import type { PragmaAnswer } from '../vfs/files/vfs.ts';

type Value = number | string;

/** How this server answers a pragma instead of SQLite. */
interface Presented {
  /** The value on a new connection. Undefined: SQLite answers `PRAGMA name`, and this server only `PRAGMA name = x`. */
  readonly value?: Value;
  /** Converts an argument to the value that SQLite would have then. Undefined: the value never changes. */
  readonly set?: (argument: string) => Value;
  /** `PRAGMA name = argument` has a row with the new value, too. */
  readonly confirms?: boolean;
  /** The name of the column. Default: the name of the pragma. */
  readonly column?: string;
}

/**
 * Pragmas that this server answers instead of SQLite.
 *
 * SQLite runs with unusual settings here: a rollback journal in memory, a small page cache (all pages are in memory anyway),
 * and limited space for temporary files. Clients see the settings of a usual connection in WAL mode instead. Many programs set
 * some of them when they connect: the new value is remembered and has no other effect, because this server is responsible for
 * durability and locking.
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
  // SQLite does not know this pragma when it is built without UTF-16.
  encoding: { value: 'UTF-8' },
};

/** The answer to `PRAGMA wal_checkpoint`: success, with an empty write-ahead log. */
const checkpointed: PresentedRow = { busy: 0, log: 0, checkpointed: 0 };

/** One row: values by the names of their columns. */
export type PresentedRow = Readonly<Record<string, Value>>;

/** The result of a pragma that this server answers. */
export interface PresentedAnswer {
  /** Undefined: the result has no row. */
  readonly row: PresentedRow | undefined;
  /** See `Statement.confirms`. */
  readonly confirms: boolean;
}

/** Answers pragmas of one SQL connection, and remembers the values that its client has set. */
export class PresentedPragmas {
  readonly #values = new Map<string, Value>();
  /** The answer to the last pragma. Undefined: SQLite answers it. */
  answered: PresentedAnswer | undefined;

  /** SQLite calls this while it compiles `PRAGMA name` or `PRAGMA name = argument`. Undefined: SQLite handles the pragma. */
  answer(file: MainFile, name: string, argument: string | undefined): PragmaAnswer | undefined {
    this.answered = undefined;
    if (name === 'delete_database') return this.#deleteDatabase(file);
    if (name === 'wal_checkpoint') return this.#answerWith(checkpointed, true);
    const presented = Object.hasOwn(presentedPragmas, name) ? presentedPragmas[name] : undefined;
    if (presented === undefined) return undefined;
    const { set, confirms = false, column = name } = presented;
    const setting = argument !== undefined;
    if (setting && set !== undefined) this.#values.set(name, set(argument));
    if (setting && !confirms) return this.#answerWith(undefined, true);
    const value = this.#values.get(name) ?? presented.value;
    return value === undefined ? undefined : this.#answerWith({ [column]: value }, setting);
  }

  #answerWith(row: PresentedRow | undefined, confirms: boolean): PragmaAnswer {
    this.answered = { row, confirms };
    if (row === undefined) return { code: resultCode.ok };
    return { code: resultCode.ok, text: Object.values(row).join('|') };
  }

  /**
   * Marks the transaction: its commit deletes the database. If the transaction writes something afterwards, the mark has no
   * effect. C dqlite does the same.
   */
  #deleteDatabase(file: MainFile): PragmaAnswer {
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
    return this.#answerWith(undefined, true);
  }
}

function integer(argument: string): number {
  return Number.parseInt(argument, 10) | 0;
}

/** The number of a level of `PRAGMA synchronous`. An unknown name means NORMAL, as in SQLite. */
function safetyLevel(argument: string): number {
  const names: Readonly<Record<string, number>> = { off: 0, no: 0, false: 0, full: 2, extra: 3 };
  if (!/^\d/.test(argument)) return names[argument.toLowerCase()] ?? 1;
  const level = integer(argument) & 7;
  return level === 7 ? 0 : level;
}

function isOn(argument: string): boolean {
  return /^(on|yes|true)$/i.test(argument) || integer(argument) !== 0;
}

function temporaryStore(argument: string): number {
  const names: Readonly<Record<string, number>> = { default: 0, file: 1, memory: 2 };
  return names[argument.toLowerCase()] ?? integer(argument);
}

function refusal(text: string): PragmaAnswer {
  return { code: resultCode.error, text };
}
