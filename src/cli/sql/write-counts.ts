import { hasKeyword } from '../../base/sql-kinds.ts';
import { counted } from '../../base/trace.ts';
import { say, type Terminal } from '../output/terminal.ts';
import type { Statement } from './script-reader.ts';

/** A count takes a request and a line of its own, which would be too much for the rows of a dump. */
export const maxCountedInserts = 20;

/** Tells the user how many rows each write of a session has changed. */
export class WriteCounts {
  readonly #terminal: Terminal;
  readonly #prefix: string;
  #insertsLeft: number;

  constructor(terminal: Terminal, prefix = '', maxInserts = maxCountedInserts) {
    this.#terminal = terminal;
    this.#prefix = prefix;
    this.#insertsLeft = maxInserts;
  }

  /** Whether the statement goes uncounted, and may therefore share a request with others. */
  skips(statement: Statement): boolean {
    return this.#insertsLeft === 0 && insertsValues(statement);
  }

  /** @param rows the result of `SqlRunner.run` */
  report(statement: Statement, rows = 0): void {
    const { effects, line } = statement;
    if (!effects.changesRows || this.skips(statement)) return;
    this.#say(`${line > 1 ? `line ${line}: ` : ''}${counted(rows, 'row')} changed`);
    if (insertsValues(statement) && --this.#insertsLeft === 0)
      this.#say('any further INSERTs of values are not counted');
  }

  #say(text: string): void {
    // The line may hold a progress bar.
    if (this.#terminal.err.isTTY === true) this.#terminal.err.write('\r\u001b[K');
    say(this.#terminal, `(${this.#prefix}${text})`, 'dim');
  }
}

function insertsValues({ effects, row, sql }: Statement): boolean {
  return row !== undefined || (effects.inserts && !hasKeyword(sql, 'SELECT'));
}
