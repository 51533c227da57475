import type { ServerId } from '../../../src/base/ids.ts';
import type { Random } from '../../../src/base/random.ts';
import { openFlag } from '../../../src/protocol/open-flags.ts';
import type { Response } from '../../../src/protocol/responses.ts';
import { request } from '../../support/wire.ts';
import { rules, type Sql, tryRule } from '../serializability/rules.ts';
import { GatewayConnection, NoResponse } from './gateway-connection.ts';
import { type Begun, Histories } from './histories.ts';
import type { Host } from './host.ts';
import { type ClientOptions, calmThinkMs } from './register-clients.ts';
import type { Clients } from './service.ts';
import type { SqlService } from './sql-service.ts';
import { Violation } from './violation.ts';
import type { VirtualClock } from './virtual-clock.ts';

/** Error codes that guarantee that nothing was executed. */
const certainCodes: ReadonlySet<number> = new Set([5, 517, 10250]);

/** The number of extra clients that read from random servers, including followers. */
const followerReaders = 2;

/** The maximum delay between a client and a server. */
const maxDelayMs = 2;

const schema =
  'CREATE TABLE IF NOT EXISTS registers (id INTEGER PRIMARY KEY, value INTEGER);' +
  'CREATE TABLE IF NOT EXISTS journal (number INTEGER)';

/** An error response from the server. */
class Refused extends Error {
  readonly code: number;

  constructor(code: number, message: string) {
    super(`${code} ${message}`);
    this.code = code;
  }
}

/**
 * Clients that send dqlite protocol requests to the simulated servers. They find the leader, and
 * then read and write two tables. `registers` holds one value per register. Some writes also add a
 * numbered row (a *line*) to `journal` in the same transaction: every acknowledged line must appear
 * exactly once, and no rejected line may appear. If `rule` is set, the clients use concurrent
 * and deferred transactions, which do not take the write lock up front, and most of those exercise
 * that invariant from test/suites/serializability/rules.ts.
 */
export class SqlClients implements Clients {
  readonly #clock: VirtualClock;
  readonly #random: Random;
  readonly #options: ClientOptions;
  readonly #hosts: readonly Host<SqlService>[];
  readonly #histories: Histories;
  /** The random source for clients that read from any server, or undefined if there are none. */
  readonly #followerReads: Random | undefined;
  readonly #begin: Buffer;
  readonly #rule: string | undefined;
  readonly #schema: string;
  #calm = false;
  #hasSchema = false;
  #lines = 0;
  /** The connections that `probe` keeps open. */
  readonly #probes = new Map<ServerId, GatewayConnection>();
  readonly #probing = new Set<ServerId>();
  readonly #acknowledgedLines = new Set<number>();
  readonly #refusedLines = new Set<number>();

  constructor(
    clock: VirtualClock,
    random: Random,
    options: ClientOptions & { readonly rule: string | undefined },
    hosts: readonly Host<SqlService>[],
    followerReads: Random | undefined,
  ) {
    this.#followerReads = followerReads;
    this.#clock = clock;
    this.#random = random;
    this.#options = options;
    this.#hosts = hosts;
    this.#histories = new Histories(options.registers);
    const { rule } = options;
    this.#rule = rule;
    this.#begin = request.execSql(rule === undefined ? 'BEGIN' : 'BEGIN CONCURRENT');
    this.#schema = rule === undefined ? schema : `${schema};${rules[rule]?.schema}`;
  }

  get acknowledged(): number {
    return this.#histories.acknowledged;
  }

  get reads(): number {
    return this.#histories.reads;
  }

