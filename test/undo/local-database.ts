import { DqliteError } from '../../src/base/errors.ts';
import { pageBytes } from '../../src/protocol/commands.ts';
import { runOwn } from '../../src/sql/own-sql.ts';
import { scratchDatabase } from '../../src/sql/schema-queries.ts';
import { Refusal } from '../../src/undo/refusal.ts';
import { planReversal } from '../../src/undo/reversal.ts';
import { RowFile } from '../../src/undo/row-file.ts';
import { RowHistory } from '../../src/undo/row-history.ts';
import { UndoRun } from '../../src/undo/undo-run.ts';
import { schemaOf } from '../../src/undo/version-diff.ts';
import { ClientError } from '../../src/wire/client-error.ts';
import { schemaQueries as engine } from '../changes/diff/native.ts';

/** A database in the server's engine, which keeps its own history in place of an archive. */
export class LocalDatabase {
  /** The pages of each version, oldest first. */
  readonly images: Buffer[] = [];
  readonly #database = scratchDatabase();
  readonly #connection = engine.connect(this.#database);

  /** Runs each step, and rolls it back if it fails. */
  steps(scripts: readonly string[]): void {
    for (const script of scripts) {
      try {
        this.#exec(script);
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        if (!this.#connection.autocommit) this.#exec('ROLLBACK');
      }
    }
  }

  /**
   * Reverses the commits between two images as the command does. Returns why it has changed nothing, if so.
   * @param scratch the path of a temporary file
   */
  async undo(first: number, last: number, scratch: string) {
    const file = new RowFile(scratch);
    const history = new RowHistory({ selection: {}, queries: engine, file, isStrict: true });
    const add = (from, to) => {
      for (let at = from; at < to; at++) history.add(this.#versions(at, at + 1), String(at));
    };
    const newest = this.images.length - 1;
    const query = async (sql) => runOwn(this.#connection, sql);
    const sql = {
      exec: async (script) => this.#exec(script),
      query,
      number: async (text) => Number((await query(text))[0][0]),
    };
    try {
      add(first, last);
      const live = schemaOf(this.#pages(newest), engine);
      const versions = this.#versions(first, last);
      const reversal = planReversal(versions, history, live, engine, () => engine);
      add(last, newest);
      const options = { skipsConflicts: false, checksForeignKeys: true, hasMath: true };
      const run = new UndoRun({
        reversal,
        options,
        isStrict: true,
        isPrinted: false,
        caveats: [],
        later: undefined,
        onProgress() {},
      });
      const { commits, conflicts, tables } = await run.attempt(sql);
      if (commits) this.#exec('COMMIT');
      return commits ? undefined : { message: conflicts.join('\n'), tables };
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      return error;
    } finally {
      file.close();
    }
  }

  close(): void {
    this.#connection.close();
  }

  #exec(script: string): void {
    const bytes = Buffer.from(script);
    try {
      for (let offset = 0; ; ) {
        const { statement, tail } = this.#connection.prepare(bytes, offset);
        if (statement === undefined) return;
        try {
          while (statement.step());
        } finally {
          statement.finalize();
        }
        while (this.#connection.takeCaptured()) this.#commit();
        offset = tail;
      }
    } catch (error) {
      throw error instanceof DqliteError ? ClientError.ofFailure(error.wire, error.message) : error;
    }
  }

  #commit(): void {
    const database = this.#database;
    database.commitOldest();
    const { committed } = database;
    const page = (_, at) => database.page(at + 1, committed) ?? Buffer.alloc(pageBytes);
    this.images.push(Buffer.concat(Array.from({ length: committed.pageCount }, page)));
  }

  #pages(version: number) {
    const image = this.images[version];
    const page = (number) => image.subarray((number - 1) * pageBytes, number * pageBytes);
    const copyPages = ([number], target, offset) => target.set(page(number), offset);
    return { version, pageCount: image.length / pageBytes, page, copyPages };
  }

  #versions(from: number, to: number) {
    const [before, after] = [this.#pages(from), this.#pages(to)];
    const numbers = Array.from({ length: after.pageCount }, (_, at) => at + 1);
    const changed = numbers.filter((number) => !after.page(number).equals(before.page(number)));
    // The histories replace no row, so a leader would log no reuse notes for their tables.
    return { before, after, changed, dropsDatabase: false, reuse: [] };
  }
}
