import type { NativeResponse, NativeSqlite } from './native.ts';
import type { Statement, Value } from './statements.ts';
import { isBroken, type Seen, type Told } from './told.ts';

/** Thrown when the servers return something that native SQLite would not. */
export class Mismatch extends Error {
  override readonly name = 'Mismatch';
}

/** One possible history of a database that is consistent with all responses so far. */
class World {
  readonly #native: NativeSqlite;
  readonly #id: number;
  /**
   * Maps placeholders to the values that clients have read in their place. native.py returns a
   * placeholder for each nondeterministic value, such as the result of random(), and the first
   * value that a client reads for it is taken as correct.
   */
  readonly #chances: Map<string, Value>;
  readonly inTransaction: Set<string>;
  /** Whether the last statements left a transaction that they began or failed to commit. */
  hasLeftover = false;

  constructor(native: NativeSqlite, id: number, original?: World) {
    this.#native = native;
    this.#id = id;
    this.#chances = new Map(original === undefined ? [] : original.#chances);
    this.inTransaction = new Set(original?.inTransaction);
  }

  async copy(): Promise<World> {
    return new World(this.#native, await this.#native.create(this.#id), this);
  }

  async fork(): Promise<World> {
    const fork = new World(this.#native, await this.#native.fork(this.#id), this);
    fork.inTransaction.clear();
    return fork;
  }

  async run(
    session: string,
    { sql, nativeSql = sql, args, refusal }: Statement,
  ): Promise<Partial<NativeResponse>> {
    if (refusal !== undefined) return { error: refusal };
    const response = await this.#native.run(this.#id, session, nativeSql, args);
    if (response.inTransaction) this.inTransaction.add(session);
    else this.inTransaction.delete(session);
    return response;
  }

  async rollBack(session: string): Promise<void> {
    if (this.inTransaction.has(session)) await this.run(session, { sql: 'ROLLBACK' });
  }

  async endSession(session: string): Promise<void> {
    this.inTransaction.delete(session);
    await this.#native.endSession(this.#id, session);
  }

  remove(): Promise<void> {
    return this.#native.remove(this.#id);
  }

  /**
   * Runs a client's statements in native SQLite. Returns a description of how the response that the
   * client received differs from SQLite's, or undefined if they match. `told.outcome` must be
   * `done` or `failed`.
   */
  async difference(session: string, told: Told): Promise<string | undefined> {
    let error: string | undefined;
    let wasOutside = false;
    this.hasLeftover = false;
    for (const [at, statement] of told.statements.entries()) {
      wasOutside ||= !this.inTransaction.has(session);
      const native = await this.run(session, statement);
      error = native.error;
      if (error !== undefined) {
        const isFailedCommit = mayEnd(statement) && error.includes('FOREIGN KEY');
        this.hasLeftover = this.inTransaction.has(session) && (wasOutside || isFailedCommit);
        break;
      }
      const difference = this.#differenceOf(statement, told.seen?.[at] ?? {}, native);
      if (difference !== undefined) return `${statement.sql}: ${difference}`;
    }
    if (told.mustCommit === true && this.inTransaction.has(session)) error ??= 'COMMIT';
    if (error === undefined ? told.outcome === 'done' : told.error?.includes(error))
      return undefined;
    return `told ${told.error ?? 'success'}, but SQLite has ${error ?? 'success'}`;
  }

  #differenceOf(
    statement: Statement,
    seen: Seen,
    native: Partial<NativeResponse>,
  ): string | undefined {
    if (seen.rows !== undefined && !this.#areSame(seen.rows, native.rows ?? [])) {
      const known = native.rows?.map((row) =>
        row.map((value) => this.#chances.get(String(value)) ?? value),
      );
      return `rows ${shortly(seen.rows)}, but SQLite has ${shortly(known)}`;
    }
    if (statement.hasCounts !== true) return undefined;
    const wrong = (['changes', 'lastId'] as const).find(
      (count) => seen[count] !== undefined && seen[count] !== native[count],
    );
    return wrong && `${wrong} ${seen[wrong]}, but SQLite has ${native[wrong]}`;
  }

  #areSame(seen: NonNullable<Seen['rows']>, native: readonly Value[][]): boolean {
    const isSameRow = (row: readonly Value[], at: number) =>
      row.length === seen[at]?.length &&
      row.every((value, i) => this.#isSame(seen[at]?.[i] ?? null, value));
    return seen.length === native.length && native.every(isSameRow);
  }

  #isSame(seen: Value, native: Value): boolean {
    if (typeof native !== 'string' || !/^<(random|time) \d+>$/.test(native)) return seen === native;
    if (this.#chances.has(native)) return this.#chances.get(native) === seen;
    const isRepeated = native.startsWith('<random') && [...this.#chances.values()].includes(seen);
    this.#chances.set(native, seen);
    return typeof seen === 'string' && !isRepeated;
  }
}

/**
 * Checks the responses that the clients of one database receive against native SQLite, using one
 * connection per session.
 */
export class Judge {
  /**
   * The histories of the database that are consistent with all responses so far. There is more than
   * one only after a request with an unknown outcome, which may or may not have taken effect.
   */
  #worlds: World[];
  /** Sessions whose transaction was lost, and whose client has not ended it yet. */
  readonly #aborted = new Set<string>();

  private constructor(world: World) {
    this.#worlds = [world];
  }

  static async create(native: NativeSqlite): Promise<Judge> {
    return new Judge(new World(native, await native.create()));
  }

  /**
   * Returns a new `Judge` that starts from this one's committed content and has no sessions. Call
   * this only while no write has an unknown outcome.
   */
  async fork(): Promise<Judge> {
    return new Judge(await (this.#worlds[0] as World).fork());
  }

  inTransaction(session: string): boolean {
    return this.#worlds.some((world) => world.inTransaction.has(session));
  }

  /**
   * Checks the response that a session received against each possible history of the database, and
   * discards the histories that contradict it.
   * @throws Mismatch if no history is consistent with the response
   */
  async hear(session: string, told: Told): Promise<void> {
    const [first] = told.statements;
    if (this.#aborted.has(session) && told.outcome === 'done' && first !== undefined) {
      this.#aborted.delete(session);
      if (first.sql === 'ROLLBACK') return;
      if (!/^BEGIN/i.test(first.sql)) throw new Mismatch(`${first.sql} ran after an abort`);
    }
    if (told.outcome === 'lost' && this.inTransaction(session)) this.#aborted.add(session);
    if (isBroken(told) && told.statements.some(mayEnd)) this.#aborted.delete(session);
    if (told.outcome === 'unknown') await this.#branch(session, told);
    else if (told.outcome !== 'lost') await this.#compare(session, told);
    const isAbandoned =
      told.outcome === 'failed' &&
      told.abandons === true &&
      this.#worlds.some((world) => world.hasLeftover);
    if (isAbandoned) this.#aborted.add(session);
    if (!isBroken(told) && told.rollsBack !== true && !isAbandoned) return;
    for (const world of this.#worlds) await world.rollBack(session);
  }

  /**
   * Returns whether the server has rolled back this session's transaction and the client has yet to
   * end it.
   */
  isAborted(session: string): boolean {
    return this.#aborted.has(session);
  }

  async endSession(session: string): Promise<void> {
    this.#aborted.delete(session);
    for (const world of this.#worlds) await world.endSession(session);
  }

  /**
   * Discards all possible histories but one. Call this once they are equivalent, meaning that their
   * content is the same and the session with the unknown outcome has ended.
   */
  async settle(): Promise<void> {
    for (const world of this.#worlds.splice(1)) await world.remove();
  }

  async close(): Promise<void> {
    for (const world of this.#worlds.splice(0)) await world.remove();
  }

  async #compare(session: string, told: Told): Promise<void> {
    const differences = new Set<string>();
    for (const world of this.#worlds.splice(0)) {
      const difference = await world.difference(session, told);
      if (difference === undefined) this.#worlds.push(world);
      else {
        differences.add(difference);
        await world.remove();
      }
    }
    if (this.#worlds.length === 0) throw new Mismatch([...differences].join('\n  or '));
  }

  /**
   * Handles a request with an unknown outcome. Any prefix of its statements may have run, so this
   * adds a possible history of the database for each prefix.
   */
  async #branch(session: string, { statements, goesOn }: Told): Promise<void> {
    for (const world of [...this.#worlds]) {
      for (const statement of statements) {
        if (!statement.sql.startsWith('SELECT')) this.#worlds.push(await world.copy());
        const { error } = await world.run(session, statement);
        if (error !== undefined && goesOn !== true) break;
      }
    }
  }
}

function mayEnd({ sql }: Statement): boolean {
  return /^(COMMIT|END|ROLLBACK$|RELEASE outer_one|ROLLBACK TO outer_one)/.test(sql);
}

/** Formats a value as JSON, truncated to a readable length. */
export function shortly(value: unknown): string {
  const text = JSON.stringify(value).replaceAll(/x{20,}/g, 'x…');
  return text.length > 700 ? `${text.slice(0, 200)} … ${text.slice(-500)}` : text;
}
