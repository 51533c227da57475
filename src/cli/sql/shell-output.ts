import { type FileHandle, open } from 'node:fs/promises';
import { Failure } from '../../base/errors.ts';
import { escapedLines } from '../../base/terminal-text.ts';
import {
  type RowFormat,
  type RowPrinter,
  type RowTarget,
  rowPrinter,
} from '../../formats/row-printers.ts';
import { print, rowsTo, type Terminal } from '../output/terminal.ts';
import { isLineMode, type LineMode, linePrinter } from './line-modes.ts';

export type Mode = RowFormat | LineMode;

/** Output to a file or a pipe is flushed after each statement, or once this much has been buffered. */
const writeBytes = 64 * 1024;

/** The output settings of `dqlited sql`, as controlled by `.mode`, `.headers` and `.output`. */
export class ShellOutput {
  mode: Mode;
  /** The table name used by the `insert` mode. */
  insertInto = 'table';
  /** Set by `.headers`. If undefined, the mode's default applies. */
  hasHeaders: boolean | undefined;
  /**
   * Whether the current mode prints a header row when `.headers` has not been set. As in `sqlite3`,
   * `.mode csv` prints none, whereas `--format csv` prints one.
   */
  modeHasHeaders = true;
  readonly #terminal: Terminal;
  #file: { readonly path: string; readonly handle: FileHandle } | undefined;
  #waiting: (string | Uint8Array)[] = [];
  #waitingLength = 0;

  constructor(terminal: Terminal, format: RowFormat) {
    this.#terminal = terminal;
    this.mode = format;
  }

  /** Returns a printer for the rows of one query. */
  printer(): RowPrinter {
    const location: RowTarget = this.#isOnTerminal()
      ? rowsTo(this.#terminal)
      : { write: (text) => this.write(text), isTerminal: false, dim: (text) => text };
    const target = { ...location, omitsHeader: !(this.hasHeaders ?? this.modeHasHeaders) };
    const { insertInto, mode } = this;
    return isLineMode(mode) ? linePrinter(mode, target, insertInto) : rowPrinter(mode, target);
  }

  /** Prints data. On a terminal, control characters are escaped, since the data is untrusted. */
  async write(data: string | Uint8Array): Promise<void> {
    if (this.#isOnTerminal())
      return print(this.#terminal, escapedLines(Buffer.from(data).toString()));
    if (data.length === 0) return;
    this.#waiting.push(data);
    this.#waitingLength += data.length;
    if (this.#waitingLength >= writeBytes) await this.flush();
  }

  #isOnTerminal(): boolean {
    return this.#file === undefined && this.#terminal.out.isTTY === true;
  }

  /** @throws Failure if the file cannot be written */
  async flush(): Promise<void> {
    if (this.#waitingLength === 0) return;
    const waiting = this.#waiting;
    this.#waiting = [];
    this.#waitingLength = 0;
    const bytes = waiting.every((one) => typeof one === 'string')
      ? Buffer.from(waiting.join(''))
      : Buffer.concat(waiting.map((one) => (typeof one === 'string' ? Buffer.from(one) : one)));
    const file = this.#file;
    if (file === undefined) return print(this.#terminal, bytes);
    await file.handle.writeFile(bytes).catch((error) => unwritable(file.path, error));
  }

  /**
   * Redirects further output to a file, truncating it, or back to stdout if `path` is undefined.
   */
  async sendTo(path: string | undefined): Promise<void> {
    try {
      await this.flush();
    } finally {
      await this.#file?.handle.close();
      this.#file = undefined;
    }
    if (path === undefined) return;
    this.#file = { path, handle: await open(path, 'w').catch((error) => unwritable(path, error)) };
  }
}

function unwritable(path: string, error: Error): never {
  throw new Failure(`${path} cannot be written: ${error.message.split(',')[0]}`);
}
