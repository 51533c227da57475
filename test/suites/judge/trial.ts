import { seededRandom } from '../../../src/base/random.ts';
import { NoResponse, type SqlConnection, WireFailure } from '../../support/sql-connection.ts';
import { until } from '../../support/until.ts';
import type { Doomed } from './doomed.ts';
import { ClientPoolFrontEnd, ClientSessionFrontEnd } from './front-ends/client.ts';
import { CommandLineFrontEnd } from './front-ends/command-line.ts';
import { LibsqlFrontEnd } from './front-ends/libsql.ts';
import type { Place } from './front-ends/place.ts';
import { PlainHttpFrontEnd } from './front-ends/plain-http.ts';
import { valuesOf, WireFrontEnd } from './front-ends/wire.ts';
import { Judge, Mismatch, shortly } from './judge.ts';
import type { NativeSqlite } from './native.ts';
import { type Block, type FrontEndName, type Program, programOf, type Step } from './program.ts';
import type { Servers } from './servers.ts';
import { plain, type Statement, settingProbes } from './statements.ts';
import { type FrontEnd, isBroken, type Outcome, type Seen, type Told, textOf } from './told.ts';

const frontEnds: Record<FrontEndName, (place: Place) => FrontEnd> = {
  wire: (place) => new WireFrontEnd(place),
  pipeline: (place) => new LibsqlFrontEnd(place, false),
  cursor: (place) => new LibsqlFrontEnd(place, true),
  'client session': (place) => new ClientSessionFrontEnd(place, true),
  'client with one connection': (place) => new ClientSessionFrontEnd(place, false),
  'client pool': (place) => new ClientPoolFrontEnd(place),
  'plain HTTP': (place) => new PlainHttpFrontEnd(place),
  'dqlited sql': (place) => new CommandLineFrontEnd(place),
};

/**
 * A client that has been idle for 5 s is allowed to have lost its libSQL stream. A server closes a
 * stream only after 10 s of idleness, but a busy machine can delay the next request by the
 * difference.
 */
const longSilenceMs = 5000;

/** The state that all seeds of a run share. */
export interface Court {
  readonly servers: Servers;
  readonly native: NativeSqlite;
  /** The `dqlited` under test. */
  readonly program: string;
  readonly count: (name: FrontEndName, outcome: Outcome, statements: number) => void;
}

interface Client {
  readonly name: FrontEndName;
  /** Identifies the client in the transcript, and its connection to native SQLite. */
  readonly label: string;
  readonly frontEnd: FrontEnd;
  sessionBeganAt: number;
  askedAt: number;
  /**
   * Whether the results of `last_insert_rowid()` and `changes()` can still be checked for this
   * client. False once the server has aborted one of its statements, because it is unknown how far
   * that statement got.
   */
  knowsCounters: boolean;
}

/**
 * Runs one seed's program against its own database, and checks each response against native SQLite.
 */
export class Trial {
  /** The statements that have run so far, with their responses. */
  readonly transcript: string[] = [];
  readonly #court: Court;
  readonly #program: Program;
  readonly #database: string;
  readonly #clients: Client[];
  readonly #judge: Judge;
  #notes: string[] = [];

