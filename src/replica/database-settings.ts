import { parseCount, parseSize, parseTime } from '../base/quantities.ts';
import {
  type DatabaseSettingName,
  type DatabaseSettingValues,
  defaultsOwner,
  inheritedValue,
  isLimit,
  settingsDatabase,
  withDefaults,
} from '../protocol/database-settings.ts';
import { importTargetOf, isInternalName } from '../protocol/internal-files.ts';
import type { SpeculativeTransaction } from '../vfs/files/paged-database.ts';
import type { Version } from '../vfs/versions/version.ts';
import { type InternalStore, isDropping, isReserved, writeInternal } from './internal-databases.ts';
import {
  pagesOfSettings,
  type RevocationScope,
  readSettings,
  revocationOwners,
  type StoredSettings,
  stringsExamined,
  withRevocation,
} from './settings-file.ts';

/** The settings of one database. */
export interface SettingsOfDatabase {
  readonly transactions: 'locking' | 'concurrent';
  readonly changes: boolean;
  readonly ids: 'ordered' | 'reserved';
  readonly foreignKeys: DatabaseSettingValues['foreign-keys'];
  readonly quotedStrings: DatabaseSettingValues['double-quoted-strings'];
  readonly maxBytes: number | undefined;
  /** Applies on each server, and only where it is below the server's own limit. */
  readonly maxConnections: number | undefined;
  /** Applies only where the server's own timeout is longer or disabled. */
  readonly statementTimeoutMs: number | undefined;
  readonly access: DatabaseSettingValues['access'];
}

/** The row of the cluster's defaults that records that someone has asked for a revocation. */
const hasRevoked = 'has-revoked';

const noValues: ReadonlyMap<string, string> = new Map();
const noRows: StoredSettings = new Map();
const builtIn = settingsOf(noValues);

/**
 * Manages the per-database settings and the revocations of tokens. They are stored as rows in an internal database
 * (`settingsDatabase`), so the log, snapshots, backups and C dqlite servers all carry them like any
 * other data.
 *
 * Dropping a database and deleting its settings are separate log entries, and a leader may crash
 * between the two. Settings therefore apply only while their database exists, and a leader deletes
 * any leftover rows before it creates a database.
 */
export class DatabaseSettings {
  readonly #deps: InternalStore & { readonly restoring: boolean };
  readonly #rows = new WeakMap<Version, StoredSettings>();
  readonly #settings = new WeakMap<ReadonlyMap<string, string>, SettingsOfDatabase>();
  /** The values that `inherit` has chosen for the database that a transaction creates. */
  readonly #inherited = new WeakMap<SpeculativeTransaction, ReadonlyMap<string, string>>();
  /** The rows that were read last. They stand in while a snapshot overwrites the pages. */
  #latest = noRows;

  constructor(deps: InternalStore & { readonly restoring: boolean }) {
    this.#deps = deps;
  }

  /**
   * Returns a database's settings as of the last applied entry. The result is cached until an entry
   * changes the settings.
   */
  of(name: string): SettingsOfDatabase {
    if (isInternalName(name) && this.isReserved(name)) return builtIn;
    const target = importTargetOf(name);
    // The scratch database of an import must be no way around the limits of its target.
    if (target !== undefined) return { ...this.of(target), changes: false };
    const exists = this.#deps.replicas.get(name)?.replicated === true;
    const settings = this.#settingsOf(exists ? name : defaultsOwner);
    // The defaults apply even to the transaction that creates a database, but a feed has to wait.
    return exists || !settings.changes ? settings : { ...settings, changes: false };
  }

  /** The settings of a database that has no values of its own. */
  get defaults(): SettingsOfDatabase {
    return this.#settingsOf(defaultsOwner);
  }

  /**
   * Like `of`, but returns the values in the textual form that operators use.
   * @param name an existing database, or `defaultsOwner`
   */
  valuesOf(name: string): DatabaseSettingValues {
    return withDefaults(new Map([...this.ownValuesOf(defaultsOwner), ...this.ownValuesOf(name)]));
  }

  /** Like `valuesOf`, but returns only the values that have been set under this name. */
  ownValuesOf(name: string): ReadonlyMap<string, string> {
    return this.#rowsAt('committed').get(name) ?? noValues;
  }

