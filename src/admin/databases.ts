import { errorTable, Failure, isCorruptionCode, UsageError } from '../base/errors.ts';
import {
  DatabaseConnection,
  fetchFinalTotals,
  fetchUsage,
  manage,
  revokeTokens,
} from '../client/internal.ts';
import {
  inheritedValue,
  isLimit,
  problemOfSetting,
  withDefaults,
} from '../protocol/database-settings.ts';
import type { UsagePage, UsageQuery, UsageTotals } from '../protocol/database-usage.ts';
import { nameOfText } from '../protocol/kinds.ts';
import { type Managed, manageFormats } from '../protocol/manage-formats.ts';
import { resultCode } from '../vfs/files/sqlite-codes.ts';
import { ClientError, isServerError } from '../wire/client-error.ts';
import type { Connection } from '../wire/connection.ts';
import type { ListedDatabase } from './database-list.ts';
import { askForSettings, type Settings, SettingsUnknown } from './database-settings.ts';
import { asStandaloneFile } from './dump.ts';
import { isUncertain, type LeaderAccess } from './leader-access.ts';
import { type LoadedFile, loadFile, type Replaces } from './load.ts';
import { contentOf, integerOf, LockedDatabase } from './locked-database.ts';
import { askForSqlFeatures, type SqlFeatures } from './sql-features.ts';

const unknownFormatCodes: readonly (number | undefined)[] = [
  errorTable.badFormatVersion.wire,
  errorTable.unrecognizedSchema.wire,
];

const hasContent = `SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name NOT GLOB 'sqlite_*')
  OR user_version OR application_id FROM pragma_user_version, pragma_application_id`;

/** Thrown if a command names a database that does not exist. */
export class NoSuchDatabase extends UsageError {}

/** Thrown if the name for a new database is already in use. */
export class DatabaseExists extends UsageError {}

/** Administrative operations on entire databases, such as listing, copying and dropping them. */
export class Databases {
  readonly #leader: LeaderAccess;

  constructor(leader: LeaderAccess) {
    this.#leader = leader;
  }

  /** Lists all databases with their table counts. */
  list(): Promise<readonly ListedDatabase[]> {
    return this.#leader.withRetries(() => this.#leader.listDatabases());
  }

