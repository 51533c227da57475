import { encodeFrames } from '../protocol/commands.ts';
import {
  type DatabaseSettingName,
  type DatabaseSettingValues,
  databaseSettingTable,
  isSettingsFile,
  settingsDatabase,
  withDefaults,
} from '../protocol/database-settings.ts';
import type { SpeculativeTransaction } from '../vfs/files/paged-database.ts';
import { claimedPageCount } from '../vfs/page-one.ts';
import type { Version } from '../vfs/versions/version.ts';
import type { Replica } from './replica.ts';
import { pagesOfSettings, readSettings, type StoredSettings } from './settings-file.ts';

/** The settings of one database. */
export interface SettingsOfDatabase {
  readonly transactions: 'locking' | 'concurrent';
  readonly changes: boolean;
}

/** The dependencies of `DatabaseSettings`. */
export interface DatabaseSettingsDependencies {
  readonly replicas: ReadonlyMap<string, Replica>;
  open(name: string): Replica;
  close(replica: Replica): void;
  submit(transaction: SpeculativeTransaction, by?: string, encoded?: Uint8Array): void;
}

const noValues: ReadonlyMap<string, string> = new Map();
const noRows: StoredSettings = new Map();
const defaults = settingsOf(noValues);

/**
 * The settings of all databases. They are rows of `settingsDatabase`, so the log, snapshots, the archive and C servers carry them like other data.
 *
 * A drop and the removal of its rows are two entries of the log, and a leader may die between them. So rows count only while their database exists,
 * and a leader also removes them before it creates a database.
 */
export class DatabaseSettings {
  readonly #deps: DatabaseSettingsDependencies;
  readonly #rows = new WeakMap<Version, StoredSettings>();
  readonly #settings = new WeakMap<ReadonlyMap<string, string>, SettingsOfDatabase>();

  constructor(deps: DatabaseSettingsDependencies) {
    this.#deps = deps;
  }

  /** The settings of a database after the last applied entry. Reads pages only when an entry has changed settings. */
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

  /** The same, as an operator writes them. */
  valuesOf(name: string): DatabaseSettingValues {
    return withDefaults(this.#committedValues(name) ?? noValues);
  }

  /** Whether clients must not see a database with this name. */
  isReserved(name: string): boolean {
    return isReserved(name, this.#deps.replicas.get(name));
  }

  /** The database exists, and no speculative transaction drops it. */
  mayHaveSettings(name: string): boolean {
    const replica = this.#deps.replicas.get(name);
    return !isReserved(name, replica) && replica?.replicated === true && !isDropping(replica);
  }

  /** Proposes a change, on a leader that takes writes. The change holds when the head of `settingsDatabase` is committed. */
  set(database: string, name: DatabaseSettingName, value: string): void {
    const rows = this.#rowsAt('head');
    const values = new Map(rows.get(database));
    const [fallback] = databaseSettingTable[name].values;
    if (value === (values.get(name) ?? fallback)) return;
    if (value === fallback) values.delete(name);
    else values.set(name, value);
    this.#write(new Map(rows).set(database, values));
  }

  /** Call this before the leader proposes a transaction: a new database must not inherit the rows of an earlier one with its name. */
  beforeProposal({ database: { name } }: SpeculativeTransaction): void {
    if (this.#deps.replicas.get(name)?.replicated === false) this.#remove(name);
  }

  /** Call this after the leader has proposed a transaction. */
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
    const replica = this.#deps.open(settingsDatabase);
    const { database } = replica;
    const { memory } = database.store;
    const pages = pagesOfSettings(rows);
    const changed = pages
      .map((content, at) => ({ number: at + 1, content }))
      .filter(({ content, number }) => {
        const before = database.page(number, database.head);
        return before === undefined || !content.equals(before);
      });
    const slots = new Map<number, number>();
    for (const { content, number } of changed) {
      const slot = memory.take();
      memory.page(slot).set(content);
      slots.set(number, slot);
    }
    // An encoded transaction never goes in parts, so no transaction that is proposed later overtakes it.
    const command = encodeFrames(settingsDatabase, changed);
    this.#deps.submit(database.publish(slots, pages.length), 'settings', command);
    this.#deps.close(replica);
  }
}

/** A user's database that an older release has stored under the name of the settings stays the user's, until it is dropped. */
export function isReserved(name: string, replica: Replica | undefined): boolean {
  if (name !== settingsDatabase) return false;
  if (replica?.replicated !== true || isDropping(replica)) return true;
  const pageOne = replica.database.page(1, replica.database.head);
  return pageOne === undefined || isSettingsFile(pageOne);
}

function settingsOf(values: ReadonlyMap<string, string>): SettingsOfDatabase {
  const { changes, transactions } = withDefaults(values);
  return { transactions, changes: changes === 'on' };
}

function isDropping({ database }: Replica): boolean {
  const pageOne = database.page(1, database.head);
  return pageOne !== undefined && claimedPageCount(pageOne) === 0;
}
