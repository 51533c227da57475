import { parseCount, parseSize, parseTime } from '../base/quantities.ts';
import {
  type DatabaseSettingName,
  type DatabaseSettingValues,
  defaultsOwner,
  inheritedValue,
  isLimit,
  limitNames,
  settingsDatabase,
  withDefaults,
} from '../protocol/database-settings.ts';
import { importTargetOf, isInternalName } from '../protocol/internal-files.ts';
import type { SpeculativeTransaction } from '../vfs/files/paged-database.ts';
import { isDropping, isReserved } from './internal-databases.ts';
import type { KeyedFile } from './keyed-file.ts';
import { type KeyedStore, KeyedTable } from './keyed-table.ts';
import {
  isRevocationOwner,
  type RevocationScope,
  revocationOwners,
  settingsFormat,
  stringsExamined,
} from './settings-file.ts';
import type { TextRow } from './text-table.ts';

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
  readonly #deps: KeyedStore;
  readonly #table: KeyedTable;
  /** The settings that have been looked up in the committed state. */
  #cached:
    | { readonly file: KeyedFile; readonly byName: Map<string, SettingsOfDatabase> }
    | undefined;
  /** The values that `inherit` has chosen for the database that a transaction creates. */
  readonly #inherited = new WeakMap<SpeculativeTransaction, ReadonlyMap<string, string>>();

  constructor(deps: KeyedStore) {
    this.#deps = deps;
    this.#table = new KeyedTable(deps, settingsFormat);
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

  /** Like `of(name).foreignKeys`, but includes a creation that writers see before it is committed. */
  foreignKeysOf(name: string): SettingsOfDatabase['foreignKeys'] {
    const replica = this.#deps.replicas.get(name);
    const isArriving = replica?.written === true && !replica.replicated;
    const own = isArriving ? valuesIn(this.#table.at('head'), name) : noValues;
    return (own.has('foreign-keys') ? settingsOf(own) : this.of(name)).foreignKeys;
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
    return valuesIn(this.#table.at('committed'), name);
  }

  /** Like `of(name).access`, but may be called at any time. */
  accessOf(name: string): SettingsOfDatabase['access'] {
    return (this.#deps.restoring ? this.#settingsOf(name) : this.of(name)).access;
  }

  /** Returns the databases for which this setting may differ from its built-in default. */
  databasesWith(name: DatabaseSettingName): Iterable<string> {
    return this.#databasesOf(name, this.#table.at('committed').rows([name]));
  }

  /**
   * Returns the databases for which the last commit may have changed this setting. A caller must ask
   * after each commit of `settingsDatabase`.
   */
  databasesWithChanged(name: DatabaseSettingName): Iterable<string> {
    return this.#databasesOf(name, this.#table.lastChangedRows(name));
  }

  /** Call this once a snapshot has replaced the databases. */
  restored(): void {
    this.#table.restored();
  }

  /**
   * An object that is replaced whenever `validFrom` may have changed. A leader counts a revocation
   * as soon as it has proposed it, so that no token outlives its database by even one transaction.
   */
  get revocations(): object {
    return this.#table.at('head');
  }

  /** Returns the first `iat` that is valid for a database or a holder, if it has been revoked. */
  validFrom(scope: RevocationScope, name: string): number | undefined {
    const key = settingsFormat.keyOf([revocationOwners[scope], name]);
    const second = this.#table.at('head').get(key)[0]?.[2];
    return second === undefined ? undefined : Number(second);
  }

  /**
   * Proposes to revoke the tokens that were issued before `second`. The conditions of `set` apply.
   * @param cause a drop does not count for `hasLimits`, because it must work among older members
   */
  revoke(scope: RevocationScope, name: string, second: number, cause: 'request' | 'drop'): void {
    if (cause === 'request') this.set(defaultsOwner, hasRevoked, '1');
    // A later revocation is kept, whatever a clock says.
    if (second <= (this.validFrom(scope, name) ?? 0)) return;
    const row = [revocationOwners[scope], name, String(second)];
    this.#table.write(new Map([[settingsFormat.keyOf(row), [row]]]));
  }

  /** True if an older leader would lift a limit or a revocation that someone has asked for. */
  get hasLimits(): boolean {
    const file = this.#table.at('head');
    if (valuesIn(file, defaultsOwner).has(hasRevoked)) return true;
    for (const [owner = '', name = '', value = ''] of file.rows(limitNames))
      if (!isRevocationOwner(owner) && isLimit(name, value)) return true;
    return false;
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
    const values = valuesIn(this.#table.at('head'), database);
    if (value === inheritedValue) values.delete(name);
    else values.set(name, value);
    this.#write(database, values);
  }

  /**
   * Proposes a transaction that changes no setting, which gives the log an entry without any user's
   * data. This server must be a leader that accepts writes.
   */
  rewrite(): void {
    if (this.isReserved(settingsDatabase)) this.#table.touch();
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
    if (this.isReserved(settingsDatabase)) this.#write(database, values);
  }

  #write(database: string, values: ReadonlyMap<string, string>): void {
    const rows = Array.from(values, ([name, value]) => [database, name, value]);
    this.#table.write(new Map([[database, rows]]));
  }

  #settingsOf(name: string): SettingsOfDatabase {
    const file = this.#table.at('committed');
    if (this.#cached?.file !== file) this.#cached = { file, byName: new Map() };
    const { byName } = this.#cached;
    let settings = byName.get(name);
    if (settings === undefined) {
      const own = valuesIn(file, name);
      settings =
        own.size === 0 && name !== defaultsOwner
          ? this.defaults
          : settingsOf(new Map([...valuesIn(file, defaultsOwner), ...own]));
      byName.set(name, settings);
    }
    return settings;
  }

  /** Returns the databases to which those of `rows` apply that give this setting a value. */
  #databasesOf(setting: DatabaseSettingName, rows: Iterable<TextRow>): Iterable<string> {
    const { replicas } = this.#deps;
    const owners = new Set<string>();
    for (const [owner = '', name] of rows) if (name === setting) owners.add(owner);
    if (owners.has(defaultsOwner)) return replicas.keys();
    return [...owners].filter((owner) => replicas.has(owner));
  }
}

function valuesIn(file: KeyedFile, owner: string): Map<string, string> {
  const values = new Map<string, string>();
  for (const [, name, value] of file.get(owner))
    if (name !== undefined && value !== undefined) values.set(name, value);
  return values;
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
