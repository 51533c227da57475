// The messages of clients that run SQLite themselves, and read and commit raw pages. The requests
// are variants of DESCRIBE whose first word is 0, so that a C server that ignores the schema number
// gives a harmless response.

import { blob, count64, listOf, optional, structOf, text, uint64 } from './kinds.ts';
import { extensionSchema } from './table.ts';

/** The maximum number of pages in one `readPages` or `commitPages` request. */
export const maxPagesPerRequest = 64;

/** The largest `CommitId.sequence`. */
export const maxSequence = 2 ** 48 - 1;

/** Identifies a commit. A writer has at most one commit in flight. */
export interface CommitId {
  /** A random number that the client has chosen. */
  readonly writer: bigint;
  /** Starts at 1, and grows with each commit that the writer attempts. */
  readonly sequence: number;
}

/** The outcome of a commit, or `unknown` if the ledger cannot determine it. */
export type CommitOutcome = 'stored' | 'absent' | 'unknown';

/** Describes a version of a database in terms that every server can check. */
export interface VersionName {
  /** A log index at which this version was the newest. */
  readonly index: number;
  /** The timestamp of the entry that created the version, or 0 if the server does not know it. */
  readonly writtenMs: number;
  /** The change counter, size, freelist and schema cookie from the database header. */
  readonly header: Uint8Array;
}

const versionName = structOf<VersionName>({ index: count64, writtenMs: count64, header: blob });

/** How much of what a client has cached is invalid in a newly pinned version. */
export const invalidated = { listedPages: 0, allPages: 1, pagesAndSchema: 2 } as const;

export const pageRequestTable = {
  pinPages: {
    type: 18,
    schemas: [extensionSchema + 8],
    doc: 'Starts a page transaction by pinning the newest committed version as its snapshot. The previous page transaction on this connection ends.',
    fields: { database: uint64 },
  },
  resumePages: {
    type: 18,
    schemas: [extensionSchema + 9],
    doc: 'Continues a page transaction on a new connection, or fails with error 517 if `version` is no longer the newest. If `writer` is not 0, the transaction also takes the write lock again.',
    fields: { database: uint64, writer: uint64, version: versionName },
  },
  readPages: {
    type: 18,
    schemas: [extensionSchema + 10],
    doc: `Reads up to ${maxPagesPerRequest} consecutive pages of the snapshot.`,
    fields: { database: uint64, first: count64, count: count64 },
  },
  lockPages: {
    type: 18,
    schemas: [extensionSchema + 11],
    doc: 'Takes the write lock. It fails at once with error 5 if another client holds the lock, and with 517 if the snapshot is stale. `writer` is a random number, not 0, that identifies the client across connections.',
    fields: { database: uint64, writer: uint64 },
  },
  queueForPages: {
    type: 18,
    schemas: [extensionSchema + 12],
    doc: 'Queues for the write lock. On success, the lock is reserved for `holdMs`, and the client takes it with LOCK_PAGES. After `waitMs`, the request fails with error 5, but the client keeps its place in the queue for `holdMs`. Both times are capped at one second.',
    fields: { database: uint64, waitMs: count64, holdMs: count64 },
  },
  unlockPages: {
    type: 18,
    schemas: [extensionSchema + 13],
    doc: 'Releases the write lock, and also the snapshot unless `keepsSnapshot` is 1.',
    fields: { database: uint64, keepsSnapshot: count64 },
  },
  commitPages: {
    type: 18,
    schemas: [extensionSchema + 14],
    doc: `Uploads up to ${maxPagesPerRequest} changed pages. A transaction sends its pages in ascending order, including page 1 and every page by which the database grows. \`sequence\` is 0 if more pages follow. Otherwise the transaction commits with the id (\`writer\`, \`sequence\`), the lock is released, and the new version becomes the snapshot.`,
    fields: { database: uint64, sequence: count64, numbers: listOf(count64), pages: blob },
  },
  commitOutcome: {
    type: 18,
    schemas: [extensionSchema + 15],
    doc: "Asks whether a writer's latest commit happened, and makes sure that it cannot happen later. `ledger` comes from `granted`, and limits how far back the leader searches.",
    fields: { database: uint64, writer: uint64, sequence: count64, ledger: count64 },
  },
} as const;

export const pageResponseTable = {
  pinned: {
    type: 10,
    schemas: [extensionSchema + 8],
    doc: "Answers PIN_PAGES and the final COMMIT_PAGES. If `invalid` is 0, only the `changed` pages differ from this connection's previous snapshot, and `pages` holds their contents if they are few. If it is 1, any page may differ. If it is 2, so may the schema, even with the same schema cookie. `isIdle` is sent only after JOIN_LEASE. It is 1 if this is the newest version and nobody holds the write lock.",
    fields: {
      version: versionName,
      pageCount: count64,
      invalid: count64,
      changed: listOf(count64),
      pages: blob,
      isIdle: optional(count64),
    },
  },
  granted: {
    type: 10,
    schemas: [extensionSchema + 9],
    doc: "Answers LOCK_PAGES and RESUME_PAGES. `ledger` is the current position in the leader's record of page commits, which the client keeps for COMMIT_OUTCOME.",
    fields: { ledger: count64 },
  },
  outcome: {
    type: 10,
    schemas: [extensionSchema + 10],
    doc: 'Answers COMMIT_OUTCOME with `stored`, `absent`, or `unknown` if the cluster no longer remembers.',
    fields: { outcome: text },
  },
} as const;
