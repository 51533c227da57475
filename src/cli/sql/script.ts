import { isUtf8 } from 'node:buffer';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { isExpected, UsageError } from '../../base/errors.ts';
import { dispensableTableOf } from '../../base/internal-tables.ts';
import { ClientError } from '../../wire/client-error.ts';
import { say } from '../output/terminal.ts';
import { type Chunks, scriptBytes } from './script-encoding.ts';
import { type ScriptItem, ScriptReader, type Statement } from './script-reader.ts';
import type { ShellSession } from './shell-session.ts';

/** The maximum size of a batch. A larger statement is sent on its own. */
const maxRequestBytes = 256 * 1024;
/** With fewer statements in a chunk, parsing takes too little time to be worth reading ahead. */
const minBulkItems = 32;
const sqliteConstraintForeignkey = 787;

/**
 * Runs a script from an argument, stdin, a `.read` file or a line of the shell. It stops at the
 * first error, and rolls back any transaction that it began. Statements that arrive together and
 * return no rows are batched into one request, because a round trip takes far longer than SQLite
 * needs to run them.
 */
export class Script {
  readonly #session: ShellSession;
  readonly #runCommand: (line: string) => Promise<void>;
  /** The file name to use in messages, if the script has one. */
  readonly #file: string | undefined;
  /** Whether the open transaction began before this script. */
  #isInOuterTransaction: boolean;
  #hasWarnedOfEncoding = false;
  /** The internal tables for which statements have been skipped. */
  readonly #skipped = new Set<string>();

  constructor(session: ShellSession, runCommand: (line: string) => Promise<void>, file?: string) {
    this.#runCommand = runCommand;
    this.#session = session;
    this.#file = file;
    this.#isInOuterTransaction = session.runner.inTransaction;
  }