  /** Like `of(name).access`, but may be called at any time. */
  accessOf(name: string): SettingsOfDatabase['access'] {
    if (!this.#deps.restoring) return this.of(name).access;
    const rows = this.#latest;
    return settingsOf(new Map([...(rows.get(defaultsOwner) ?? []), ...(rows.get(name) ?? [])]))
      .access;
  }

  /**
   * An object that is replaced whenever `validFrom` may have changed. A leader counts a revocation
   * as soon as it has proposed it, so that no token outlives its database by even one transaction.
   */
  get revocations(): StoredSettings {
    return this.#deps.restoring ? this.#latest : this.#rowsAt('head');
  }

  /** Returns the first `iat` that is valid for a database or a holder, if it has been revoked. */
  validFrom(scope: RevocationScope, name: string): number | undefined {
    const second = this.revocations.get(revocationOwners[scope])?.get(name);
    return second === undefined ? undefined : Number(second);
  }

  /**
   * Proposes to revoke the tokens that were issued before `second`. The conditions of `set` apply.
   * @param cause a drop does not count for `hasLimits`, because it must work among older members
   */
  revoke(scope: RevocationScope, name: string, second: number, cause: 'request' | 'drop'): void {
    if (cause === 'request') this.set(defaultsOwner, hasRevoked, '1');
    const rows = this.#rowsAt('head');
    const after = withRevocation(rows, scope, name, second);
    if (after !== rows) this.#write(after);
  }

  /** True if an older leader would lift a limit or a revocation that someone has asked for. */
  get hasLimits(): boolean {
    const rows = this.#deps.restoring ? this.#latest : this.#rowsAt('head');
    if (rows.get(defaultsOwner)?.has(hasRevoked) === true) return true;
    return [...rows].some(
      ([owner, values]) => !owner.startsWith('\0') && [...values].some((row) => isLimit(...row)),
    );
  }

  /** Gives a database these values if `transaction`, which is not proposed yet, creates it. */
  inherit(transaction: SpeculativeTransaction, values: ReadonlyMap<string, string>): void {
    this.#inherited.set(transaction, values);
  }

  /** True once every database that predates `double-quoted-strings` has the value that it needs. */
  get hasExaminedStrings(): boolean {
    return this.ownValuesOf(defaultsOwner).has(stringsExamined);
  }

  /** Proposes the mark that `hasExaminedStrings` reads. The conditions of `set` apply. */
  markStringsExamined(): void {
    this.set(defaultsOwner, stringsExamined, '1');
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
   * @param database an existing database, or `defaultsOwner`
   */
  set(
    database: string,
    name: DatabaseSettingName | typeof stringsExamined | typeof hasRevoked,
    value: string,
  ): void {
    const rows = this.#rowsAt('head');
    const values = new Map(rows.get(database));
    if (value === (values.get(name) ?? inheritedValue)) return;
    if (value === inheritedValue) values.delete(name);
    else values.set(name, value);
    this.#write(new Map(rows).set(database, values));
  }

  /**
   * Proposes the settings as they are, which gives the log a transaction without any user's data.
   * This server must be a leader that accepts writes.
   */
  rewrite(): void {
    if (this.isReserved(settingsDatabase)) this.#write(this.#rowsAt('head'), true);
  }

  /**
   * Call this before the leader proposes a transaction. If the transaction creates a database, this
   * replaces any settings left over from a dropped database of the same name. A copy or a
   * restored database therefore never exists without its settings.
   */
  beforeProposal(transaction: SpeculativeTransaction): void {
    const { before, database } = transaction;
    const isNew = this.#deps.replicas.get(database.name)?.replicated === false;
    if (isNew && before.number === database.committed.number)
      this.#replace(database.name, this.#inherited.get(transaction));
  }

  /**
   * Call this after the leader has proposed a transaction. If the transaction drops a database,
   * this deletes that database's settings.
   */
  afterProposal(transaction: SpeculativeTransaction): void {
    if (transaction.deletes) this.#replace(transaction.database.name);
  }

  #replace(database: string, values = noValues): void {
    if (database === settingsDatabase || database === defaultsOwner) return;
    const rows = this.#rowsAt('head');
    if (values.size > 0) this.#write(new Map(rows).set(database, values));
    else if (rows.has(database))
      this.#write(new Map([...rows].filter(([name]) => name !== database)));
  }

  #settingsOf(name: string): SettingsOfDatabase {
    const rows = this.#rowsAt('committed');
    const values = rows.get(name) ?? rows.get(defaultsOwner);
    if (values === undefined) return builtIn;
    let settings = this.#settings.get(values);
    if (settings === undefined) {
      settings = settingsOf(new Map([...(rows.get(defaultsOwner) ?? []), ...values]));
      this.#settings.set(values, settings);
    }
    return settings;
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
    this.#latest = rows;
    return rows;
  }

  #write(rows: StoredSettings, repeatsAll = false): void {
    const pages = pagesOfSettings(rows).map((content, at) => ({ number: at + 1, content }));
    writeInternal(this.#deps, settingsDatabase, pages, pages.length, repeatsAll);
  }
}

function settingsOf(values: ReadonlyMap<string, string>): SettingsOfDatabase {
  const all = withDefaults(values);
  const timeoutMs = parseTime(all['statement-timeout']);
  return {
    transactions: all.transactions,
    changes: all.changes === 'on',
    ids: all.ids,
    foreignKeys: all['foreign-keys'],
    quotedStrings: all['double-quoted-strings'],
    maxBytes: parseSize(all['max-size']),
    maxConnections: parseCount(all['max-connections']),
    statementTimeoutMs: timeoutMs === undefined ? undefined : Math.round(timeoutMs),
    access: all.access,
  };
}
