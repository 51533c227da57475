import { isUtf8 } from 'node:buffer';
import { isExpected, UsageError } from '../../base/errors.ts';
import { dispensableTableOf } from '../../base/internal-tables.ts';
import { ClientError } from '../../wire/client-error.ts';
import { say } from '../output/terminal.ts';
import { readAhead } from './read-ahead.ts';
import { type Chunks, scriptBytes } from './script-encoding.ts';
import { type ScriptItem, ScriptReader, type Statement } from './script-reader.ts';
import type { ShellSession } from './shell-session.ts';
import { canBeBatched, StatementSender } from './statement-sender.ts';

const sqliteConstraintForeignkey = 787;

/**
 * Runs a script from an argument, stdin, a `.read` file or a line of the shell. It stops at the
 * first error, and rolls back any transaction that it began.
 */
export class Script {
  readonly #session: ShellSession;
  readonly #sender: StatementSender;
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
    this.#sender = new StatementSender(session.runner);
    this.#file = file;
    this.#isInOuterTransaction = session.runner.inTransaction;
  }

  /**
   * Runs the script as it is being read. If it ends early, a read of `chunks` may still be pending.
   * @throws the first error, with its line number in the message
   */
  read(chunks: Chunks): Promise<void> {
    return this.#orRollBack(async () => {
      for await (const items of readAhead(itemsIn(chunks))) {
        await this.#runAll(items);
        if (this.#session.hasQuit) return;
      }
    });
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
    for (const item of items) {
      if ('sql' in item && this.#mayWait(item)) {
        held.push(item);
        continue;
      }
      await this.#runTogether(held);
      held = [];
      if ('sql' in item) this.#checkEncoding(item);
      await this.#runOne(item);
      if (this.#session.hasQuit) return;
    }
    await this.#runTogether(held);
  }

  #mayWait(statement: Statement): boolean {
    const { row, sql } = statement;
    if (!canBeBatched(statement) || this.#session.hasTimer) return false;
    if (this.#session.writeCounts?.skips(statement) === false) return false;
    return (row !== undefined || !sql.includes(0)) && (this.#hasWarnedOfEncoding || isUtf8(sql));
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
      const count = await this.#runSome(statements, at);
      if (count === undefined) await this.#runOne(statements[at] as Statement);
      at += count ?? 1;
    }
  }

  /** Returns the number of statements that ran, or undefined if the first must be sent on its own. */
  async #runSome(statements: readonly Statement[], start: number): Promise<number | undefined> {
    const progress = await this.#sender.send(statements, start, this.#session.limit());
    if (progress?.error === undefined) return progress?.count;
    const { count, error, suspects = 1 } = progress;
    if (this.#skips(statements[start + count], error)) return count + 1;
    const lineAt = (at: number): number => statements[start + at]?.line ?? 1;
    throw this.#located(error, lineAt(count), lineAt(count + suspects - 1));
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