  start(): void {
    for (let client = 0; client < this.#options.clients; client++) void this.#live();
    for (let reader = 0; reader < followerReaders; reader++) {
      if (this.#followerReads !== undefined) void this.#readAnywhere(this.#followerReads);
    }
  }

  probe(id: ServerId): void {
    const host = this.#hosts.find((one) => one.id === id);
    if (host?.life !== undefined && !this.#probing.has(id)) void this.#probe(host);
  }

  writeTo(id: ServerId, bytes: number): void {
    const host = this.#hosts.find((one) => one.id === id);
    if (host?.life !== undefined) void this.#addLine(host, bytes);
  }

  calm(): void {
    this.#calm = true;
  }

  check(): string | undefined {
    return this.#histories.check();
  }

  async #live(): Promise<void> {
    let connection: GatewayConnection | undefined;
    for (;;) {
      await this.#think();
      try {
        if (connection === undefined || connection.closed) connection = await this.#connect();
        await this.#operate(connection);
      } catch (error) {
        if (!(error instanceof NoResponse || error instanceof Refused)) throw error;
        connection?.hangUp();
        connection = undefined;
      }
    }
  }

  /** Reads from random servers, reusing each connection for a few reads. */
  async #readAnywhere(random: Random): Promise<void> {
    for (;;) {
      const host = this.#hosts[random.int(0, this.#hosts.length - 1)];
      let connection: GatewayConnection | undefined;
      try {
        connection = this.#dial(host, random);
        await this.#call(connection, request.open('main.db', openFlag.readsAnywhere));
        for (let reads = random.int(1, 8); reads > 0; reads--) {
          await new Promise<void>((resolve) => void this.#clock.after(random.int(0, 15), resolve));
          const register = random.int(0, this.#options.registers - 1);
          if (random.int(0, 3) === 0) await this.#readJournal(connection);
          else await this.#read(connection, register, random.int(0, 3) === 0);
        }
      } catch (error) {
        if (!(error instanceof NoResponse || error instanceof Refused)) throw error;
      }
      connection?.hangUp();
      await new Promise<void>((resolve) => void this.#clock.after(random.int(1, 15), resolve));
    }
  }

  /**
   * Reads from a server that may have been deposed. It must either reject the read or return
   * current data.
   */
  async #probe(host: Host<SqlService>): Promise<void> {
    this.#probing.add(host.id);
    let connection = this.#probes.get(host.id);
    try {
      if (connection === undefined || connection.closed) {
        connection = this.#dial(host);
        this.#probes.set(host.id, connection);
        await this.#call(connection, request.open('main.db'));
      }
      if (this.#random.int(0, 1) === 0) await this.#readJournal(connection);
      else await this.#read(connection, this.#anyRegister(), false);
    } catch (error) {
      if (!(error instanceof NoResponse || error instanceof Refused)) throw error;
      connection?.hangUp();
    } finally {
      this.#probing.delete(host.id);
    }
  }

  /** Adds a line to the journal on a separate connection. */
  async #addLine(host: Host<SqlService>, bytes: number): Promise<void> {
    const line = ++this.#lines;
    const connection = this.#dial(host);
    // Pad the write to about `bytes` by inserting a second row that holds a blob. `#readJournal`
    // skips such rows.
    const insert = 'INSERT INTO journal VALUES (?), (zeroblob(?))';
    try {
      await this.#call(connection, request.open('main.db'));
      await this.#call(connection, request.execSql(insert, [line, bytes]));
      this.#acknowledgedLines.add(line);
    } catch (error) {
      if (!(error instanceof NoResponse || error instanceof Refused)) throw error;
    }
    connection.hangUp();
  }

  #think(): Promise<void> {
    const { clients } = this.#options;
    const maxThinkMs = this.#calm ? calmThinkMs(clients) : this.#options.maxThinkMs;
    return new Promise((resolve) => {
      this.#clock.after(this.#random.int(0, maxThinkMs * 10) / 10, resolve);
    });
  }

  /** Asks a random server for the leader, and opens the database there. */
  async #connect(): Promise<GatewayConnection> {
    let connection = this.#dial(this.#hosts[this.#random.int(0, this.#hosts.length - 1)]);
    const leader = await this.#call(connection, request.leader());
    if (leader.kind !== 'server') throw new Violation(`LEADER was answered with ${leader.kind}`);
    if (leader.id !== connection.host.id) {
      connection.hangUp();
      connection = this.#dial(this.#hosts.find((host) => host.id === leader.id));
    }
    await this.#call(connection, request.open('main.db'));
    if (!this.#hasSchema) await this.#call(connection, request.execSql(this.#schema));
    this.#hasSchema = true;
    return connection;
  }

  #dial(host: Host<SqlService> | undefined, random = this.#random): GatewayConnection {
    if (host?.life === undefined) throw new NoResponse('connection refused');
    return new GatewayConnection(this.#clock, random, host, maxDelayMs);
  }

  async #operate(connection: GatewayConnection): Promise<void> {
    // Stop running the invariant's transactions once the faults have ended, because the check that
    // the cluster has recovered counts only writes to registers.
    const triesRule = this.#rule !== undefined && !this.#calm && this.#random.int(0, 3) > 0;
    if (triesRule) return this.#tryRule(connection, this.#rule);
    const register = this.#anyRegister();
    const inTransaction = this.#random.int(0, 99) < 40;
    const readPercent = this.#calm ? 30 : this.#options.readPercent;
    if (this.#random.int(0, 99) < readPercent) {
      if (this.#random.int(0, 99) < 20) await this.#readJournal(connection);
      else await this.#read(connection, register, inTransaction);
      return;
    }
    const begun = this.#histories.begin('write', register, this.#clock.now());
    if (inTransaction) await this.#writeWithLine(connection, begun);
    else await this.#finish(connection, begun, upsert(begun));
  }

  async #tryRule(connection: GatewayConnection, name: string): Promise<void> {
    const sql: Sql = {
      exec: (text) => this.#call(connection, request.execSql(text)),
      numbers: (text) => this.#column(connection, request.querySql(text)),
    };
    await tryRule(name, sql, this.#random, ++this.#lines);
  }

  #anyRegister(): number {
    return this.#random.int(0, this.#options.registers - 1);
  }

  /** Sends the request that commits a write, and records its outcome. */
  async #finish(connection: GatewayConnection, begun: Begun, commit: Buffer): Promise<void> {
    try {
      await this.#call(connection, commit);
      this.#histories.end(begun, this.#clock.now(), undefined);
    } catch (error) {
      if (isCertain(error)) this.#histories.forget(begun);
      throw error;
    }
  }

