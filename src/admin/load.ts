import type { Connection } from '../../packages/client/src/connection.ts';
import { DatabaseConnection } from '../../packages/client/src/database-connection.ts';
import { ClientError } from '../../packages/client/src/errors.ts';
import { errorTable, Failure } from '../base/errors.ts';
import { loadHashing } from '../base/hashing.ts';
import { PagesDigest } from '../protocol/pages-digest.ts';
import { isUncertain, type LeaderAccess } from './leader-access.ts';
import { LockedDatabase, schemaCookieOf } from './locked-database.ts';

/** An SQLite file whose pages have 4096 bytes. */
export interface LoadedFile {
  readonly pageCount: number;
  /** Returns the pages in order: some of them at a time. When it throws, also behind the last page, the database stays as it was. */
  readonly pages: () => AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
}

/** Where a file goes, and what is told meanwhile. */
export interface LoadTarget {
  readonly leader: LeaderAccess;
  readonly database: string;
  /** The server refuses a database that exists. Older releases replace it. */
  readonly onlyNew?: boolean;
  /** Called with the number of pages that the leader has. */
  readonly onProgress: (pageCount: number) => void;
}

/** A file is the content of a database now. */
export interface Loaded {
  /** See `PagesDigest.content`. */
  readonly content: bigint;
  /** The digest of the server's pages is that of the file. False: the server is of an older release, and has only counted them. */
  readonly isCompared: boolean;
}

/** How many requests are on the way before the client waits for an answer. */
const AHEAD = 8;

/**
 * Replaces the content of a database by a file, in one transaction. Creates the database if there is none. When this fails, the
 * database stays as it was, unless the message says that nobody knows. So the caller may repeat it: see `LeaderAccess.repeating`.
 */
export async function loadFile(file: LoadedFile, to: LoadTarget): Promise<Loaded> {
  const { leader } = to;
  const digest = new PagesDigest(await loadHashing());
  let cookie: bigint | undefined;
  let upload: Upload | undefined;
  try {
    return await leader.withConnection(async (connection) => {
      const database = await DatabaseConnection.open(connection, to.database, leader.signal);
      cookie = await schemaCookieOf(database, leader.signal).catch(unlessDamaged);
      upload = new Upload(connection, file.pageCount, digest, to);
      await upload.sendAll(file.pages());
      return { content: digest.content, isCompared: upload.isCompared };
    });
  } catch (error) {
    if (upload?.isComplete !== true || !isUncertain(error)) throw error;
    if (!(await hasArrived(to, cookie, digest.content, error as Error))) throw error;
    return { content: digest.content, isCompared: true };
  }
}

/** A damaged database can be replaced, too. */
function unlessDamaged(error: unknown): undefined {
  if (!(error instanceof ClientError && error.code === 'refused')) throw error;
}

/** The answer to the last page is lost: looks into the database. @throws Failure when that does not tell */
async function hasArrived(
  { database, leader }: LoadTarget,
  cookieBefore: bigint | undefined,
  content: bigint,
  loss: Error,
): Promise<boolean> {
  const look = async (locked: LockedDatabase): Promise<boolean | undefined> => {
    if ((await locked.schemaCookie()) === cookieBefore) return false;
    // Others may have written since the load, or instead of it.
    return (await locked.content()) === content ? true : undefined;
  };
  const found = await leader
    .repeating(() => LockedDatabase.with(leader, database, look))
    .catch(() => undefined);
  if (found !== undefined) return found;
  throw new Failure(
    `the commit got no answer (${loss.message}): ${database} has either its old content or the whole new one, look which`,
  );
}

/** Sends the pages of a file, and compares the digests in the answers. */
class Upload {
  /** The last page was sent. */
  isComplete = false;
  isCompared = true;
  readonly #connection: Connection;
  readonly #pageCount: number;
  readonly #digest: PagesDigest;
  readonly #to: LoadTarget;
  /** What the server must have after each request that it has not answered yet. */
  readonly #unanswered: { readonly pageCount: number; readonly digest: bigint }[] = [];

  constructor(connection: Connection, pageCount: number, digest: PagesDigest, to: LoadTarget) {
    this.#connection = connection;
    this.#pageCount = pageCount;
    this.#digest = digest;
    this.#to = to;
  }

  async sendAll(parts: ReturnType<LoadedFile['pages']>): Promise<void> {
    // The server commits with the last part. That part waits until the source has ended without an error.
    let last: { readonly first: number; readonly pages: Uint8Array } | undefined;
    for await (const pages of parts) {
      const first = this.#digest.pageCount + 1;
      this.#digest.add(pages);
      if (last !== undefined || this.#digest.pageCount > this.#pageCount) throw this.#miscount();
      if (this.#digest.pageCount === this.#pageCount) last = { first, pages };
      else {
        await this.#send(first, pages);
        // Most refusals come at the first part, and the server closes the connection at the part after a refusal.
        await this.#receiveUntil(first === 1 ? 0 : AHEAD);
      }
    }
    if (last === undefined) throw this.#miscount();
    await this.#receiveUntil(0);
    await this.#send(last.first, last.pages);
    this.isComplete = true;
    await this.#receiveUntil(0);
  }

  async #send(first: number, pages: Uint8Array): Promise<void> {
    // A refusal may have arrived before the connection was closed.
    if (this.#connection.closed) await this.#receiveUntil(0);
    const { pageCount, value: digest } = this.#digest;
    const check = { digest, onlyNew: this.#to.onlyNew === true ? 1 : 0 };
    this.#connection.send({
      kind: 'load',
      database: 0n,
      first,
      pageCount: this.#pageCount,
      pages,
      check,
    });
    this.#unanswered.push({ pageCount, digest });
  }

  /** Reads answers until only `count` requests have none. */
  async #receiveUntil(count: number): Promise<void> {
    for (const sent of this.#unanswered.splice(0, this.#unanswered.length - count)) {
      const answer = await this.#connection.receive(this.#to.leader.signal);
      if (answer.kind === 'empty') this.isCompared = false;
      else {
        const { digest, pageCount } = this.#connection.expect(answer, 'loaded');
        if (digest !== sent.digest || pageCount !== sent.pageCount) {
          throw new Failure(errorTable.pagesDiffer.message);
        }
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
