/** One version of a database. It must stay readable until the generator that reads it has ended. */
export interface Pages {
  readonly version: number;
  readonly pageCount: number;
  /** Copies pages to `target` from `offset` on. Undefined: it is done. */
  copyPages(
    numbers: readonly number[],
    target: Uint8Array,
    offset: number,
  ): Promise<unknown> | undefined;
}

/** Generators yield this between their results. A promise: await it before the next step. Undefined: a moment at which the caller may give way. */
export type Wait = Promise<unknown> | undefined;

/** The pages are not what the schema says. A client can cause this with `PRAGMA writable_schema`. */
export class DamagedDatabaseError extends Error {
  override readonly name = 'DamagedDatabaseError';

  constructor(reason: string) {
    super(`the database is malformed: ${reason}`);
  }
}