  async #writeWithLine(connection: GatewayConnection, begun: Begun): Promise<void> {
    const line = ++this.#lines;
    try {
      await this.#call(connection, this.#begin);
      const writes = [request.execSql('INSERT INTO journal VALUES (?)', [line]), upsert(begun)];
      // The journal INSERT takes the write lock, because SQLite has to choose its rowid. In a
      // concurrent transaction, run it last, so that the transaction has already written without
      // the lock by the time it acquires it.
      if (this.#rule !== undefined) writes.reverse();
      for (const write of writes) await this.#call(connection, write);
    } catch (error) {
      // The client never sent COMMIT, so the transaction cannot have committed.
      this.#histories.forget(begun);
      this.#refusedLines.add(line);
      throw error;
    }
    try {
      await this.#finish(connection, begun, request.execSql('COMMIT'));
      this.#acknowledgedLines.add(line);
    } catch (error) {
      if (isCertain(error)) this.#refusedLines.add(line);
      throw error;
    }
  }

  async #read(
    connection: GatewayConnection,
    register: number,
    inTransaction: boolean,
  ): Promise<void> {
    if (inTransaction) await this.#call(connection, this.#begin);
    const begun = this.#histories.begin('read', register, this.#clock.now());
    const sql = 'SELECT value FROM registers WHERE id = ?';
    const [value] = await this.#column(connection, request.querySql(sql, [register]));
    this.#histories.end(begun, this.#clock.now(), value);
    if (inTransaction) await this.#call(connection, request.execSql('COMMIT'));
  }

  async #readJournal(connection: GatewayConnection): Promise<void> {
    const expected = [...this.#acknowledgedLines];
    const sql = "SELECT number FROM journal WHERE typeof(number) != 'blob'";
    const lines = await this.#column(connection, request.querySql(sql));
    const found = new Set(lines);
    if (found.size < lines.length) throw new Violation(`a line is in the journal twice: ${lines}`);
    const missing = expected.find((line) => !found.has(line));
    if (missing !== undefined)
      throw new Violation(`line ${missing} is not in the journal: ${lines}`);
    const wrong = lines.find((line) => this.#refusedLines.has(line));
    if (wrong !== undefined) throw new Violation(`line ${wrong} was refused and is in the journal`);
  }

  /** Runs a query and returns the first column of every row. */
  async #column(connection: GatewayConnection, query: Buffer): Promise<number[]> {
    const values: number[] = [];
    let response = await this.#call(connection, query);
    for (;;) {
      if (response.kind !== 'rows')
        throw new Violation(`a query is answered with ${response.kind}`);
      for (const [value] of response.batch.rows) {
        if (value?.type !== 'integer') throw new Violation(`a ${value?.type} was read`);
        values.push(Number(value.value));
      }
      if (response.batch.done) return values;
      response = await connection.next(this.#options.timeoutMs);
    }
  }

  async #call(connection: GatewayConnection, message: Buffer): Promise<Response> {
    const response = await connection.call(message, this.#options.timeoutMs);
    if (response.kind === 'failure') throw new Refused(response.code, response.message);
    return response;
  }
}

function upsert({ register, operation }: Begun): Buffer {
  const sql =
    'INSERT INTO registers VALUES (?, ?) ON CONFLICT (id) DO UPDATE SET value = excluded.value';
  return request.execSql(sql, [register, operation.value ?? 0]);
}

function isCertain(error: unknown): boolean {
  return error instanceof Refused && certainCodes.has(error.code);
}
