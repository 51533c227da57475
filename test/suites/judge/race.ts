import { type Random, seededRandom } from '../../../src/base/random.ts';
import { NoResponse, type SqlConnection, WireFailure } from '../../support/sql-connection.ts';
import { until } from '../../support/until.ts';
import { frame } from '../../support/wire.ts';
import { valuesOf } from './front-ends/wire.ts';
import { Judge, Mismatch, shortly } from './judge.ts';
import type { NativeSqlite } from './native.ts';
import { type Fault, faultOf } from './program.ts';
import {
  raceContent,
  raceInsert,
  raceRead,
  raceSchema,
  raceSchemaChange,
  raceTokens,
  raceWrite,
  withSeenIds,
} from './race-statements.ts';
import type { Servers } from './servers.ts';
import { pick, plain, type Statement } from './statements.ts';
import { failureOfWire, isBroken, type Seen, type Told, textOf } from './told.ts';

const sessions = 3;
const stepCount = 80;

/**
 * A request that resets a session's `changes()` and `last_insert_rowid()`. This keeps them equal to
 * those of the native SQLite reference, which uses a new connection for each transaction.
 */
const resetCounts = frame(3, Buffer.alloc(24), 129);

/**
 * Statistics of the races. `overtaken` counts the transactions that committed even though another
 * one had committed since their first statement.
 */
export interface Tally {
  committed: number;
  overtaken: number;
  /** The overtaken transactions that had reserved ids. */
  overtakenWithIds: number;
  /** The overtaken transactions that were deferred, and so validated at their first write. */
  overtakenDeferred: number;
  conflicts: number;
  lost: number;
}

/** A client's open transaction. */
interface Open {
  /** The responses so far, starting with BEGIN. */
  readonly told: Told[];
  readonly isDeferred: boolean;
  /**
   * A reference copy of the database in native SQLite, in which this transaction is open and has
   * produced the same responses so far. Undefined until the first statement has run.
   */
  view: Judge | undefined;
  commitsBefore: number;
  hasEffect: boolean;
  /**
   * Whether the transaction had changed anything when it set its savepoint, or undefined if it has
   * no savepoint. ROLLBACK TO restores `hasEffect` from this.
   */
  hadEffect: boolean | undefined;
}

interface Session {
  readonly name: string;
  connection: SqlConnection | undefined;
  open: Open | undefined;
}

/**
 * Interleaves the statements of several sessions that have concurrent or deferred transactions open.
 * Only one request is in flight at a time, so the commit order is known. The servers must run
 * with `--busy-timeout 0`. Three guarantees are checked against native SQLite:
 *
 * - A transaction sees one committed version plus its own writes, even if it conflicts later.
 * - A transaction that commits a change has received the same results, and leaves the same content,
 *   as if it had run alone at commit time.
 * - A transaction conflicts only if one of its results would be different at that point.
 *
 * With reserved ids, native SQLite is given the ids that the client saw, and fails if one is in use.
 */
export class Race {
  readonly transcript: string[] = [];
  readonly #servers: Servers;
  readonly #tally: Tally;
  readonly #random: Random;
  readonly #database: string;
  /** Whether the database is configured to treat BEGIN as BEGIN CONCURRENT. */
  readonly #converts: boolean;
  readonly #reservesIds: boolean;
  readonly #fault: Fault | undefined;
  readonly #sessions: Session[];
  /**
   * The native SQLite reference copy of the database, to which every commit so far has been
   * applied.
   */
  #committed: Judge;
  #commits = 0;
  /** The number of commits up to the last one that may have voided reserved ids. */
  #voidedAt = 0;
  #serial = 0;

