import { DatabaseConnection } from '../../packages/client/src/database-connection.ts';
import { ClientError } from '../../packages/client/src/errors.ts';
import { errorTable, Failure, UsageError } from '../base/errors.ts';
import { pageBytes } from '../protocol/commands.ts';
import { problemOfSetting, withDefaults } from '../protocol/database-settings.ts';
import { nameOfText } from '../protocol/kinds.ts';
import { type ListedDatabase, listDatabases } from './database-list.ts';
import { askForSettings, type Settings, SettingsUnknown } from './database-settings.ts';
import { withoutLog } from './dump.ts';
import { isUncertain, type LeaderAccess } from './leader-access.ts';
import { type LoadedFile, loadFile } from './load.ts';
import { integerOf, LockedDatabase } from './locked-database.ts';

/** Gets the bytes that are copied, and those of the whole database. */
export type CopyProgress = (doneBytes: number, totalBytes: number) => void;

/** The size of the parts in which a database is sent. */
const PART_BYTES = 1024 ** 2;

/** A server of an older release is asked for the tables of this many databases at a time. */
const COUNTED_AT_ONCE = 16;

const countTables =
  "SELECT count(*) FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\'";

/** The database that a command names does not exist. */
export class NoSuchDatabase extends UsageError {}

/** The name of a new database is taken. */
export class DatabaseExists extends UsageError {}

/** Lists and changes whole databases of a cluster. */
export class Databases {
  readonly #leader: LeaderAccess;

  constructor(leader: LeaderAccess) {
    this.#leader = leader;
  }

  /** All databases, with the numbers of their tables. */
  async list(): Promise<readonly ListedDatabase[]> {
    const listed = [...(await this.#listed())];
    const waiting = listed.entries();
    const count = async (): Promise<void> => {
      for (const [i, database] of waiting) {
        if (database.tables !== undefined) continue;
        listed[i] = { ...database, tables: await this.#tablesOf(database.name) };
      }
    };
    await Promise.all(Array.from({ length: COUNTED_AT_ONCE }, count));
    return listed;
  }

  /** Makes an empty database. */
  async create(name: string): Promise<void> {
    await LockedDatabase.with(this.#leader, name, async (locked) => {
      if (await this.#exists(name)) throw existsAlready(name);
      await locked.markCreated();
      await locked.commit();
    });
  }

  /** Deletes a database with everything in it. */
  async drop(name: string): Promise<void> {
    await this.#checkExists(name);
    await LockedDatabase.with(this.#leader, name, async (locked) => {
      // Another client may have dropped it while this one waited for the lock.
      await this.#checkExists(name);
      await locked.markDeleted();
      await locked.commit();
    });
  }

  /** The settings of a database. */
  async settings(name: string): Promise<Settings> {
    const settings = await askForSettings(this.#leader, name);
    if (settings === undefined) throw doesNotExist(name);
    return settings;
  }

  /** Changes a setting of a database, in the whole cluster. Returns all its settings. */
  async set(database: string, name: string, value: string): Promise<Settings> {
    const problem = problemOfSetting(name, value);
    if (problem !== undefined) throw new UsageError(problem);
    const settings = await askForSettings(this.#leader, database, { name, value });
    if (settings === undefined) throw doesNotExist(database);
    return settings;
  }

  /** The bytes of an SQLite file with every write that was acknowledged before. */
  async *file(name: string): AsyncGenerator<Buffer> {
    await this.#checkExists(name);
    const dumps = await this.#leader.repeating(() => this.#leader.openDumps());
    try {
      yield* withoutLog(await dumps.image(nameOfText(name)));
    } finally {
      dumps.close();
    }
  }

  /** Makes a file the content of a database. @param onlyNew a database that exists is refused */
  async load(name: string, file: LoadedFile, onlyNew: boolean): Promise<void> {
    const target = { leader: this.#leader, database: name, onlyNew, onProgress: () => {} };
    try {
      await this.#leader.repeating(() => loadFile(file, target));
    } catch (error) {
      throw explainedForNew(name, error);
    }
  }

  /** Makes a new database with every write that was acknowledged before. */
  async copy(from: string, to: string, onProgress: CopyProgress): Promise<void> {
    await this.#leader.repeating(async () => {
      await this.#checkNames(from, to);
      await this.#copy(from, to, onProgress);
    });
  }

  /**
   * Gives a database another name: copies it with its settings, and deletes it, under its write lock. When the lock is lost in between, the copy is deleted instead. If
   * this process ends in between, both stay.
   */
  async rename(from: string, to: string, onProgress: CopyProgress): Promise<void> {
    await this.#leader.repeating(async () => {
      await this.#checkNames(from, to);
      let content: bigint | undefined;
      let isCommitting = false;
      try {
        await LockedDatabase.with(this.#leader, from, async (locked) => {
          await this.#checkExists(from);
          content = await this.#copy(from, to, onProgress);
          await this.#copySettings(from, to);
          await locked.markDeleted();
          isCommitting = true;
          await locked.commit();
        });
      } catch (error) {
        if (content === undefined) throw error;
        // After a deletion, a writer may have made a new database with the old name. Then only the copy has the data.
        const mayBeDeleted = isCommitting && isUncertain(error);
        const isGone = await this.#dropUnchanged(mayBeDeleted ? from : to, content);
        if (!isGone) throw bothExist(from, to, error as Error);
        if (!mayBeDeleted) throw error;
      }
    });
  }

