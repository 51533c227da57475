import type { Logger } from '../../base/logger.ts';
import type { Remote } from '../../threads/remote.ts';

type Fields = Record<string, unknown>;

type MainLogger = Remote<Omit<Logger, 'child'>>;

/** From the most to the fewest lines. No line has the level `trace`. */
const levels: readonly string[] = ['trace', 'debug', 'info', 'warn', 'error'];

/** Sends the log lines of the Raft thread to the main thread, which writes them. */
export class ThreadLogger implements Logger {
  readonly #main: MainLogger;
  readonly #fields: Fields;
  /** Lines below this level are dropped here. The loggers that `child` has made share it. */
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
    this.#main.tell(level, { ...this.#fields, ...fields }, message);
  }
}