  private constructor(servers: Servers, tally: Tally, seed: number, judge: Judge) {
    this.#servers = servers;
    this.#tally = tally;
    this.#random = seededRandom(Math.imul(seed, 0x9e3779b1));
    this.#database = `race${seed}`;
    this.#converts = seed % 2 === 0;
    this.#reservesIds = seed % 4 >= 2;
    this.#fault = faultOf(seed, 7);
    this.#committed = judge;
    this.#sessions = Array.from({ length: sessions }, (_, at) => {
      return { name: 'ABC'[at] ?? '', connection: undefined, open: undefined };
    });
  }

  static async of(servers: Servers, native: NativeSqlite, tally: Tally, seed: number) {
    return new Race(servers, tally, seed, await Judge.create(native));
  }

  /**
   * Runs the interleaved transactions.
   * @throws Mismatch if a response differs from native SQLite's
   */
  async run(): Promise<void> {
    try {
      await this.#createSchema();
      const faultAt = this.#random.int(0, stepCount - 1);
      let fault: Promise<void> | undefined;
      for (let step = 0; step < stepCount; step++) {
        if (step === faultAt && this.#fault !== undefined)
          fault = this.#servers.disturb(this.#fault, this.#random.int(0, 9));
        await this.#step(pick(this.#random, this.#sessions));
      }
      await fault;
      await this.#settle([]);
    } finally {
      for (const session of this.#sessions) await this.#hangUp(session);
      await this.#committed.close();
    }
  }

  async #createSchema(): Promise<void> {
    const vacuum = this.#oneIn(4) ? 'PRAGMA auto_vacuum = FULL; VACUUM' : 'PRAGMA user_version = 0';
    await this.#repeating(async (connection) => {
      await connection.exec(`${vacuum}; BEGIN EXCLUSIVE`);
      const tables = await connection.query('SELECT 1 FROM sqlite_schema');
      await connection.exec(`${tables.length === 0 ? textOf(raceSchema) : ''} COMMIT`);
    });
    await this.#committed.hear('schema', { statements: raceSchema, outcome: 'done' });
    if (this.#converts) await this.#servers.set(this.#database, 'transactions', 'concurrent');
    if (this.#reservesIds) await this.#servers.set(this.#database, 'ids', 'reserved');
  }

  async #step(session: Session): Promise<void> {
    const { open } = session;
    if (open === undefined) return this.#begin(session);
    const roll = this.#random.int(0, 99);
    if (open.view !== undefined && roll < 30) return this.#commit(session, open);
    if (open.view !== undefined && roll < 32) return this.#rollBack(session);
    if (open.view !== undefined && roll < 40) {
      const sql = open.hadEffect === undefined ? 'SAVEPOINT s' : 'ROLLBACK TO s';
      return this.#inTransaction(session, open, plain(sql));
    }
    const serial = ++this.#serial;
    // A deferred transaction can be overtaken only before its first write.
    const reads = open.isDeferred && open.told.length < 3 ? !this.#oneIn(4) : this.#oneIn(3);
    const make = roll === 99 ? raceSchemaChange : reads ? raceRead : this.#writer();
    return this.#inTransaction(session, open, make(this.#random, serial));
  }

  #writer(): typeof raceWrite {
    return this.#reservesIds && this.#oneIn(2) ? raceInsert : raceWrite;
  }

  async #begin(session: Session): Promise<void> {
    session.connection ??= await this.#servers.connect(this.#database);
    await session.connection.call(resetCounts).catch(() => {});
    if (this.#oneIn(6)) return this.#alone(session);
    const other = this.#converts ? 'BEGIN IMMEDIATE' : 'BEGIN DEFERRED';
    const choices = ['BEGIN CONCURRENT', 'begin concurrent transaction', 'BEGIN', other];
    const sql = this.#oneIn(20) ? 'BEGIN EXCLUSIVE' : pick(this.#random, choices);
    const told = await this.#send(session, { sql, nativeSql: 'BEGIN' });
    if (isBroken(told)) return this.#hangUp(session);
    if (isBusy(told) && sql === 'BEGIN EXCLUSIVE') return;
    if (told.outcome !== 'done') throw new Mismatch(`${sql} has failed: ${told.error}`);
    session.open = {
      told: [told],
      isDeferred: !this.#converts && /^BEGIN( DEFERRED)?$/.test(sql),
      view: undefined,
      commitsBefore: 0,
      hasEffect: false,
      hadEffect: undefined,
    };
  }

  /** Runs a write in autocommit mode. */
  async #alone(session: Session): Promise<void> {
    const make = this.#oneIn(8) ? raceSchemaChange : this.#writer();
    const told = await this.#send(session, make(this.#random, ++this.#serial));
    if (isBusy(told)) return;
    if (told.outcome === 'lost') return this.#hangUp(session);
    if (told.outcome === 'unknown') return this.#settle([told]);
    await this.#advance(await this.#replayed([told]));
    this.#noteVoiding([told]);
    await this.#learnTokens([told]);
  }

  async #inTransaction(session: Session, open: Open, statement: Statement): Promise<void> {
    const told = await this.#send(session, statement);
    if (isBroken(told)) return this.#hangUp(session);
    // If another session holds the lock that this statement needs, give up and roll back.
    if (isBusy(told)) return this.#rollBack(session);
    if (isConflict(told)) return this.#lose(session, open.told);
    open.told.push(told);
    await this.#explain(open, told);
    if (!open.view?.inTransaction('own')) return this.#forget(session);
    if (statement.sql === 'SAVEPOINT s') open.hadEffect = open.hasEffect;
    else if (statement.sql === 'ROLLBACK TO s') open.hasEffect = open.hadEffect === true;
    else open.hasEffect ||= hasChanged(told);
  }

  /**
   * Checks a response against the snapshot on which the transaction began. If it does not match,
   * checks it against the latest committed version instead, because the server moves a transaction
   * onto that version when the transaction takes the write lock.
   */
  async #explain(open: Open, told: Told): Promise<void> {
    if (open.view === undefined) open.commitsBefore = this.#commits;
    else {
      const onOwnVersion = await mismatchOf(open.view.hear('own', told));
      if (onOwnVersion === undefined) return;
      this.transcript.push(`-- on its own version: ${onOwnVersion.message}`);
    }
    open.view = await this.#replayed(open.told);
  }

  async #commit(session: Session, open: Open): Promise<void> {
    const told = await this.#send(session, plain('COMMIT'));
    const all = [...open.told, told];
    if (told.outcome === 'unknown') return this.#settle(all);
    if (told.outcome === 'lost') return this.#hangUp(session);
    if (isBusy(told)) return this.#rollBack(session);
    if (isConflict(told)) return this.#lose(session, [...open.told, { ...told, outcome: 'done' }]);
    if (told.outcome === 'failed') {
      open.told.push(told);
      await this.#explain(open, told);
      return this.#rollBack(session);
    }
    // A transaction that changed something must give the same results when it is replayed at commit
    // time. One that changed nothing need not, because it can be serialized at the point where it
    // began.
    const advanced = this.#replayed(all).then((judge) => this.#advance(judge));
    if (open.hasEffect) await advanced;
    else await mismatchOf(advanced);
    this.#noteVoiding(all);
    await this.#learnTokens(all);
    this.#tally.committed++;
    if (open.hasEffect && this.#commits > open.commitsBefore + 1) {
      this.#tally.overtaken++;
      if (open.isDeferred) this.#tally.overtakenDeferred++;
      const hasIds = all.some(({ statements: [one] }) => one?.ids && one.nativeSql);
      if (hasIds) this.#tally.overtakenWithIds++;
    }
    await this.#forget(session);
  }

  async #lose(session: Session, told: readonly Told[]): Promise<void> {
    this.#tally.conflicts++;
    const again = this.#replayed(told).then((judge) => judge.close());
    if ((await mismatchOf(again)) === undefined && !this.#mayHaveLostIds(session.open)) {
      throw new Mismatch(`${session.name} has lost, although it would get the same answers now`);
    }
    await this.#rollBack(session);
  }

  #noteVoiding(committed: readonly Told[]): void {
    const voids = /\b(CREATE|ALTER|DELETE FROM notes)\b/;
    // `notes` has AUTOINCREMENT, so an INSERT without reserved ids voids those that it passes.
    const isUnreserved = ({ ids, sql }: Statement) => ids === undefined && /INTO notes\b/.test(sql);
    const all = committed.flatMap(({ statements }) => statements);
    if (voids.test(textOf(all)) || all.some(isUnreserved)) {
      this.#voidedAt = this.#commits;
    }
  }

  /**
   * Returns true if a transaction may conflict over its ids in a way that native SQLite cannot
   * confirm: the schema has changed, an AUTOINCREMENT id may have been used and deleted, or a
   * statement that inserted nothing has reserved an id that the client never saw.
   */
  #mayHaveLostIds(open: Open | undefined): boolean {
    if (!this.#reservesIds || open === undefined) return false;
    const inserts = open.told.flatMap(({ statements }) => statements).filter(({ ids }) => ids);
    if (inserts.some(({ nativeSql }) => nativeSql === undefined)) return true;
    return inserts.length > 0 && this.#voidedAt > open.commitsBefore;
  }

  async #rollBack(session: Session): Promise<void> {
    const told = await this.#send(session, plain('ROLLBACK'));
    await (isBroken(told) ? this.#hangUp(session) : this.#forget(session));
  }

  async #forget(session: Session): Promise<void> {
    await session.open?.view?.close();
    session.open = undefined;
  }

  async #hangUp(session: Session): Promise<void> {
    session.connection?.close();
    session.connection = undefined;
    await this.#forget(session);
  }

  /**
   * Replays the statements on a copy of the latest version, and returns the copy.
   * @throws Mismatch if their results differ there
   */
  async #replayed(all: readonly Told[]): Promise<Judge> {
    const judge = await this.#committed.fork();
    for (const told of all) await judge.hear('own', told);
    return judge;
  }

  async #advance(judge: Judge): Promise<void> {
    await this.#committed.close();
    this.#committed = judge;
    this.#commits++;
  }

  /**
   * Reads back the random values that a commit wrote, so that the native SQLite reference learns
   * them. The reference accepts anything for a random value that has not been read yet, so it could
   * not otherwise tell whether a transaction saw the value from before or after this commit.
   */
  async #learnTokens(committed: readonly Told[]): Promise<void> {
    if (!committed.some(({ statements }) => textOf(statements).includes('randomblob'))) return;
    const seen: Seen[] = [];
    await this.#repeating(async (connection) => {
      seen[0] = { rows: valuesOf(await connection.query(raceTokens.sql)) };
    });
    this.transcript.push(`-- the tokens are ${shortly(seen[0])}`);
    await this.#committed.hear('tokens', { statements: [raceTokens], outcome: 'done', seen });
  }

  /**
   * Closes all sessions, and compares the database's content with the native SQLite reference.
   * @param inDoubt a transaction whose last response was lost, so that the content may or may not
   * include its changes
   */
  async #settle(inDoubt: readonly Told[]): Promise<void> {
    for (const session of this.#sessions) await this.#hangUp(session);
    const seen: Seen[] = [];
    await this.#repeating(async (connection) => {
      await connection.exec('BEGIN EXCLUSIVE');
      for (const [at, { sql }] of raceContent.entries()) {
        seen[at] = { rows: valuesOf(await connection.query(sql)) };
      }
      await connection.exec('COMMIT');
    });
    this.transcript.push('-- the content is compared');
    const content: Told = { statements: raceContent, outcome: 'done', seen };
    const without = this.#replayed([content]).then((judge) => this.#advance(judge));
    if (inDoubt.length === 0) return without;
    if ((await mismatchOf(without)) === undefined) return;
    await this.#advance(await this.#replayed([...(await this.#withStoredIds(inDoubt)), content]));
  }

  /** If an autocommit INSERT was stored although its response was lost, it has the largest ids. */
  async #withStoredIds(inDoubt: readonly Told[]): Promise<readonly Told[]> {
    const [told] = inDoubt;
    const [statement] = told?.statements ?? [];
    if (!this.#reservesIds || told === undefined || statement?.ids === undefined) return inDoubt;
    const { table } = statement.ids;
    let lastId = 0;
    await this.#repeating(async (connection) => {
      lastId = Number((await connection.query(`SELECT max(rowid) FROM ${table}`))[0]?.[0]);
    });
    return [{ ...told, statements: [withSeenIds(statement, { changes: 1, lastId })] }];
  }

  async #send(session: Session, statement: Statement): Promise<Told> {
    const { sql, args = [], hasRows } = statement;
    const connection = session.connection as SqlConnection;
    const statements = [statement];
    let told: Told;
    try {
      const seen =
        hasRows === true
          ? { rows: valuesOf(await connection.query(sql, args)) }
          : countsOf(await connection.exec(sql, args));
      const ran = this.#reservesIds ? withSeenIds(statement, seen) : statement;
      told = { statements: [ran], outcome: 'done', seen: [seen] };
    } catch (error) {
      if (error instanceof WireFailure) {
        told = { statements, ...failureOfWire(error.code, error.message) };
      } else if (error instanceof NoResponse) told = { statements, outcome: 'unknown' };
      else throw error;
    }
    if (isBroken(told)) this.#tally.lost++;
    const response = told.error ?? shortly(told.seen?.[0] ?? told.outcome);
    this.transcript.push(`${session.name}: ${sql}; -- ${args} ${response}`);
    return told;
  }

  /**
   * Calls `work` with a new connection, retrying if it fails because of a lock or a leader change.
   */
  async #repeating(work: (connection: SqlConnection) => Promise<void>): Promise<void> {
    let failure: unknown;
    const attempt = async (): Promise<boolean> => {
      const connection = await this.#servers.connect(this.#database);
      try {
        await work(connection);
        return true;
      } catch (error) {
        failure = error;
        if (isPassing(error)) return false;
        throw error;
      } finally {
        connection.close();
      }
    };
    await until(attempt, () => `a transaction commits, not ${failure}`);
  }

  #oneIn(count: number): boolean {
    return this.#random.int(1, count) === 1;
  }
}