  /** Gives back the space of what was deleted. Returns the size before and after. */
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

  /** The databases, as a leader has them that has applied its log. */
  #listed(): Promise<readonly ListedDatabase[]> {
    const { dial, signal } = this.#leader;
    return this.#leader.repeating(async () => {
      const confirmed = await this.#leader.openDumps();
      confirmed.close();
      return listDatabases(confirmed.address, signal, dial);
    });
  }

  async #find(name: string): Promise<ListedDatabase | undefined> {
    return (await this.#listed()).find((database) => database.name === name);
  }

  /** Asks about this database alone, which costs the same however many others there are. */
  async #exists(name: string): Promise<boolean> {
    try {
      return (await askForSettings(this.#leader, name)) !== undefined;
    } catch (error) {
      // Older leaders can only list all databases.
      if (error instanceof SettingsUnknown) return (await this.#find(name)) !== undefined;
      throw error;
    }
  }

  async #checkExists(name: string): Promise<void> {
    if (!(await this.#exists(name))) throw doesNotExist(name);
  }

  async #checkNames(from: string, to: string): Promise<void> {
    await this.#checkExists(from);
    if (await this.#exists(to)) throw existsAlready(to);
  }

  #tablesOf(name: string): Promise<number> {
    const { signal } = this.#leader;
    return this.#leader.withConnection(async (connection) => {
      const database = await DatabaseConnection.open(connection, name, signal);
      return Number(await integerOf(database, countTables, signal));
    });
  }

  /** Returns `PagesDigest.content` of both databases. */
  async #copy(from: string, to: string, onProgress: CopyProgress): Promise<bigint> {
    const leader = this.#leader;
    const dumps = await leader.openDumps();
    try {
      const { chunks, sizeBytes } = await dumps.image(nameOfText(from));
      const { content } = await loadFile(
        { pageCount: sizeBytes / pageBytes, pages: () => wholePages(chunks) },
        {
          leader,
          database: to,
          onlyNew: true,
          onProgress: (pages) => onProgress(pages * pageBytes, sizeBytes),
        },
      );
      return content;
    } catch (error) {
      throw explainedForNew(to, error);
    } finally {
      dumps.close();
    }
  }

  async #copySettings(from: string, to: string): Promise<void> {
    const defaults: Settings = withDefaults(new Map());
    const settings = await this.settings(from).catch((error: unknown) => {
      if (error instanceof SettingsUnknown) return defaults;
      throw error;
    });
    for (const [name, value] of Object.entries(settings)) {
      if (value !== defaults[name]) await askForSettings(this.#leader, to, { name, value });
    }
  }

  /** Deletes a database if it has this content. False: the database has another one, or the cluster does not answer. */
  #dropUnchanged(name: string, content: bigint): Promise<boolean> {
    const attempt = async (locked: LockedDatabase): Promise<boolean> => {
      if (!(await this.#exists(name))) return true;
      if ((await locked.content()) !== content) return false;
      await locked.markDeleted();
      await locked.commit();
      return true;
    };
    return this.#leader
      .repeating(() => LockedDatabase.with(this.#leader, name, attempt))
      .catch(() => false);
  }
}

function doesNotExist(name: string): UsageError {
  return new NoSuchDatabase(`there is no database "${name}"`);
}

function existsAlready(name: string): UsageError {
  return new DatabaseExists(`there is a database "${name}" already: drop it first`);
}

function bothExist(from: string, to: string, cause: Error): Failure {
  return new Failure(
    `the rename was interrupted (${cause.message}), and no write is lost: ${to} has a whole copy, and ${from} may exist too, with later writes; compare them, and drop one`,
  );
}

async function* wholePages(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let held: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of chunks) {
    held.push(chunk);
    bytes += chunk.length;
    if (bytes < PART_BYTES) continue;
    const all = Buffer.concat(held);
    const whole = bytes - (bytes % pageBytes);
    yield all.subarray(0, whole);
    held = [all.subarray(whole)];
    bytes -= whole;
  }
  if (bytes > 0) yield Buffer.concat(held);
}

function explainedForNew(name: string, error: unknown): unknown {
  const exists =
    error instanceof ClientError && error.message === errorTable.databaseExists.message;
  return exists ? existsAlready(name) : error;
}
