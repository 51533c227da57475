/**
 * One version of a database. It must remain readable until the generator that reads it has
 * completed.
 */
export interface Pages {
  readonly version: number;
  readonly pageCount: number;
  /**
   * Copies pages into `target`, starting at `offset`. Returns undefined if the copy completed
   * synchronously.
   */
  copyPages(
    numbers: readonly number[],
    target: Uint8Array,
    offset: number,
  ): Promise<unknown> | undefined;
}

/**
 * The value that a generator yields when it needs to pause rather than produce a result. A promise
 * must be awaited before the generator is resumed. Undefined marks a point at which the caller may
 * yield to the event loop.
 */
export type Wait = Promise<unknown> | undefined;

/**
 * Thrown when the pages do not match the schema. A client can cause this with
 * `PRAGMA writable_schema`.
 */
export class DamagedDatabaseError extends Error {
  override readonly name = 'DamagedDatabaseError';

  constructor(reason: string) {
    super(`the database is malformed: ${reason}`);
  }
}
