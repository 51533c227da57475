import {
  type DatabaseSettingName,
  type DatabaseSettingValues,
  databaseSettingTable,
  settingsDatabase,
  withDefaults,
} from '../protocol/database-settings.ts';
import type { SpeculativeTransaction } from '../vfs/files/paged-database.ts';
import type { Version } from '../vfs/versions/version.ts';
import { type InternalStore, isDropping, isReserved, writeInternal } from './internal-databases.ts';
import { pagesOfSettings, readSettings, type StoredSettings } from './settings-file.ts';

/** The settings of one database. */
export interface SettingsOfDatabase {
  readonly transactions: 'locking' | 'concurrent';
  readonly changes: boolean;
  readonly ids: 'ordered' | 'reserved';
  readonly foreignKeys: DatabaseSettingValues['foreign-keys'];
}

const noValues: ReadonlyMap<string, string> = new Map();
const noRows: StoredSettings = new Map();
const defaults = settingsOf(noValues);

/**
 * Manages the per-database settings. They are stored as rows in an internal database
 * (`settingsDatabase`), so the log, snapshots, backups and C dqlite servers all carry them like any
 * other data.
 *
 * Dropping a database and deleting its settings are separate log entries, and a leader may crash
 * between the two. Settings therefore apply only while their database exists, and a leader deletes
 * any leftover rows before it creates a database.
 */
export class DatabaseSettings {
  readonly #deps: InternalStore;
  readonly #rows = new WeakMap<Version, StoredSettings>();
  readonly #settings = new WeakMap<ReadonlyMap<string, string>, SettingsOfDatabase>();

  constructor(deps: InternalStore) {
    this.#deps = deps;
  }

  /**
   * Returns a database's settings as of the last applied entry. The result is cached until an entry
   * changes the settings.
   */
  of(name: string): SettingsOfDatabase {
    const values = this.#committedValues(name);
    if (values === undefined) return defaults;
    let settings = this.#settings.get(values);
    if (settings === undefined) {
      settings = settingsOf(values);
      this.#settings.set(values, settings);
    }
    return settings;
  }

  /** Like `of`, but returns the values in the textual form that operators use. */
  valuesOf(name: string): DatabaseSettingValues {
    return withDefaults(this.#committedValues(name) ?? noValues);
  }

  /** Returns true if a database with this name must be hidden from clients. */
  isReserved(name: string): boolean {
    return isReserved(name, this.#deps.replicas.get(name));
  }

  /** Returns true if the database exists and no uncommitted transaction is dropping it. */
  mayHaveSettings(name: string): boolean {
    const replica = this.#deps.replicas.get(name);
    return !isReserved(name, replica) && replica?.replicated === true && !isDropping(replica);
  }

  /**
   * Proposes a change to a setting. This server must be a leader that accepts writes. The change
   * takes effect when the newest version of `settingsDatabase` is committed.
   */
  set(database: string, name: DatabaseSettingName, value: string): void {
    const rows = this.#rowsAt('head');
    const values = new Map(rows.get(database));
    const [fallback] = databaseSettingTable[name].values;
    if (value === (values.get(name) ?? fallback)) return;
    if (value === fallback) values.delete(name);
    else values.set(name, value);
    this.#write(new Map(rows).set(database, values));
  }

  /**
   * Call this before the leader proposes a transaction. If the transaction creates a database, this
   * deletes any settings left over from a dropped database of the same name, so that the new one
   * does not inherit them.
   */
  beforeProposal({ database: { name } }: SpeculativeTransaction): void {
    if (this.#deps.replicas.get(name)?.replicated === false) this.#remove(name);
  }

  /**
   * Call this after the leader has proposed a transaction. If the transaction drops a database,
   * this deletes that database's settings.
   */
  afterProposal(transaction: SpeculativeTransaction): void {
    if (transaction.deletes) this.#remove(transaction.database.name);
  }

  #remove(database: string): void {
    if (database === settingsDatabase) return;
    const rows = this.#rowsAt('head');
    if (rows.has(database)) this.#write(new Map([...rows].filter(([name]) => name !== database)));
  }

  #committedValues(name: string): ReadonlyMap<string, string> | undefined {
    const values = this.#rowsAt('committed').get(name);
    return values && this.#deps.replicas.get(name)?.replicated ? values : undefined;
  }

  #rowsAt(which: 'committed' | 'head'): StoredSettings {
    const database = this.#deps.replicas.get(settingsDatabase)?.database;
    if (database === undefined) return noRows;
    const version = database[which];
    let rows = this.#rows.get(version);
    if (rows === undefined) {
      rows = readSettings((page) => database.page(page, version));
      this.#rows.set(version, rows);
    }
    return rows;
  }

  #write(rows: StoredSettings): void {
    const pages = pagesOfSettings(rows).map((content, at) => ({ number: at + 1, content }));
    writeInternal(this.#deps, settingsDatabase, pages, pages.length);
  }
}

function settingsOf(values: ReadonlyMap<string, string>): SettingsOfDatabase {
  const { changes, 'foreign-keys': foreignKeys, ids, transactions } = withDefaults(values);
  return { transactions, changes: changes === 'on', ids, foreignKeys };
}
