import { isExpected } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import type { Remote } from '../../runtime/rpc/remote.ts';

type Fields = Record<string, unknown>;

type MainLogger = Remote<Omit<Logger, 'child'>>;

/** Ordered from most to least verbose. Nothing is logged at the `trace` level. */
const levels: readonly string[] = ['trace', 'debug', 'info', 'warn', 'error'];

/** Forwards the Raft thread's log messages to the main thread, which writes them. */
export class ThreadLogger implements Logger {
  readonly #main: MainLogger;
  readonly #fields: Fields;
  /** Messages below this level are dropped locally. Shared with the loggers created by `child`. */
  readonly #lowest: { index: number };

  constructor(main: MainLogger, fields: Fields = {}, lowest = { index: 0 }) {
    this.#main = main;
    this.#fields = fields;
    this.#lowest = lowest;
  }

  setLevel(level: string): void {
    this.#lowest.index = level === 'silent' ? levels.length : levels.indexOf(level);
  }

  debug(fields: Fields, message: string): void {
    this.#log('debug', fields, message);
  }

  info(fields: Fields, message: string): void {
    this.#log('info', fields, message);
  }

  warn(fields: Fields, message: string): void {
    this.#log('warn', fields, message);
  }

  error(fields: Fields, message: string): void {
    this.#log('error', fields, message);
  }

  child(fields: Fields): Logger {
    return new ThreadLogger(this.#main, { ...this.#fields, ...fields }, this.#lowest);
  }

  #log(level: Exclude<keyof Logger, 'child'>, fields: Fields, message: string): void {
    if (levels.indexOf(level) < this.#lowest.index) return;
    // An error loses its code on the way, and would then be logged like a bug, with its stack.
    const { err } = fields;
    const expected = isExpected(err) && { err: { code: err.code, message: err.message } };
    this.#main.tell(level, { ...this.#fields, ...fields, ...expected }, message);
  }
}
