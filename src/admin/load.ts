import { errorTable, Failure } from '../base/errors.ts';
import { loadHashing } from '../base/hashing.ts';
import { internalHint } from '../base/sql-hints.ts';
import { pageBytes } from '../protocol/commands.ts';
import { nameOfText } from '../protocol/kinds.ts';
import { loadCondition } from '../protocol/load-condition.ts';
import { PagesDigest } from '../protocol/pages-digest.ts';
import type { LoadTemplate } from '../protocol/requests.ts';
import { ClientError } from '../wire/client-error.ts';
import type { Connection } from '../wire/connection.ts';
import type { Settings } from './database-settings.ts';
import { isUncertain, type LeaderAccess } from './leader-access.ts';
import { contentOf, LockedDatabase, schemaCookieOf } from './locked-database.ts';
import { type ForeignIndex, withRebuiltCopy } from './rebuilt-copy.ts';

/** An SQLite file with a page size of 4096 bytes. */
export interface LoadedFile {
  readonly pageCount: number;
  /**
   * Yields the pages in order, in batches, each of which may overwrite the one before. If it throws,
   * even after the last page, the database is left unchanged.
   */
  readonly pages: () => AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
  /** The indexes that the leader must rebuild first. */
  readonly foreignIndexes?: readonly ForeignIndex[];
}

/** What a load may replace. An empty database has no schema, user_version or application_id. */
export type Replaces = keyof typeof loadCondition;

/** The destination of a load, and its progress callback. */
export interface LoadTarget {
  readonly leader: LeaderAccess;
  readonly database: string;
  /** The server checks this under the write lock, at the moment of the replacement. */
  readonly replaces: Replaces;
  /** The settings that a new database gets. */
  readonly template?: Settings | undefined;
  /** Only lets the leader refuse the load. The caller must check `replaces` itself. */
  readonly isDryRun?: boolean | undefined;
  /** Called in each attempt once the database is open. A later drop makes the attempt fail. */
  readonly onOpen?: (() => Promise<unknown>) | undefined;
  /** Called with the number of pages that the leader has acknowledged. */
  readonly onProgress: (pageCount: number) => void;
}

/** The result of a successful load. */
export interface Loaded {
  /** Whether the database already had a schema. */
  readonly hasReplaced: boolean;
}

/** The number of requests that may be in flight before the client waits for a response. */
const maxInFlight = 8;

/**
 * Replaces a database's contents with a file in a single transaction, creating the database if
 * necessary. On failure the database is unchanged, unless the error says that the outcome is
 * unknown. It is therefore safe to retry with `LeaderAccess.withRetries`.
 */
export function loadFile(file: LoadedFile, to: LoadTarget): Promise<Loaded> {
  return withFinalPages(file, to, (pages) => loadPages(pages, to));
}

/** Returns whether an existing database has the file's pages, or those that loading it would give. */
export async function equalsFile(file: LoadedFile, to: LoadTarget): Promise<boolean> {
  const content = await contentOf(to.leader, to.database);
  const matches = async (source: LoadedFile): Promise<boolean> => {
    const digest = new PagesDigest(await loadHashing());
    for await (const pages of source.pages()) digest.add(pages);
    return digest.content === content;
  };
  if (await matches(file)) return true;
  return Boolean(file.foreignIndexes?.length) && withFinalPages(file, to, matches);
}

/** Calls `work` with the file, or with a copy in which the leader has rebuilt its foreign indexes. */
function withFinalPages<T>(
  file: LoadedFile,
  to: LoadTarget,
  work: (file: LoadedFile) => Promise<T>,
): Promise<T> {
  const { foreignIndexes = [] } = file;
  if (foreignIndexes.length === 0) return work(file);
  const upload = (database: string) =>
    loadPages(file, { ...to, database, replaces: 'nothing', isDryRun: false });
  return withRebuiltCopy(to, foreignIndexes, upload, work);
}

async function loadPages(file: LoadedFile, to: LoadTarget): Promise<Loaded> {
  const { leader } = to;
  const digest = new PagesDigest(await loadHashing());
  let cookie: bigint | undefined;
  let upload: Upload | undefined;
  try {
    return await leader.withDatabase(to.database, async (database, connection) => {
      cookie = await schemaCookieOf(database, leader.signal).catch(ignoreCorruption);
      await to.onOpen?.();
      // A write lock is refused if the disks are full, or there are too many databases.
      if (to.isDryRun && cookie !== undefined)
        await database.exec(`${internalHint}BEGIN IMMEDIATE; ROLLBACK`, [], leader.signal);
      // A dry run must not send the last page, even of a file that has only one.
      upload = new Upload(connection, Math.max(file.pageCount, to.isDryRun ? 2 : 0), digest, to);
      await (to.isDryRun ? upload.sendFirstPage(file.pages()) : upload.sendAll(file.pages()));
      return { hasReplaced: cookie !== 0n };
    });
  } catch (error) {
    if (upload?.isComplete !== true || !isUncertain(error)) throw error;
    if (!(await didLoadCommit(to, cookie, digest.content, error as Error))) throw error;
    return { hasReplaced: cookie !== 0n };
  }
}