  private constructor(court: Court, seed: number, judge: Judge) {
    this.#court = court;
    this.#judge = judge;
    this.#program = programOf(seed);
    this.#database = `seed${seed}`;
    const place: Place = {
      servers: court.servers,
      program: court.program,
      database: this.#database,
      random: seededRandom(seed),
      note: (text) => this.#notes.push(text),
    };
    this.#clients = this.#program.clients.map((name, at) => ({
      name,
      label: `${'ABC'[at]} (${name})`,
      frontEnd: frontEnds[name](place),
      sessionBeganAt: 0,
      askedAt: 0,
      knowsCounters: this.#program.hasCounters,
    }));
  }

  static async of(court: Court, seed: number): Promise<Trial> {
    return new Trial(court, seed, await Judge.create(court.native));
  }

  /**
   * Runs the seed's program.
   * @throws Mismatch if a response differs from native SQLite's
   */
  async run(): Promise<void> {
    try {
      await this.#createSchema();
      const { blocks, doomed } = this.#program;
      for (const [at, block] of blocks.entries()) {
        if (at === doomed.before) await this.#runDoomed(doomed);
        await this.#runBlock(block);
      }
      await this.#checkContent();
    } finally {
      for (const { frontEnd } of this.#clients) await frontEnd.endSession();
      await this.#judge.close();
    }
    // Delete the database, because thousands of them would slow down every server restart.
    await this.#withWriteLock((connection) => connection.exec('PRAGMA delete_database'));
  }

  async #createSchema(): Promise<void> {
    const statements = this.#program.schema;
    await this.#withWriteLock(async (connection) => {
      const tables = await connection.query('SELECT 1 FROM sqlite_schema');
      if (tables.length === 0) await connection.exec(textOf(statements));
    });
    await this.#judge.hear('schema', { statements, outcome: 'done' });
    if (this.#program.reservesIds) await this.#court.servers.set(this.#database, 'ids', 'reserved');
  }

  async #runBlock(block: Block): Promise<void> {
    const owner = block[0]?.client ?? 0;
    const { label } = this.#clients[owner] as Client;
    for (const step of block) {
      const isWhole = await this.#runStep(step);
      if (!isWhole && step.client === owner) break;
    }
    if (this.#judge.inTransaction(label))
      await this.#runStep({ client: owner, statements: [plain('ROLLBACK')] });
  }

  /** Runs one step. Returns false if a statement was lost or has an unknown outcome. */
  async #runStep({ client: at, statements: all, fault, isBeside, isLast }: Step): Promise<boolean> {
    const client = this.#clients[at] as Client;
    const { servers } = this.#court;
    const statements = all.filter(
      ({ usesCounters }) => client.knowsCounters || usesCounters !== true,
    );
    if (statements.length === 0) return true;
    if (fault !== undefined)
      this.transcript.push(
        `-- ${fault.kind}, ${fault.afterMs === 'before' ? 'before' : 'during'} the next request`,
      );
    if (fault?.afterMs === 'before') await servers.disturb(fault.kind);
    let disturbance = Promise.resolve();
    const told = await this.#ask(client, statements, () => {
      if (typeof fault?.afterMs === 'number')
        disturbance = servers.disturb(fault.kind, fault.afterMs);
      return disturbance;
    });
    await disturbance;
    const isWhole = !told.some(isBroken) && !this.#judge.isAborted(client.label);
    if (!isWhole) await this.#recover(client);
    const isInDoubt = told.some(({ outcome }) => outcome === 'unknown');
    // A session that survives an unknown outcome must keep its settings.
    if (isInDoubt && client.frontEnd.hasSession) await this.#ask(client, settingProbes);
    if (isInDoubt || isLast === true) {
      await client.frontEnd.endSession();
      await this.#noteEnd(client);
    }
    if (isWhole) return true;
    if (isBeside !== true && !this.#judge.inTransaction(client.label)) await this.#checkContent();
    return false;
  }

  /**
   * Recovers after the server has aborted a client's transaction. The client first ignores the
   * error and sends another write, which must not be stored, and then rolls back any open
   * transaction.
   */
  async #recover(client: Client): Promise<void> {
    const { frontEnd, label } = client;
    if (frontEnd.hasSession && this.#judge.isAborted(label)) {
      await this.#ask(client, [plain("INSERT INTO journal (what) VALUES ('must not be stored')")]);
    }
    if (!frontEnd.hasSession) return;
    // The aborted script may or may not have reached its BEGIN, so the ROLLBACK may succeed or
    // fail.
    const told = await this.#send(client, [plain('ROLLBACK')]);
    if (!frontEnd.hasSession) await this.#noteEnd(client);
    else if (this.#judge.isAborted(label)) await this.#judge.hear(label, told[0] as Told);
  }

  async #runDoomed({ client: at, ending, failing, opening, rival }: Doomed): Promise<void> {
    const client = this.#clients[at] as Client;
    const isWritable = await this.#runStep({
      client: at,
      statements: [plain('PRAGMA query_only = OFF')],
    });
    if (!isWritable) return;
    client.knowsCounters = false;
    let conflict: string | undefined;
    /**
     * Sends each statement, expecting the conflict error if `fails` is true and success otherwise.
     * Returns false if an injected fault interfered.
     * @throws Mismatch if a statement has any other outcome
     */
    const expect = async (statements: readonly Statement[], fails: boolean): Promise<boolean> => {
      for (const statement of statements) {
        const [told] = await this.#send(client, [statement]);
        if (told === undefined || isBroken(told) || !client.frontEnd.hasSession) return false;
        if (fails && told.error?.includes('database is locked')) conflict ??= told.error;
        const isRight = fails
          ? told.outcome === 'failed' && told.error === conflict
          : told.outcome === 'done';
        if (isRight) continue;
        const expected = fails ? 'the conflict' : 'success';
        throw new Mismatch(`${statement.sql}: told ${told.error ?? 'success'}, not ${expected}`);
      }
      return true;
    };
    const isWhole =
      (await expect(opening, false)) &&
      (await this.#tryToCommit(rival)) &&
      (await expect(failing, true)) &&
      (await expect(ending ?? [], false));
    if (!isWhole || ending === undefined) {
      await client.frontEnd.endSession();
      await this.#noteEnd(client);
    }
    if (!isWhole) await this.#withWriteLock((connection) => connection.exec(rival.sql));
    await this.#judge.hear('rival', { statements: [rival], outcome: 'done' });
    await this.#judge.endSession('rival');
    await this.#checkContent();
  }

  /**
   * Commits a statement on another connection. Returns false if the outcome is unknown, or if the
   * client's transaction has moved to an SQL thread and now holds the write lock.
   */
  async #tryToCommit({ sql }: Statement): Promise<boolean> {
    const connection = await this.#court.servers.connect(this.#database);
    this.transcript.push('-- another client', `${sql};`);
    try {
      await connection.exec(sql);
      return true;
    } catch (error) {
      if (error instanceof WireFailure || error instanceof NoResponse) return false;
      throw error;
    } finally {
      connection.close();
    }
  }

  /** Sends statements without checking the responses. */
  async #send(
    client: Client,
    statements: readonly Statement[],
    underWay = async () => {},
  ): Promise<Told[]> {
    const { frontEnd, label } = client;
    client.askedAt = performance.now();
    this.#notes = [];
    const told = await frontEnd.send(statements, underWay);
    this.transcript.push(`-- ${[label, ...this.#notes].join(', ')}`, ...told.flatMap(linesOf));
    return told;
  }

  async #ask(
    client: Client,
    statements: readonly Statement[],
    underWay = async () => {},
  ): Promise<Told[]> {
    const { frontEnd, label, name } = client;
    if (!frontEnd.hasSession) client.sessionBeganAt = client.askedAt = performance.now();
    const silentSince = client.askedAt;
    const told = await this.#send(client, statements, underWay);
    for (const one of told) {
      this.#court.count(name, one.outcome, one.statements.length);
      await this.#judge.hear(label, client.knowsCounters ? one : withoutIds(one));
      if (!isBroken(one)) continue;
      client.knowsCounters = false;
      const isExcused =
        /run it again|COMMIT or script failed|RESPONSE_TOO_LARGE|too large/.test(one.error ?? '') ||
        performance.now() - silentSince > longSilenceMs ||
        (await this.#court.servers.wasDisturbedSince(client.sessionBeganAt));
      if (!isExcused) throw new Mismatch(`told ${one.error}, but the leader has not changed`);
    }
    if (!frontEnd.hasSession) await this.#noteEnd(client);
    return told;
  }

  async #noteEnd(client: Client): Promise<void> {
    client.knowsCounters = this.#program.hasCounters;
    this.transcript.push(`-- the session of ${client.label} has ended`);
    await this.#judge.endSession(client.label);
  }

  /**
   * Compares the entire database. Taking the write lock ensures that no write is still in flight.
   */
  async #checkContent(): Promise<void> {
    const statements = this.#program.content;
    const seen = await this.#withWriteLock(async (connection) => {
      const all: Seen[] = [];
      for (const { sql } of statements) all.push({ rows: valuesOf(await connection.query(sql)) });
      return all;
    });
    this.transcript.push('-- the content is compared');
    await this.#judge.hear('content', { statements, outcome: 'done', seen });
    await this.#judge.endSession('content');
    await this.#judge.settle();
  }

  /** Runs a transaction on a new connection, retrying until it commits. */
  async #withWriteLock<T>(work: (connection: SqlConnection) => Promise<T>): Promise<T> {
    let result: T | undefined;
    let failure: unknown;
    const attempt = async (): Promise<boolean> => {
      const connection = await this.#court.servers.connect(this.#database);
      try {
        await connection.exec('BEGIN IMMEDIATE');
        result = await work(connection);
        await connection.exec('COMMIT');
        return true;
      } catch (error) {
        failure = error;
        const isPassing =
          error instanceof WireFailure && [5, 9, 12, 10250, 10506].includes(error.code);
        if (isPassing || error instanceof NoResponse) return false;
        throw error;
      } finally {
        connection.close();
      }
    };
    await until(attempt, () => `a transaction commits, not ${failure}`);
    return result as T;
  }
}

function withoutIds(told: Told): Told {
  return { ...told, seen: told.seen?.map((seen) => ({ ...seen, lastId: undefined })) };
}

function linesOf({ statements, outcome, seen = [], error }: Told): string[] {
  const lines = statements.map(({ sql, args = [], hasRows, hasCounts }, at) => {
    const { rows, changes, lastId } = seen[at] ?? {};
    const remarks = [
      args.length > 0 && `with ${shortly(args)}`,
      hasRows === true && rows !== undefined && `rows ${shortly(rows)}`,
      hasCounts === true && changes !== undefined && `changes ${changes}, last id ${lastId}`,
    ].filter(Boolean);
    return remarks.length > 0 ? `${sql}; -- ${remarks.join(', ')}` : `${sql};`;
  });
  return outcome === 'done'
    ? lines
    : [...lines, `--   ${outcome} (${statements.length}): ${error}`];
}
