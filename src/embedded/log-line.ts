/** An entry in a server's log. */
export interface LogLine {
  readonly level: 'debug' | 'info' | 'warn' | 'error';
  readonly message: string;
  /** The entry's structured fields. `err`, if present, is an Error. */
  readonly fields: { readonly [name: string]: unknown };
}
