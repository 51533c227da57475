import type { UnencodedPart } from '../../pages/unencoded-part.ts';
import type { PageCapacity, PageStore, PageStoreLimits } from '../page-store.ts';
import type { PageMemory } from '../pool/page-memory.ts';
import type { Version } from '../versions/version.ts';

/** Why a transaction may not write a page. These are names of errors. */
export type WriteRefusal =
  | 'transactionTooLarge'
  | 'tooLargeForMembers'
  | 'databaseFull'
  | 'memoryFull'
  | 'temporaryDiskFull';

/** Where a transaction writes its pages: the `PageStore` on the main thread, and a `ThreadStore` on an SQL thread. */
export interface WriteStore {
  readonly limits: PageStoreLimits;
  readonly memory: PageMemory;
  readonly leading: boolean;
  /** Holds copies of temporary databases while they move between connections. */
  readonly forCopies: PageStore;
}

/** The transaction that holds SQLite's write lock, as its database sees it: see `WriteTransaction`. */
export interface OpenWrite {
  doomed: boolean;
}

/**
 * What SQLite's files need of a database. On the main thread this is the database itself, on an SQL thread a view of one of its
 * versions.
 */
export interface PagedDatabase {
  /** The name of OPEN, one character for each byte. */
  readonly name: string;
  readonly store: WriteStore;
  readonly schemaEpoch: number;
  readonly schemaCookie: number;
  /** Nothing can be read from the database any more. */
  readonly closed: boolean;
  readonly writing: boolean;
  /** What a transaction may write that begins now. */
  readonly capacity: PageCapacity;
  writer: OpenWrite | undefined;
  /** The version that plain reads see. */
  readonly committed: Version;
  /** The version on which the next write builds. */
  readonly head: Version;
  /** The version that writes and explicit transactions see. Normally it is the head. */
  readonly startVersion: Version;
  pin(version: Version): void;
  unpin(version: Version): void;
  /** Content of a page in `version`. Undefined: the page was never written. `mayWait`: see `BufferPool.page`. */
  page(number: number, version: Version, mayWait?: boolean): Uint8Array | undefined;
  /** The pages of a writer, by number, become the new head. `slots` belong to the database from now on. */
  publish(slots: ReadonlyMap<number, number>, pageCount: number): SpeculativeTransaction;
  /** The head becomes an empty database. */
  publishDeletion(): SpeculativeTransaction;
}

/** One page of a transaction. */
export interface CapturedPage {
  /** Counts from 1. */
  readonly number: number;
  /** 4096 bytes, never changed after capture; valid until the version that replaces it is committed. */
  readonly content: Uint8Array;
}

/** Pages for a part of the log. They may have to be read from the disk first. */
export interface PagesOfPart extends Pick<UnencodedPart, 'numbers'> {
  readonly runs: UnencodedPart['runs'] | Promise<UnencodedPart['runs']>;
}

/** One captured transaction: executed here, not yet known to be committed by Raft. */
export interface SpeculativeTransaction {
  readonly database: PagedDatabase;
  /** Version that the database has with this transaction. Versions of one database only grow. */
  readonly version: number;
  /** Size of the database with this transaction, in pages. */
  readonly pageCount: number;
  /** The database was larger before. */
  readonly shrinks: boolean;
  /** How many pages it has changed. */
  readonly changedPages: number;
  /** It deletes the database. */
  readonly deletes: boolean;
  /** Each page once, in no particular order. For large transactions use `runsFrom`. */
  readonly pages: readonly CapturedPage[];
  /**
   * Where at most `count` of `pages` are, without the first `from` ones.
   * @param buffer memory for pages that have to be read from the disk
   */
  runsFrom(from: number, count: number, buffer: () => SharedArrayBuffer): PagesOfPart;
}
