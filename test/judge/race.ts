import { Databases } from '../../src/admin/databases.ts';
import { LeaderAccess } from '../../src/admin/leader-access.ts';
import { type Random, seededRandom } from '../../src/base/random.ts';
import { connectTo } from '../../src/native/endpoints.ts';
import { NoAnswer, type SqlConnection, WireFailure } from '../support/sql-connection.ts';
import { until } from '../support/until.ts';
import { frame } from '../support/wire.ts';
import { valuesOf } from './front-ends/wire.ts';
import { Judge, Mismatch, shortly } from './judge.ts';
import type { NativeSqlite } from './native.ts';
import {
  raceContent,
  raceRead,
  raceSchema,
  raceSchemaChange,
  raceTokens,
  raceWrite,
} from './race-statements.ts';
import type { Servers } from './servers.ts';
import { pick, plain, type Statement } from './statements.ts';
import { failureOfWire, isBroken, type Seen, type Told, textOf } from './told.ts';

const SESSIONS = 3;
const STEPS = 80;

/** Sets `changes()` and `last_insert_rowid()` to those of a new connection, which native SQLite uses for each transaction. */
const resetCounts = frame(3, Buffer.alloc(24), 129);

/** What has happened in races. `overtaken`: committed, although another transaction has committed since its first statement. */
export interface Tally {
  committed: number;
  overtaken: number;
  conflicts: number;
  lost: number;
}

/** A transaction that a client has begun. */
interface Open {
  /** The answers so far, from BEGIN on. */
  readonly told: Told[];
  /** A version that explains them, with the transaction open in it. Undefined before the first statement. */
  view: Judge | undefined;
  commitsBefore: number;
  hasEffect: boolean;
  /** `hasEffect` at the savepoint. Undefined: there is none. */
  hadEffect: boolean | undefined;
}

interface Session {
  readonly name: string;
  connection: SqlConnection | undefined;
  open: Open | undefined;
}

/**
 * Several sessions have concurrent transactions open, and take turns with their statements. One request is under way at a time, so the order of the
 * commits is known. The servers must have `--busy-timeout 0`. Native SQLite judges three promises:
 *
 * - A transaction sees one committed version and its own writes, also when it loses later.
 * - A transaction that commits a change has got the answers that it would get if it ran alone at that moment, and leaves the same content.
 * - A transaction loses only when it would get another answer at that moment.
 */
export class Race {
  readonly transcript: string[] = [];
  readonly #servers: Servers;
  readonly #tally: Tally;
  readonly #random: Random;
  readonly #database: string;
  /** The database has the setting that converts BEGIN. */
  readonly #converts: boolean;
  readonly #sessions: Session[];
  /** Has all commits. */
  #committed: Judge;
  #commits = 0;
  #serial = 0;

