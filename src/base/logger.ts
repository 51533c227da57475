type Fields = Record<string, unknown>;

/**
 * The subset of pino's interface that dqlited uses. Keep messages constant, and pass variable
 * values as fields.
 */
export interface Logger {
  debug(fields: Fields, message: string): void;
  info(fields: Fields, message: string): void;
  warn(fields: Fields, message: string): void;
  error(fields: Fields, message: string): void;
  /** Returns a logger that adds `fields` to every line. */
  child(fields: Fields): Logger;
}

/** A logger that discards everything, for tests. */
export const nullLogger: Logger = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
  child: () => nullLogger,
};
