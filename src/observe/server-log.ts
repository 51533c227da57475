import type { Logger } from '../base/logger.ts';
import { withoutSecrets } from '../base/secrets.ts';
import { loggable } from './log-fields.ts';

type Fields = Record<string, unknown>;

/** The part of pino that `ServerLog` writes to. */
export interface LogTarget extends Omit<Logger, 'child'> {
  level: string;
}

/** One line of the log. */
export type LogEntry = {
  /** Milliseconds since the epoch. */
  readonly at: number;
  readonly level: 'info' | 'warn' | 'error';
  readonly message: string;
  /** The fields of the line, as JSON. */
  readonly fields: string;
};

/** The number of recent lines to keep. */
const maxKept = 200;

/**
 * The server's logger. It redacts secrets, keeps the most recent lines for the console, and can
 * change its level at runtime.
 */
export class ServerLog implements Logger {
  readonly #target: LogTarget;
  readonly #fields: Fields;
  readonly #entries: LogEntry[];

  constructor(target: LogTarget, fields: Fields = {}, entries: LogEntry[] = []) {
    this.#target = target;
    this.#fields = fields;
    this.#entries = entries;
  }

  /** The most recent lines, newest first, regardless of the configured level. */
  get recent(): readonly LogEntry[] {
    return this.#entries.toReversed();
  }

  setLevel(level: string): void {
    this.#target.level = level;
  }

  debug(fields: Fields, message: string): void {
    const { level } = this.#target;
    if (level !== 'debug' && level !== 'trace') return;
    this.#target.debug(loggable({ ...this.#fields, ...fields }), withoutSecrets(message));
  }

  info(fields: Fields, message: string): void {
    this.#write('info', fields, message);
  }

  warn(fields: Fields, message: string): void {
    this.#write('warn', fields, message);
  }

  error(fields: Fields, message: string): void {
    this.#write('error', fields, message);
  }

  child(fields: Fields): Logger {
    return new ServerLog(this.#target, { ...this.#fields, ...fields }, this.#entries);
  }

  #write(level: LogEntry['level'], given: Fields, text: string): void {
    const fields = loggable({ ...this.#fields, ...given });
    const message = withoutSecrets(text);
    this.#target[level](fields, message);
    this.#entries.push({ at: Date.now(), level, message, fields: textOf(fields) });
    if (this.#entries.length > maxKept) this.#entries.shift();
  }
}

function textOf(fields: Fields): string {
  return JSON.stringify(fields, (_, value: unknown) => {
    if (value instanceof Error) return value.message;
    return typeof value === 'bigint' ? String(value) : value;
  });
}