  /**
   * Runs the script as it is being read, and parses each chunk while the server runs the one before.
   * If the script ends early, a read of `chunks` may therefore still be pending.
   * @throws the first error, with its line number in the message
   */
  async read(chunks: Chunks): Promise<void> {
    const batches = itemsIn(chunks);
    await this.#orRollBack(async () => {
      for (let next = await batches.next(); !next.done; ) {
        // The request leaves in this turn. A dot command may read the same input, so it goes first.
        const isBulk =
          next.value.length >= minBulkItems && next.value.every((item) => 'sql' in item);
        const following = isBulk ? nextTurn().then(() => batches.next()) : undefined;
        // A bad chunk is reported only once the statements before it have run.
        following?.catch(() => {});
        await this.#runAll(next.value);
        if (this.#session.hasQuit) return;
        next = await (following ?? batches.next());
      }
    }).finally(() => void batches.return(undefined).catch(() => {}));
  }

  /** Like `read`, but for items that have already been parsed. */
  run(items: readonly ScriptItem[]): Promise<void> {
    return this.#orRollBack(() => this.#runAll(items));
  }

  async #orRollBack(work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      const { runner } = this.#session;
      if (runner.inTransaction && !this.#isInOuterTransaction) await runner.rollBack();
      throw error;
    }
  }

  async #runAll(items: readonly ScriptItem[]): Promise<void> {
    let held: Statement[] = [];
    let bytes = 0;
    for (const item of items) {
      const mayWait = 'sql' in item && this.#canBeBatched(item);
      if (!mayWait || bytes + item.sql.length > maxRequestBytes) {
        await this.#runTogether(held);
        held = [];
        bytes = 0;
      }
      if ('sql' in item) this.#checkEncoding(item);
      if (mayWait) {
        held.push(item);
        bytes += item.sql.length;
      } else await this.#runOne(item);
      if (this.#session.hasQuit) return;
    }
    await this.#runTogether(held);
  }

  #canBeBatched({ effects }: Statement): boolean {
    const isPlain = effects.returns === 'none' && effects.control === undefined;
    return isPlain && !this.#session.hasTimer;
  }

  #checkEncoding({ line, sql }: Statement): void {
    if (sql.includes(0)) {
      const problem =
        'the statement has a zero byte: the script is not text, or is partly in UTF-16';
      throw this.#located(new UsageError(problem), line, line);
    }
    if (this.#hasWarnedOfEncoding || isUtf8(sql)) return;
    this.#hasWarnedOfEncoding = true;
    say(
      this.#session.terminal,
      `warning: ${this.#describeLines(line, line)} has bytes that are not UTF-8, and they are stored as they are. If the script has another encoding, convert it, for example with \`iconv -f windows-1252 -t utf-8\``,
    );
  }

  async #runTogether(statements: readonly Statement[]): Promise<void> {
    for (let at = 0; at < statements.length; ) {
      const count =
        at + 1 < statements.length ? await this.#runSome(statements.slice(at)) : undefined;
      if (count === undefined) await this.#runOne(statements[at] as Statement);
      at += count ?? 1;
    }
  }

  /**
   * Returns the number of statements that ran, or undefined if they have to be sent one at a time.
   */
  async #runSome(statements: readonly Statement[]): Promise<number | undefined> {
    const session = this.#session;
    const progress = await session.runner.runTogether(statements, session.limit());
    if (progress?.error === undefined) return progress?.count;
    const { count, error } = progress;
    if (this.#skips(statements[count], error)) return count + 1;
    // If the outcome is unknown, any number of these statements may have been committed, so report
    // the whole range.
    const isInDoubt = error instanceof ClientError && error.code === 'leadershipLost';
    const [from, to] = isInDoubt ? [0, -1] : [count, count];
    throw this.#located(error, statements.at(from)?.line ?? 1, statements.at(to)?.line ?? 1);
  }

  async #runOne(item: ScriptItem): Promise<void> {
    try {
      if ('sql' in item) await this.#session.run(item);
      else await this.#runCommand(item.command);
    } catch (error) {
      if ('sql' in item && this.#skips(item, error)) return;
      throw this.#located(error, item.line, item.line);
    } finally {
      this.#isInOuterTransaction &&= this.#session.runner.inTransaction;
    }
  }

  /** Returns true, with a warning, if the script can continue without a statement that failed. */
  #skips(statement: Statement | undefined, error: unknown): boolean {
    if (statement === undefined || !(error instanceof ClientError)) return false;
    const { line, sql } = statement;
    const table = dispensableTableOf(sql.toString('latin1', 0, 64), error.message);
    if (table === undefined) return false;
    if (!this.#skipped.has(table)) {
      const warning = `skipping statements for ${table}, because SQLite manages its internal tables itself`;
      say(this.#session.terminal, `warning: ${this.#describeLines(line, line)}: ${warning}`);
    }
    this.#skipped.add(table);
    return true;
  }

  /** Adds the affected line numbers to an error's message. */
  #located(error: unknown, from: number, to: number): unknown {
    if (!isExpected(error)) return error;
    if (error instanceof ClientError) error.message += hintOfForeignKeys(error, to > 1);
    if (to > 1 || this.#file !== undefined) {
      error.message = `${this.#describeLines(from, to)}: ${error.message}`;
    }
    return error;
  }

  #describeLines(from: number, to: number): string {
    const lines = from === to ? `line ${to}` : `lines ${from} to ${to}`;
    return this.#file === undefined ? lines : `${this.#file}, ${lines}`;
  }
}

async function* itemsIn(chunks: Chunks): AsyncGenerator<ScriptItem[]> {
  const reader = new ScriptReader();
  for await (const chunk of scriptBytes(chunks)) yield reader.push(chunk);
  yield reader.end();
}

const orderOfDumps =
  'a dump that fills a table before the one that it refers to needs "PRAGMA foreign_keys=OFF;" as its first line';

/**
 * Returns a hint to append to a foreign key error. dqlited enforces foreign keys by default and
 * `sqlite3` does not, so an SQL dump that lists child tables before their parents may load in
 * `sqlite3` but fail here.
 */
function hintOfForeignKeys({ message, wire }: ClientError, isScript: boolean): string {
  if (message.includes('foreign_keys')) return '';
  // SQLite prefixes a missing table's name with the schema ("main.") if a foreign key or a trigger
  // refers to the table, so this error may be due to a foreign key.
  if (message.startsWith('no such table: main.')) return `; foreign keys are on: ${orderOfDumps}`;
  return isScript && wire === sqliteConstraintForeignkey ? `; ${orderOfDumps}` : '';
}
