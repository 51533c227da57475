import type { Statement, Value } from './statements.ts';

/** What a client has seen of one statement. A front end leaves out what it does not show. */
export interface Seen {
  readonly rows?: readonly (readonly Value[])[];
  readonly changes?: number;
  readonly lastId?: number;
}

/**
 * - `done`: all statements have run.
 * - `failed`: they have run up to the first one that SQLite refuses, with this error.
 * - `lost`: none has left anything, and the open transaction is rolled back.
 * - `unknown`: the first ones have run, or none, or all. Then the open transaction was rolled back.
 */
export type Outcome = 'done' | 'failed' | 'lost' | 'unknown';

/** What a client was told about statements that have one outcome together. */
export interface Told {
  readonly statements: readonly Statement[];
  readonly outcome: Outcome;
  /** By statement. */
  readonly seen?: readonly (Seen | undefined)[];
  readonly error?: string;
  /** A statement runs although the one before it has failed. */
  readonly goesOn?: boolean;
  /** The front end has rolled back the open transaction after the failure. */
  readonly rollsBack?: boolean;
  /** To leave a transaction open counts as an error. */
  readonly mustCommit?: boolean;
}

/** Whether something was lost, or is in doubt. */
export function isBroken({ outcome }: Told): boolean {
  return outcome === 'lost' || outcome === 'unknown';
}

/** An error of a front end, with its meaning. */
export interface Failure {
  readonly outcome: Exclude<Outcome, 'done'>;
  readonly error: string;
}

/** The way of one client to a database. */
export interface FrontEnd {
  /** Sends one request. `underWay` is called once when it has left. */
  send(statements: readonly Statement[], underWay: () => Promise<void>): Promise<Told[]>;
  /** False: the next request begins a new session. */
  readonly hasSession: boolean;
  endSession(): Promise<void>;
}

/** The meaning of an error of dqlite's protocol, by docs/errors.md. */
export function failureOfWire(code: number, message: string): Failure {
  const error = `${code} ${message}`;
  if (code === 10506) return { outcome: 'unknown', error };
  const isLost = [10250, 12, 9].includes(code) || message.includes('run it again');
  return { outcome: isLost ? 'lost' : 'failed', error };
}

const lostOverHttp = /^(TRANSACTION_(LOST|TIMEOUT)|NO_LEADER|STREAM_|BATON_|RESPONSE_TOO_LARGE)/;

/** The meaning of an error of libSQL's protocol or of plain HTTP, by docs/http.md. */
export function failureOfHttp({ code, message }: { code: string; message: string }): Failure {
  const error = `${code} ${message}`;
  if (code === 'OUTCOME_UNKNOWN') return { outcome: 'unknown', error };
  const isLost = lostOverHttp.test(code) || message.includes('run it again');
  return { outcome: isLost ? 'lost' : 'failed', error };
}

/** The statements as one text. */
export function textOf(statements: readonly Statement[]): string {
  return statements.map(({ sql }) => `${sql};\n`).join('');
}
