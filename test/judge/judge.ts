import type { NativeAnswer, NativeSqlite } from './native.ts';
import type { Statement, Value } from './statements.ts';
import { isBroken, type Seen, type Told } from './told.ts';

/** The servers have told something that native SQLite would not. */
export class Mismatch extends Error {
  override readonly name = 'Mismatch';
}

/** One history of a database that explains all answers so far. */
class World {
  readonly #native: NativeSqlite;
  readonly #id: number;
  /** The values by chance that clients have read, by the names that they have in native.py. */
  readonly #chances: Map<string, Value>;
  readonly inTransaction: Set<string>;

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
  ): Promise<Partial<NativeAnswer>> {
    if (refusal !== undefined) return { error: refusal };
    const answer = await this.#native.run(this.#id, session, nativeSql, args);
    if (answer.inTransaction) this.inTransaction.add(session);
    else this.inTransaction.delete(session);
    return answer;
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

  /** Runs statements that are `done` or have `failed`. Returns how the client was told something else. */
  async difference(session: string, told: Told): Promise<string | undefined> {
    let error: string | undefined;
    for (const [at, statement] of told.statements.entries()) {
      const native = await this.run(session, statement);
      error = native.error;
      if (error !== undefined) break;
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
    native: Partial<NativeAnswer>,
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

/** Follows what the clients of one database are told with native SQLite, with one connection for each session. */
export class Judge {
  /** More than one only after an unknown outcome. */
  #worlds: World[];
  /** Sessions that have lost a transaction which their clients have not ended yet. */
  readonly #aborted = new Set<string>();

  private constructor(world: World) {
    this.#worlds = [world];
  }

  static async create(native: NativeSqlite): Promise<Judge> {
    return new Judge(new World(native, await native.create()));
  }

  /** A judge for the committed content, without any session. Call this while no outcome is in doubt. */
  async fork(): Promise<Judge> {
    return new Judge(await (this.#worlds[0] as World).fork());
  }

  inTransaction(session: string): boolean {
    return this.#worlds.some((world) => world.inTransaction.has(session));
  }

  /** @throws Mismatch when no history explains what the client was told */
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
    if (!isBroken(told) && told.rollsBack !== true) return;
    for (const world of this.#worlds) await world.rollBack(session);
  }

  /** The server has rolled back the transaction of this session, whose client has not ended it. */
  isAborted(session: string): boolean {
    return this.#aborted.has(session);
  }

  async endSession(session: string): Promise<void> {
    this.#aborted.delete(session);
    for (const world of this.#worlds) await world.endSession(session);
  }

  /** Keeps one history. Call this when the others differ in nothing that is left: same content, and the session in doubt has ended. */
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

  /** Adds a history for each number of statements that may have run. */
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

/** A value as JSON, cut to a length that a person can read. */
export function shortly(value: unknown): string {
  const text = JSON.stringify(value).replaceAll(/x{20,}/g, 'x…');
  return text.length > 700 ? `${text.slice(0, 200)} … ${text.slice(-500)}` : text;
}