function isPassing(error: unknown): boolean {
  if (error instanceof NoResponse) return true;
  return error instanceof WireFailure && [5, 9, 10, 12, 10250, 10506].includes(error.code);
}

function countsOf(counts: { rowsAffected: bigint; lastInsertId: bigint }): Seen {
  return { changes: Number(counts.rowsAffected), lastId: Number(counts.lastInsertId) };
}

function isBusy({ error }: Told): boolean {
  return error?.startsWith('5 ') === true;
}

function isConflict({ error }: Told): boolean {
  return error?.startsWith('517 ') === true;
}

/**
 * Returns whether the statement changed anything, or false if the response does not say, as after
 * UPDATE OR FAIL.
 */
function hasChanged({ outcome, seen, statements: [statement] }: Told): boolean {
  if (outcome !== 'done' || statement === undefined) return false;
  if (statement.hasCounts !== true) return statement.hasRows !== true;
  return (seen?.[0]?.changes ?? seen?.[0]?.rows?.length ?? 0) > 0;
}

/**
 * Resolves to the `Mismatch` that `hearing` rejects with, or to undefined if the response matches
 * native SQLite.
 */
async function mismatchOf(hearing: Promise<unknown>): Promise<Mismatch | undefined> {
  try {
    await hearing;
    return undefined;
  } catch (error) {
    if (error instanceof Mismatch) return error;
    throw error;
  }
}
