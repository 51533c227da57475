import type { Logger } from '../../base/logger.ts';
import type { ThreadChannel } from './thread-channel.ts';
import type { FromRaft, LogLevel, ToRaft } from './thread-messages.ts';

type Fields = Record<string, unknown>;

/** From the most to the fewest lines. No line has the level `trace`. */
const levels: readonly string[] = ['trace', 'debug', 'info', 'warn', 'error'];

/** Sends the log lines of the Raft thread to the main thread, which writes them. */
export class ThreadLogger implements Logger {
  readonly #channel: ThreadChannel<FromRaft, ToRaft>;
  readonly #fields: Fields;
  /** Lines below this level are dropped here. The loggers that `child` has made share it. */
  readonly #lowest: { index: number };

  constructor(
    channel: ThreadChannel<FromRaft, ToRaft>,
    fields: Fields = {},
    lowest = { index: 0 },
  ) {
    this.#channel = channel;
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
    return new ThreadLogger(this.#channel, { ...this.#fields, ...fields }, this.#lowest);
  }

  #log(level: LogLevel, fields: Fields, message: string): void {
    if (levels.indexOf(level) < this.#lowest.index) return;
    this.#channel.post({ type: 'log', level, fields: { ...this.#fields, ...fields }, message });
  }
}
