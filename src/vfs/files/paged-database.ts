import type { DqliteError } from '../../base/errors.ts';
import type { Annotation } from '../../protocol/annotation.ts';
import type { UnencodedPart } from '../checkpoint/unencoded-part.ts';
import type { PageCapacity, PageStore, PageStoreLimits } from '../page-store.ts';
import type { PageMemory } from '../pool/page-memory.ts';
import type { Version } from '../versions/version.ts';

/** The error, or its name, that explains why a transaction may not write a page or commit. */
export type WriteRefusal =
  | 'transactionTooLarge'
  | 'tooLargeForMembers'
  | 'databaseFull'
  | 'memoryFull'
  | 'temporaryDiskFull'
  | DqliteError;

/**
 * Where a transaction writes its pages: the `PageStore` on the main thread, or a `ThreadStore` on
 * an SQL thread.
 */
export interface WriteStore {
  readonly limits: PageStoreLimits;
  readonly memory: PageMemory;
  readonly leading: boolean;
  /**
   * The page store that holds a copy of a temporary database while that database is being
   * transferred from one SQL connection to another.
   */
  readonly forCopies: PageStore;
}

/**
 * The transaction that holds SQLite's write lock, as the database sees it. The database sets
 * `doomed` if the transaction can no longer commit. Implemented by `WriteTransaction`.
 */
export interface OpenWrite {
  doomed: boolean;
}

/**
 * The interface to a database that the VFS files use. On the main thread it is the database itself,
 * and on an SQL thread it is a view of one version.
 */
export interface PagedDatabase {
  /** The database name that the client gave in its OPEN request, decoded as Latin-1. */
  readonly name: string;
  readonly store: WriteStore;
  readonly schemaCookie: number;
  schemaCookieIn(version: Version): number;
  /** True once the database can no longer be read. */
  readonly closed: boolean;
  readonly writing: boolean;
  /** How many pages a transaction that starts now may add and change. */
  readonly capacity: PageCapacity;
  writer: OpenWrite | undefined;
  /**
   * The latest version that Raft has committed. Reads outside an explicit transaction see this
   * version.
   */
  readonly committed: Version;
  /** The newest version, which Raft may not have committed yet. The next write builds on it. */
  readonly head: Version;
  /**
   * The version that writes and explicit transactions see. This is normally the newest version,
   * `head`.
   */
  readonly startVersion: Version;
  pin(version: Version): void;
  unpin(version: Version): void;
  /**
   * Returns the contents of a page in `version`, or undefined if it was never written. If `mayWait`
   * is false and the page would need a slow disk read, a `PageFault` is thrown instead of blocking.
   */
  page(number: number, version: Version, mayWait?: boolean): Uint8Array | undefined;
  /**
   * Makes a transaction's pages the newest version of the database. `slots` maps each changed page
   * number to the buffer pool slot that holds its contents. The database takes ownership of those
   * slots.
   */
  publish(
    slots: ReadonlyMap<number, number>,
    pageCount: number,
    annotation?: Annotation,
  ): SpeculativeTransaction;
  /** Publishes an empty database as the newest version. */
  publishDeletion(): SpeculativeTransaction;
}

/** One page of a transaction. */
export interface CapturedPage {
  /** The page number, starting at 1. */
  readonly number: number;
  /**
   * The page's 4096 bytes. They never change after capture, and stay valid until the version that
   * replaces them is committed.
   */
  readonly content: Uint8Array;
  /** The checksum of `content`, or 0 or undefined if it is unknown. See `PageChecksums`. */
  readonly checksum?: number | undefined;
}

/** The pages for one log entry of a large transaction. They may have to be read from disk first. */
export interface PagesOfPart extends Pick<UnencodedPart, 'numbers'> {
  readonly runs: UnencodedPart['runs'] | Promise<UnencodedPart['runs']>;
}

/** A transaction that has been executed locally but is not yet known to be committed by Raft. */
export interface SpeculativeTransaction {
  readonly database: PagedDatabase;
  /**
   * The version that this transaction produces. A database's version numbers only ever increase.
   */
  readonly version: number;
  /** The version that it changes, whose pages stay readable until the transaction commits. */
  readonly before: Version;
  /** The size of the database after this transaction, in pages. */
  readonly pageCount: number;
  /** True if the transaction made the database smaller. */
  readonly shrinks: boolean;
  /** The number of pages that the transaction changed. */
  readonly changedPages: number;
  /** True if the transaction deletes the database. */
  readonly deletes: boolean;
  /** True if the transaction changed the schema cookie. */
  readonly changesSchema: boolean;
  /** Undefined if no `WriteRecorder` has observed the transaction. */
  readonly annotation?: Annotation | undefined;
  /**
   * The changed pages, each listed once, in no particular order. Use `runsFrom` for large
   * transactions.
   */
  readonly pages: readonly CapturedPage[];
  /**
   * Returns the pages for one log entry of a large transaction: the numbers and memory locations of
   * up to `count` changed pages, starting with the one at index `from`.
   * @param buffer provides memory for pages that have to be read from disk
   */
  runsFrom(from: number, count: number, buffer: () => SharedArrayBuffer): PagesOfPart;
}