  private constructor(servers: Servers, tally: Tally, seed: number, judge: Judge) {
    this.#servers = servers;
    this.#tally = tally;
    this.#random = seededRandom(Math.imul(seed, 0x9e3779b1));
    this.#database = `race${seed}`;
    this.#converts = seed % 2 === 0;
    this.#committed = judge;
    this.#sessions = Array.from({ length: SESSIONS }, (_, at) => {
      return { name: 'ABC'[at] ?? '', connection: undefined, open: undefined };
    });
  }

  static async of(servers: Servers, native: NativeSqlite, tally: Tally, seed: number) {
    return new Race(servers, tally, seed, await Judge.create(native));
  }

  /** @throws Mismatch */
  async run(): Promise<void> {
    try {
      await this.#createSchema();
      const faultAt = this.#oneIn(8) ? this.#random.int(0, STEPS) : -1;
      let fault: Promise<void> | undefined;
      for (let step = 0; step < STEPS; step++) {
        if (step === faultAt) {
          fault = this.#servers.disturb(
            this.#oneIn(5) ? 'kill' : 'transfer',
            this.#random.int(0, 9),
          );
        }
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
    if (!this.#converts) return;
    const leader = new LeaderAccess(this.#servers.addresses, connectTo, undefined);
    await new Databases(leader).set(this.#database, 'transactions', 'concurrent');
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
    const make = roll === 99 ? raceSchemaChange : this.#oneIn(3) ? raceRead : raceWrite;
    return this.#inTransaction(session, open, make(this.#random, serial));
  }

  async #begin(session: Session): Promise<void> {
    session.connection ??= await this.#servers.connect(this.#database);
    await session.connection.call(resetCounts).catch(() => {});
    if (this.#oneIn(6)) return this.#alone(session);
    const converted = this.#converts ? ['BEGIN', 'BEGIN IMMEDIATE'] : [];
    const choices = ['BEGIN CONCURRENT', 'begin concurrent transaction', ...converted];
    const sql = this.#oneIn(20) ? 'BEGIN EXCLUSIVE' : pick(this.#random, choices);
    const told = await this.#send(session, { sql, nativeSql: 'BEGIN' });
    if (isBroken(told)) return this.#hangUp(session);
    if (isBusy(told) && sql === 'BEGIN EXCLUSIVE') return;
    if (told.outcome !== 'done') throw new Mismatch(`${sql} has failed: ${told.error}`);
    session.open = {
      told: [told],
      view: undefined,
      commitsBefore: 0,
      hasEffect: false,
      hadEffect: undefined,
    };
  }

  /** A write outside of any transaction. */
  async #alone(session: Session): Promise<void> {
    const make = this.#oneIn(8) ? raceSchemaChange : raceWrite;
    const told = await this.#send(session, make(this.#random, ++this.#serial));
    if (isBusy(told)) return;
    if (told.outcome === 'lost') return this.#hangUp(session);
    if (told.outcome === 'unknown') return this.#settle([told]);
    await this.#advance(await this.#replayed([told]));
    await this.#learnTokens([told]);
  }

  async #inTransaction(session: Session, open: Open, statement: Statement): Promise<void> {
    const told = await this.#send(session, statement);
    if (isBroken(told)) return this.#hangUp(session);
    // Another session has the lock that this statement needs.
    if (isBusy(told)) return this.#rollBack(session);
    if (isConflict(told)) return this.#lose(session, open.told);
    open.told.push(told);
    await this.#explain(open, told);
    if (!open.view?.inTransaction('own')) return this.#forget(session);
    if (statement.sql === 'SAVEPOINT s') open.hadEffect = open.hasEffect;
    else if (statement.sql === 'ROLLBACK TO s') open.hasEffect = open.hadEffect === true;
    else open.hasEffect ||= hasChanged(told);
  }

  /** A transaction goes on with its version, or has taken the lock and moved to the newest one. */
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
    // A transaction without an effect may have its place in the order where it began.
    const advanced = this.#replayed(all).then((judge) => this.#advance(judge));
    if (open.hasEffect) await advanced;
    else await mismatchOf(advanced);
    await this.#learnTokens(all);
    this.#tally.committed++;
    if (open.hasEffect && this.#commits > open.commitsBefore + 1) this.#tally.overtaken++;
    await this.#forget(session);
  }

  async #lose(session: Session, told: readonly Told[]): Promise<void> {
    this.#tally.conflicts++;
    const again = this.#replayed(told).then((judge) => judge.close());
    if ((await mismatchOf(again)) === undefined) {
      throw new Mismatch(`${session.name} has lost, although it would get the same answers now`);
    }
    await this.#rollBack(session);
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

  /** A copy of the newest version, on which these statements have run. @throws Mismatch when they get other answers there */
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
   * Reads the random values that a commit has written. The judge takes any value for one that nobody has read, so it could not tell
   * whether a transaction has seen the token before this commit or after it.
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

  /** Ends all sessions, and compares the content. @param inDoubt a transaction whose last answer is lost */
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
    await this.#advance(await this.#replayed([...inDoubt, content]));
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
      told = { statements, outcome: 'done', seen: [seen] };
    } catch (error) {
      if (error instanceof WireFailure) {
        told = { statements, ...failureOfWire(error.code, error.message) };
      } else if (error instanceof NoAnswer) told = { statements, outcome: 'unknown' };
      else throw error;
    }
    if (isBroken(told)) this.#tally.lost++;
    const answer = told.error ?? shortly(told.seen?.[0] ?? told.outcome);
    this.transcript.push(`${session.name}: ${sql}; -- ${args} ${answer}`);
    return told;
  }

  /** Calls `work` with a new connection, again and again until neither a lock nor a change of the leader is in its way. */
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
  if (error instanceof NoAnswer) return true;
  return error instanceof WireFailure && [5, 9, 12, 10250, 10506].includes(error.code);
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

/** False also where the answer does not tell, as after UPDATE OR FAIL. */
function hasChanged({ outcome, seen, statements: [statement] }: Told): boolean {
  if (outcome !== 'done' || statement === undefined) return false;
  if (statement.hasCounts !== true) return statement.hasRows !== true;
  return (seen?.[0]?.changes ?? seen?.[0]?.rows?.length ?? 0) > 0;
}

/** Undefined: the judge agrees. */
async function mismatchOf(hearing: Promise<unknown>): Promise<Mismatch | undefined> {
  try {
    await hearing;
    return undefined;
  } catch (error) {
    if (error instanceof Mismatch) return error;
    throw error;
  }
}
