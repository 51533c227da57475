// Classifies the failures of page requests, and translates them into SQLite result codes.

import { abortCode, conflictCode } from '../base/error-table.ts';
import { errorTable, isExpected } from '../base/errors.ts';
import { ClientError } from '../wire/client-error.ts';
import { isUnknownRequest } from '../wire/queries/cluster.ts';

const sqlite = {
  busy: 5,
  readOnly: 8,
  ioError: 10,
  corrupt: 11,
  full: 13,
  cannotOpen: 14,
  tooBig: 18,
  auth: 23,
  notADatabase: 26,
} as const;

/** The errors that a server sends only before it has proposed a commit. */
const refusals: ReadonlySet<number | undefined> = new Set([
  sqlite.busy,
  sqlite.readOnly,
  sqlite.corrupt,
  sqlite.full,
  sqlite.tooBig,
  sqlite.notADatabase,
  abortCode,
  conflictCode,
]);

/** The cluster could not say whether a commit has happened. The message is the reason. */
export class OutcomeUnknown extends Error {}

/** The transaction did not survive a change of leader. */
export class SnapshotLost extends Error {}

/** Returns true if the request may succeed on a new connection to the leader. */
export function isTransient(error: unknown): boolean {
  if (!(error instanceof ClientError)) return false;
  const codes = ['notLeader', 'leadershipLost', 'connection', 'noLeader', 'timeout'];
  return codes.includes(error.code) || error.wire === sqlite.ioError;
}

/** Returns true if the response to a commit proves that nothing was stored. */
export function isDefiniteRefusal(error: unknown): boolean {
  return error instanceof ClientError && refusals.has(error.wire);
}

/** How a failure is reported. */
export interface Verdict {
  /** The result code for the application's SQLite, which has a fixed message for each code. */
  readonly code: number;
  /** The cause, for stderr. Undefined for ordinary lock contention. */
  readonly message?: string;
}

/**
 * Translates a failure. An I/O error is reserved for an unknown outcome, so that applications can
 * recognize it even if their driver hides extended result codes.
 */
export function verdictOn(error: unknown): Verdict {
  if (error instanceof SnapshotLost) return { code: conflictCode };
  if (error instanceof OutcomeUnknown) {
    const message = `the outcome of a commit is unknown, so check the data before you retry it: ${error.message}`;
    return { code: errorTable.leadershipLost.wire, message };
  }
  if (isUnknownRequest(error)) {
    return {
      code: sqlite.cannotOpen,
      message: `${errorTable.noPageAccess.message}: upgrade the servers`,
    };
  }
  if (!isExpected(error)) throw error;
  const { message } = error;
  if (isTransient(error))
    return { code: sqlite.cannotOpen, message: `the cluster is unreachable: ${message}` };
  const wire = (error instanceof ClientError ? error.wire : undefined) ?? sqlite.cannotOpen;
  if (wire === sqlite.busy || wire === conflictCode) return { code: wire };
  // As after a conflict, the remedy for an expired transaction is to run it again.
  if (wire === abortCode) return { code: conflictCode, message };
  return { code: refusals.has(wire) || wire === sqlite.auth ? wire : sqlite.cannotOpen, message };
}