/**
 * Ignores the error from reading a corrupt database, because a load must still be able to replace
 * such a database.
 */
function ignoreCorruption(error: unknown): undefined {
  if (!(error instanceof ClientError && error.code === 'refused')) throw error;
}

/**
 * Inspects the database to determine whether a load committed, after the final response was lost.
 * @throws Failure if the outcome cannot be determined
 */
async function didLoadCommit(
  { database, leader }: LoadTarget,
  cookieBefore: bigint | undefined,
  content: bigint,
  loss: Error,
): Promise<boolean> {
  const hasNewContent = async (locked: LockedDatabase): Promise<boolean | undefined> => {
    if ((await locked.schemaCookie()) === cookieBefore) return false;
    // A matching digest shows that the load committed. A mismatch is inconclusive: the load may not
    // have committed, or other clients may have written after it.
    return (await locked.content()) === content ? true : undefined;
  };
  const found = await leader
    .withRetries(() => LockedDatabase.with(leader, database, hasNewContent))
    .catch(() => undefined);
  if (found !== undefined) return found;
  throw new Failure(
    `the commit got no response (${loss.message}): ${database} has either its old contents or all of the new ones, so check which`,
  );
}

function templateOf({ database, template }: LoadTarget): LoadTemplate | undefined {
  const settings = Object.entries(template ?? {}).map(([name, value]) => ({ name, value }));
  return settings.length === 0 ? undefined : { name: nameOfText(database), settings };
}

/** Uploads a file's pages, and verifies the digest in each response. */
class Upload {
  /** Whether the last page has been sent. */
  isComplete = false;
  readonly #connection: Connection;
  readonly #pageCount: number;
  readonly #digest: PagesDigest;
  readonly #to: LoadTarget;
  /** The page count and digest expected in the response to each request in flight. */
  readonly #inFlight: { readonly pageCount: number; readonly digest: bigint }[] = [];

  constructor(connection: Connection, pageCount: number, digest: PagesDigest, to: LoadTarget) {
    this.#connection = connection;
    this.#pageCount = pageCount;
    this.#digest = digest;
    this.#to = to;
  }

  async sendAll(parts: ReturnType<LoadedFile['pages']>): Promise<void> {
    // The last batch makes the server commit, so hold it back until the source has finished without
    // an error.
    let last: { readonly first: number; readonly pages: Uint8Array } | undefined;
    for await (const pages of parts) {
      const first = this.#digest.pageCount + 1;
      this.#digest.add(pages);
      if (last !== undefined || this.#digest.pageCount > this.#pageCount) throw this.#miscount();
      if (this.#digest.pageCount === this.#pageCount) last = { first, pages };
      else {
        await this.#send(first, pages);
        // Wait for the first response before pipelining. Most rejections apply to the first batch,
        // and the server closes the connection if another batch follows a rejected one.
        await this.#receiveUntil(first === 1 ? 0 : maxInFlight);
      }
    }
    if (last === undefined) throw this.#miscount();
    await this.#receiveUntil(0);
    await this.#send(last.first, last.pages);
    this.isComplete = true;
    await this.#receiveUntil(0);
  }

  /** The leader checks its permissions and limits at the first page. The source checks itself. */
  async sendFirstPage(parts: ReturnType<LoadedFile['pages']>): Promise<void> {
    for await (const pages of parts) {
      if (this.#digest.pageCount > 0) continue;
      this.#digest.add(pages.subarray(0, pageBytes));
      await this.#send(1, pages.subarray(0, pageBytes));
      await this.#receiveUntil(0);
    }
  }

  async #send(first: number, pages: Uint8Array): Promise<void> {
    // Report any rejection that arrived before the connection closed.
    if (this.#connection.closed) await this.#receiveUntil(0);
    const { pageCount, value: digest } = this.#digest;
    const check = {
      digest,
      onlyNew: loadCondition[this.#to.replaces],
      template: templateOf(this.#to),
    };
    this.#connection.send({
      kind: 'load',
      database: 0n,
      first,
      pageCount: this.#pageCount,
      pages,
      check,
    });
    this.#inFlight.push({ pageCount, digest });
  }

  /** Reads responses until only `count` requests remain in flight. */
  async #receiveUntil(count: number): Promise<void> {
    for (const sent of this.#inFlight.splice(0, this.#inFlight.length - count)) {
      const response = await this.#connection.receive(this.#to.leader.signal);
      const { digest, pageCount } = this.#connection.expect(response, 'loaded');
      if (digest !== sent.digest || pageCount !== sent.pageCount) {
        throw new Failure(errorTable.pagesDiffer.message);
      }
      this.#to.onProgress(sent.pageCount);
    }
  }

  #miscount(): Failure {
    return new Failure(
      `the source has ${this.#digest.pageCount} pages instead of ${this.#pageCount}: nothing was loaded`,
    );
  }
}
