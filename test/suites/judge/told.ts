import type { Statement, Value } from './statements.ts';

/**
 * The result of one statement as a client saw it. A front end omits the fields that it does not
 * expose.
 */
export interface Seen {
  readonly rows?: readonly (readonly Value[])[];
  readonly changes?: number;
  readonly lastId?: number;
}

/**
 * The outcome of a group of statements:
 * - `done`: all of them ran.
 * - `failed`: they ran up to the first one that SQLite rejected, with the given error.
 * - `lost`: none took effect, and the open transaction was rolled back.
 * - `unknown`: some prefix of them ran, possibly none or all, and then the open transaction was
 *   rolled back.
 */
export type Outcome = 'done' | 'failed' | 'lost' | 'unknown';

/** The response that a client received for a group of statements that share one outcome. */
export interface Told {
  readonly statements: readonly Statement[];
  readonly outcome: Outcome;
  /** The results, indexed like `statements`. */
  readonly seen?: readonly (Seen | undefined)[];
  readonly error?: string;
  /** Whether a statement runs even if the previous one failed. */
  readonly goesOn?: boolean;
  /** Whether the front end rolled back the open transaction after the failure. */
  readonly rollsBack?: boolean;
  /**
   * Whether the server aborts a transaction that these statements began or failed to commit, as it
   * does for go-dqlite.
   */
  readonly abandons?: boolean;
  /** If true, the front end reports an error when these statements leave a transaction open. */
  readonly mustCommit?: boolean;
}

/** Returns whether the statements were rolled back by the server or have an unknown outcome. */
export function isBroken({ outcome }: Told): boolean {
  return outcome === 'lost' || outcome === 'unknown';
}

/** A front end's error, and the outcome that it implies. */
export interface Failure {
  readonly outcome: Exclude<Outcome, 'done'>;
  readonly error: string;
}

/**
 * One client's way of accessing a database, such as the wire protocol, HTTP or the command line.
 */
export interface FrontEnd {
  /** Sends one request, and calls `underWay` once when it is in flight. */
  send(statements: readonly Statement[], underWay: () => Promise<void>): Promise<Told[]>;
  /** If false, the next request starts a new session. */
  readonly hasSession: boolean;
  endSession(): Promise<void>;
}

/** Classifies a dqlite protocol error according to docs/reference/errors.md. */
export function failureOfWire(code: number, message: string): Failure {
  const error = `${code} ${message}`;
  if (code === 10506 || message.startsWith('the statement may have been executed'))
    return { outcome: 'unknown', error };
  const isLost = [10250, 12, 9].includes(code) || message.includes('run it again');
  return { outcome: isLost ? 'lost' : 'failed', error };
}

const lostOverHttp = /^(TRANSACTION_(LOST|TIMEOUT)|NO_LEADER|STREAM_|BATON_|RESPONSE_TOO_LARGE)/;

/** Classifies a libSQL or plain HTTP error according to docs/reference/http.md. */
export function failureOfHttp({ code, message }: { code: string; message: string }): Failure {
  const error = `${code} ${message}`;
  if (code === 'OUTCOME_UNKNOWN') return { outcome: 'unknown', error };
  const isLost = lostOverHttp.test(code) || message.includes('run it again');
  return { outcome: isLost ? 'lost' : 'failed', error };
}

/** Joins the statements into one string. */
export function textOf(statements: readonly Statement[]): string {
  return statements.map(({ sql }) => `${sql};\n`).join('');
}
