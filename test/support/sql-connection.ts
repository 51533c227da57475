import { handshake, type Parameter, request, WireConnection } from './wire.ts';
import { decodeRows, type WireValue } from './wire-rows.ts';

/** An error response from the server. */
export class WireFailure extends Error {
  override readonly name = 'WireFailure';
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

/**
 * The connection closed or the request timed out. The server may or may not have executed the
 * request.
 */
export class NoResponse extends Error {
  override readonly name = 'NoResponse';
}

/** A connection to one database. It sends one request at a time. */
export class SqlConnection {
  readonly wire: WireConnection;
  /** How long to wait for a response. */
  timeoutMs = 20_000;

  private constructor(wire: WireConnection) {
    this.wire = wire;
  }

  /** Connects and opens `database`. @throws WireFailure | NoResponse */
  static async open(port: number, database: string, timeoutMs?: number): Promise<SqlConnection> {
    const connection = new SqlConnection(await WireConnection.connect(port));
    connection.timeoutMs = timeoutMs ?? connection.timeoutMs;
    connection.wire.send(handshake);
    await connection.call(request.open(database));
    return connection;
  }

  /** Sends a request and returns the body of its first response. */
  async call(message: Buffer): Promise<Buffer> {
    this.wire.send(message);
    return this.next();
  }

  /** Waits for the next response and returns its body. */
  async next(): Promise<Buffer> {
    const received = await this.wire.receive(this.timeoutMs);
    if (received.kind !== 'message') {
      this.wire.destroy();
      throw new NoResponse(received.kind);
    }
    const body = received.bytes.subarray(8);
    if (received.bytes[4] === 0) throw failureOf(body);
    return body;
  }

  async exec(
    sql: string,
    values: readonly Parameter[] = [],
  ): Promise<{ lastInsertId: bigint; rowsAffected: bigint }> {
    const body = await this.call(request.execSql(sql, values));
    return { lastInsertId: body.readBigInt64LE(0), rowsAffected: body.readBigInt64LE(8) };
  }

  /** Runs a query and returns all rows, without type codes. */
  async query(sql: string, values: readonly Parameter[] = []): Promise<WireValue['value'][][]> {
    const rows: WireValue['value'][][] = [];
    let body = await this.call(request.querySql(sql, values));
    for (;;) {
      const batch = decodeRows(body);
      for (const row of batch.rows) rows.push(row.map(({ value }) => value));
      if (batch.marker === 'done') return rows;
      body = await this.next();
    }
  }

  close(): void {
    this.wire.destroy();
  }
}

/** Decodes the body of a FAILURE response. */
export function failureOf(body: Buffer): WireFailure {
  const end = body.indexOf(0, 8);
  return new WireFailure(Number(body.readBigUInt64LE(0)), body.toString('utf8', 8, end));
}
