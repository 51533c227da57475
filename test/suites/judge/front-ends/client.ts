import { ClientError, connect, type Database } from '../../../../src/client/index.ts';
import { plain, type Statement } from '../statements.ts';
import {
  type Failure,
  type FrontEnd,
  failureOfWire,
  isBroken,
  type Seen,
  type Told,
} from '../told.ts';
import type { Place } from './place.ts';
import { runOnConnection } from './wire.ts';

type Session = Awaited<ReturnType<Database['reserve']>>;
type Target = Pick<Session, 'exec' | 'query'>;

function open(
  { servers, database }: Place,
  options: { readFrom?: 'all'; connections?: 1 } = {},
): Promise<Database> {
  return connect({ servers: servers.addresses, database, timeoutMs: 60_000, ...options });
}

async function run(target: Target, { sql, args = [], hasRows }: Statement): Promise<Seen> {
  if (hasRows === true)
    return { rows: (await target.query(sql, [...args]).all()).map(Object.values) };
  const { rowsAffected, lastInsertId } = await target.exec(sql, [...args]);
  return { changes: Number(rowsAffected), lastId: Number(lastInsertId) };
}

/** Classifies an error according to the table in docs/guides/client.md. */
function failureOf(error: unknown): Failure {
  if (!(error instanceof ClientError)) throw error;
  const { code, message, retryable, wire } = error;
  if (wire !== undefined && (code === 'refused' || code === 'busy'))
    return failureOfWire(wire, message);
  if (code === 'misuse') return { outcome: 'failed', error: message };
  return { outcome: retryable ? 'lost' : 'unknown', error: `${code} ${message}` };
}

/**
 * Runs the test's statements in one session of the client library. This is either a session
 * obtained from `reserve()`, or a client with a single connection, which carries its session over
 * to the next leader.
 */
export class ClientSessionFrontEnd implements FrontEnd {
  readonly #place: Place;
  readonly #isReserved: boolean;
  #database: Database | undefined;
  #reserved: Session | undefined;

  constructor(place: Place, isReserved: boolean) {
    this.#place = place;
    this.#isReserved = isReserved;
  }

  get hasSession(): boolean {
    return this.#database !== undefined;
  }

  async send(statements: readonly Statement[], underWay: () => Promise<void>): Promise<Told[]> {
    this.#database ??= await open(this.#place, this.#isReserved ? {} : { connections: 1 });
    if (this.#isReserved) this.#reserved ??= await this.#database.reserve();
    const session = this.#reserved ?? this.#database;
    void underWay();
    const told = await runOnConnection(statements, (one) => this.#run(session, one), failureOf);
    if (told.some(isBroken)) await this.endSession();
    // Unless the session was obtained from `reserve()`, the client runs a multi-statement string as
    // a script, and a failed script rolls back its transaction.
    const isScript = ({ statements }: Told) => !this.#isReserved && statements.length > 1;
    return told.map((one) => ({ ...one, rollsBack: one.outcome === 'failed' && isScript(one) }));
  }

  /**
   * Runs a statement. After a reconnect there is no last insert id to report until the new
   * connection inserts a row, so an id of 0 is treated as unknown.
   */
  async #run(session: Target, statement: Statement): Promise<Seen> {
    const seen = await run(session, statement);
    return !this.#isReserved && seen.lastId === 0 ? { ...seen, lastId: undefined } : seen;
  }

  async endSession(): Promise<void> {
    this.#reserved?.release();
    this.#database?.close();
    this.#reserved = undefined;
    this.#database = undefined;
  }
}

/**
 * Drives the client library without a session, in which case the library retries calls itself.
 * Multiple statements run as one transaction.
 */
export class ClientPoolFrontEnd implements FrontEnd {
  readonly hasSession = false;
  readonly #place: Place;
  #database: Database | undefined;

  constructor(place: Place) {
    this.#place = place;
  }

  async send(asked: readonly Statement[], underWay: () => Promise<void>): Promise<Told[]> {
    this.#database ??= await open(this.#place, { readFrom: 'all' });
    void underWay();
    const isOne = asked.length === 1;
    const statements = isOne ? asked : [plain('BEGIN IMMEDIATE'), ...asked, plain('COMMIT')];
    const runAll = async (target: Target): Promise<Seen[]> => {
      const seen: Seen[] = isOne ? [] : [{}];
      // Discard the last insert id, because it may come from an earlier call on the same pooled
      // connection.
      for (const one of asked) seen.push({ ...(await run(target, one)), lastId: undefined });
      return seen;
    };
    try {
      const seen = await (isOne ? runAll(this.#database) : this.#database.transaction(runAll));
      return [{ statements, outcome: 'done', seen }];
    } catch (error) {
      return [{ statements, ...failureOf(error) }];
    }
  }

  async endSession(): Promise<void> {
    this.#database?.close();
    this.#database = undefined;
  }
}
