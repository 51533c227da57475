import { NoResponse, type SqlConnection, WireFailure } from '../../../support/sql-connection.ts';
import { request } from '../../../support/wire.ts';
import { decodeRows } from '../../../support/wire-rows.ts';
import { isText } from '../program.ts';
import type { Statement, Value } from '../statements.ts';
import {
  type Failure,
  type FrontEnd,
  failureOfWire,
  type Seen,
  type Told,
  textOf,
} from '../told.ts';
import type { Place } from './place.ts';

/**
 * Runs statements on one connection. They are sent as a single string if possible, and otherwise
 * one at a time, stopping at the first failure.
 */
export async function runOnConnection(
  statements: readonly Statement[],
  run: (statement: Statement) => Promise<Seen>,
  failureOf: (error: unknown) => Failure,
): Promise<Told[]> {
  const isOneText = statements.length > 1 && statements.every(isText);
  const told: Told[] = [];
  for (const part of isOneText ? [statements] : statements.map((one) => [one])) {
    try {
      const seen = await run(isOneText ? { sql: textOf(part) } : (part[0] as Statement));
      told.push({ statements: part, outcome: 'done', seen: isOneText ? [] : [seen] });
    } catch (error) {
      return [...told, { statements: part, ...failureOf(error) }];
    }
  }
  return told;
}

/**
 * Returns whether a dqlite protocol error means that the connection no longer has an open database.
 */
function endsConnection({ outcome, error = '' }: Told): boolean {
  return outcome === 'unknown' || (outcome === 'lost' && !error.startsWith('516 '));
}

/** Speaks the dqlite protocol through the tests' own implementation of it. */
export class WireFrontEnd implements FrontEnd {
  readonly #place: Place;
  #connection: SqlConnection | undefined;
  /** Prepared statement ids, keyed by SQL text. */
  readonly #prepared = new Map<string, number>();

  constructor(place: Place) {
    this.#place = place;
  }

  get hasSession(): boolean {
    return this.#connection !== undefined;
  }

  async send(statements: readonly Statement[], underWay: () => Promise<void>): Promise<Told[]> {
    this.#connection ??= await this.#place.servers.connect(this.#place.database);
    const connection = this.#connection;
    void underWay();
    const told = await runOnConnection(statements, (one) => this.#run(connection, one), failureOf);
    if (told.some(endsConnection)) await this.endSession();
    return told.map((one) => ({ ...one, abandons: true }));
  }

  async endSession(): Promise<void> {
    this.#connection?.close();
    this.#connection = undefined;
    this.#prepared.clear();
  }

  async #run(connection: SqlConnection, { sql, args = [], hasRows }: Statement): Promise<Seen> {
    if (args.length === 0 || this.#place.random.int(0, 1) === 0) {
      if (hasRows === true) return { rows: valuesOf(await connection.query(sql, args)) };
      const { rowsAffected, lastInsertId } = await connection.exec(sql, args);
      return { changes: Number(rowsAffected), lastId: Number(lastInsertId) };
    }
    this.#place.note('prepared');
    const id =
      this.#prepared.get(sql) ?? (await connection.call(request.prepare(sql))).readUInt32LE(4);
    this.#prepared.set(sql, id);
    if (hasRows === true) {
      const { rows } = decodeRows(await connection.call(request.query(id, args)));
      return { rows: valuesOf(rows.map((row) => row.map(({ value }) => value))) };
    }
    const body = await connection.call(request.exec(id, args));
    return { changes: Number(body.readBigInt64LE(8)), lastId: Number(body.readBigInt64LE(0)) };
  }
}

/** Converts the bigints in `rows` to numbers. */
export function valuesOf(rows: readonly (readonly unknown[])[]): Value[][] {
  return rows.map((row) =>
    row.map((value) => (typeof value === 'bigint' ? Number(value) : (value as Value))),
  );
}

function failureOf(error: unknown): Failure {
  if (error instanceof WireFailure) return failureOfWire(error.code, error.message);
  if (error instanceof NoResponse)
    return { outcome: 'unknown', error: `no answer: ${error.message}` };
  throw error;
}