  /** See `askForSqlFeatures`. */
  sqlFeatures(name: string): Promise<SqlFeatures> {
    return askForSqlFeatures(this.#leader, name);
  }

  /** Creates an empty database. */
  async create(name: string): Promise<void> {
    await this.#leader.withRetries(() => this.#manage({ action: 'create', name }), true);
  }

  /** Deletes a database and all of its contents, and returns its final usage totals. */
  async drop(name: string): Promise<UsageTotals | null> {
    const attempt = (): Promise<Managed> => this.#manage({ action: 'drop', name });
    return (await this.#leader.withRetries(attempt, true)).totals;
  }

  /** Has the leader create, copy or drop a database. */
  async #manage(change: Parameters<typeof manage>[1]): Promise<Managed> {
    const { action, name, source = name } = change;
    const { signal } = this.#leader;
    const names = { filename: nameOfText(name), source: nameOfText(source) };
    const request = { kind: 'manage', format: manageFormats.command, action, ...names } as const;
    const send = async (leader: Connection): Promise<Managed> => {
      try {
        return JSON.parse((await leader.ask(request, 'report', signal)).report);
      } catch (error) {
        if (!unknownFormatCodes.includes((error as ClientError).wire)) throw error;
        // A leader of 0.9.0 knows only the client's format.
        await manage(leader, change, signal);
        return { totals: await fetchFinalTotals(leader, signal) };
      }
    };
    return this.#leader.withConnection(send).catch((error: ClientError) => {
      const isMissing = error.wire === errorTable.databaseNotFound.wire;
      throw isMissing ? doesNotExist(source) : translateExistsError(name, error);
    });
  }

  /** Revokes the tokens that have been issued so far for a database, or to a holder. */
  revoke(scope: 'database' | 'holder', name: string): Promise<void> {
    return this.#ask((leader) => revokeTokens(leader, scope, name, this.#leader.signal));
  }

  /** Fetches a page of the databases that the client may see, with their usage. */
  usage(query: UsageQuery): Promise<UsagePage> {
    return this.#ask((leader) => fetchUsage(leader, query, this.#leader.signal));
  }

  /** Sends an idempotent request to the leader. */
  #ask<T>(send: (leader: Connection) => Promise<T>): Promise<T> {
    return this.#leader.withRetries(() => this.#leader.withConnection(send));
  }

  /** Fetches a database's settings. */
  async settings(name: string): Promise<Settings> {
    const settings = await askForSettings(this.#leader, name);
    if (settings === undefined) throw doesNotExist(name);
    return settings;
  }

  /** Changes one of a database's settings across the cluster, and returns all of its settings. */
  async set(database: string, name: string, value: string): Promise<Settings> {
    const problem = problemOfSetting(name, value);
    if (problem !== undefined) throw new UsageError(problem);
    const settings = await askForSettings(this.#leader, database, { name, value });
    if (settings === undefined) throw doesNotExist(database);
    return settings;
  }

  /** Returns a warning if a running member would ignore this value of a setting. */
  async warningAbout(name: string, value: string): Promise<string | undefined> {
    const builtIn: Settings = withDefaults(new Map());
    // A limit is refused instead.
    if (value === inheritedValue || value === builtIn[name] || isLimit(name, value))
      return undefined;
    // The setting has been changed by now, so a leader that cannot tell must not fail the command.
    const older = await askForSettings(this.#leader, '', { name, value }, 'ignoredBy').catch(
      () => undefined,
    );
    const members = Object.keys(older ?? {}).join(', ');
    if (members === '') return undefined;
    return `a C dqlite member ignores ${name} while it is the leader: upgrade ${members}`;
  }

  /**
   * Fetches the settings of the databases that have none of their own, after applying `change` if it
   * is given.
   */
  async defaults(change?: { readonly name: string; readonly value: string }): Promise<Settings> {
    const problem = change && problemOfSetting(change.name, change.value);
    if (problem !== undefined) throw new UsageError(problem);
    return (await askForSettings(this.#leader, '', change, 'defaults')) ?? {};
  }

  /**
   * Streams a database as an SQLite file that includes every write acknowledged before the call.
   */
  async *file(name: string): AsyncGenerator<Buffer> {
    await this.#checkExists(name);
    const dumps = await this.#leader.withRetries(() => this.#leader.openDumps());
    try {
      yield* asStandaloneFile(await dumps.image(nameOfText(name)));
    } finally {
      dumps.close();
    }
  }

  /**
   * Replaces a database's contents with a file.
   * @throws DatabaseExists if `replaces` does not allow that
   */
  async load(name: string, file: LoadedFile, replaces: Replaces): Promise<void> {
    const target = { leader: this.#leader, database: name, replaces, onProgress: () => {} };
    try {
      await this.#leader.withRetries(() => loadFile(file, target));
    } catch (error) {
      throw translateExistsError(name, error);
    }
  }

  /**
   * Copies a database under a new name, with its settings except `access`. The copy includes every
   * write acknowledged before the call.
   */
  async copy(from: string, to: string): Promise<void> {
    await this.#checkNames(from, to);
    await this.#copy(from, to);
  }

  /**
   * Renames a database by copying it with its settings and then deleting the original, all under
   * the original's write lock. If the lock is lost between the two steps, the copy is deleted
   * instead. If this process exits between them, both databases remain.
   * @returns the final usage totals of the original. Those of the copy start at zero
   */
  async rename(from: string, to: string): Promise<UsageTotals | null> {
    let totals: UsageTotals | null = null;
    await this.#leader.withRetries(async () => {
      await this.#checkNames(from, to);
      // Without a commit, this only finds out whether the client may drop the original.
      await LockedDatabase.with(this.#leader, from, (locked) => locked.markDeleted());
      let content: bigint | undefined;
      let isCommitting = false;
      try {
        await LockedDatabase.with(this.#leader, from, async (locked) => {
          await this.#checkExists(from);
          content = (await this.#copy(from, to)) ?? (await contentOf(this.#leader, to));
          await this.#copySettings(from, to);
          await locked.markDeleted();
          isCommitting = true;
          await locked.commit();
          totals = await locked.finalTotals();
        });
      } catch (error) {
        if (content === undefined) throw error;
        // If the deletion of the original may have been committed, keep the copy, which may now be
        // the only database with the data. Finding a database under the old name does not prove
        // that the deletion failed, because a client may have created a new one since.
        const mayBeDeleted = isCommitting && isUncertain(error);
        const isGone = await this.#dropUnchanged(mayBeDeleted ? from : to, content);
        if (!isGone) throw bothExist(from, to, error as Error);
        if (!mayBeDeleted) throw error;
      }
    });
    return totals;
  }

  /** Reclaims the space of deleted data, and returns the database's size before and after. */
  async vacuum(name: string): Promise<{ before: number; after: number }> {
    const { signal } = this.#leader;
    const before = await this.#find(name);
    if (before === undefined) throw doesNotExist(name);
    await this.#leader.withConnection(async (connection) => {
      const database = await DatabaseConnection.open(connection, name, signal);
      await database.exec('VACUUM', [], signal);
    });
    const after = await this.#find(name);
    return { before: before.sizeBytes, after: after?.sizeBytes ?? 0 };
  }

  async #find(name: string): Promise<ListedDatabase | undefined> {
    return (await this.list()).find((database) => database.name === name);
  }

  /**
   * Reports whether a database exists. Asks for its settings instead of listing all databases, so
   * that the cost does not depend on how many there are.
   */
  async exists(name: string): Promise<boolean> {
    try {
      return (await askForSettings(this.#leader, name)) !== undefined;
    } catch (error) {
      // C dqlite does not support the settings request, so search its list of all databases.
      if (error instanceof SettingsUnknown) return (await this.#find(name)) !== undefined;
      throw error;
    }
  }

  /** Reports whether a database is not empty (see `Replaces`), or is too damaged to tell. */
  async hasContent(name: string): Promise<boolean> {
    const leader = this.#leader;
    const ask = () => leader.withDatabase(name, (one) => integerOf(one, hasContent, leader.signal));
    try {
      return (await leader.withRetries(ask)) !== 0n;
    } catch (error) {
      if (isUnreadable(error)) return true;
      throw error;
    }
  }

  async #checkExists(name: string): Promise<void> {
    if (!(await this.exists(name))) throw doesNotExist(name);
  }

  async #checkNames(from: string, to: string): Promise<void> {
    await this.#checkExists(from);
    if (await this.exists(to)) throw existsAlready(to);
  }

  /**
   * Copies a database to a name that was free, and returns the `PagesDigest.content` of both if the
   * leader reports it.
   */
  #copy(source: string, name: string): Promise<bigint | undefined> {
    const leader = this.#leader;
    let loss: Error | undefined;
    return leader.withRetries(async () => {
      try {
        const { content } = await this.#manage({ action: 'copy', name, source });
        return content === undefined ? undefined : BigInt(content);
      } catch (error) {
        if (!(error instanceof DatabaseExists) || loss === undefined) {
          if (isUncertain(error)) loss = error as Error;
          throw error;
        }
        // The attempt that got no response may have made the copy, or another client has the name.
        const content = await LockedDatabase.with(leader, name, (copy) => copy.content());
        if (content === (await contentOf(leader, source))) return content;
        throw new Failure(
          `the copy got no response (${loss.message}), and ${name} differs from ${source} now: check whether it is the copy`,
        );
      }
    });
  }

  async #copySettings(from: string, to: string): Promise<void> {
    const own = await askForSettings(this.#leader, from, undefined, 'own');
    for (const [name, value] of Object.entries(own ?? {})) {
      await askForSettings(this.#leader, to, { name, value });
    }
  }

  /**
   * Deletes a database if its digest still equals `content`. Returns false if the digest differs or
   * the cluster does not respond.
   */
  #dropUnchanged(name: string, content: bigint): Promise<boolean> {
    const attempt = async (locked: LockedDatabase): Promise<boolean> => {
      if (!(await this.exists(name))) return true;
      if ((await locked.content()) !== content) return false;
      await locked.markDeleted();
      await locked.commit();
      return true;
    };
    return this.#leader
      .withRetries(() => LockedDatabase.with(this.#leader, name, attempt))
      .catch(() => false);
  }
}

function doesNotExist(name: string): UsageError {
  return new NoSuchDatabase(`there is no database "${name}"`);
}

function existsAlready(name: string): UsageError {
  return new DatabaseExists(`the database "${name}" already exists: choose another name`);
}

function bothExist(from: string, to: string, cause: Error): Failure {
  return new Failure(
    `the rename was interrupted (${cause.message}), but no write was lost: ${to} has a complete copy, and ${from} may exist too, with later writes; compare them, and drop one`,
  );
}

function translateExistsError(name: string, error: unknown): unknown {
  return isExistsError(error) ? existsAlready(name) : error;
}

/** Returns whether the server refused a load because of what it would have replaced. */
export function isExistsError(error: unknown): boolean {
  return isServerError(error, 'databaseExists');
}

function isUnreadable(error: unknown): boolean {
  const code = error instanceof ClientError ? (error.wire ?? 0) : 0;
  return isCorruptionCode(code) || code === resultCode.ioErrorRead;
}
