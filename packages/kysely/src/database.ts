/** A value to bind to a `?` parameter. */
export type Parameter = null | undefined | boolean | number | bigint | string | Date | Uint8Array;

/** The result of a query. */
export interface RunResult<T extends object> {
  readonly rows: T[];
  readonly rowsAffected: number;
  readonly lastInsertId: number | bigint | undefined;
}

/** The query methods shared by databases, transactions and sessions. */
export interface Queries {
  run<T extends object>(
    sql: string,
    parameters: readonly Parameter[],
    options?: { readonly isolated: boolean },
  ): Promise<RunResult<T>>;
  query<T extends object>(sql: string, parameters: readonly Parameter[]): AsyncIterable<T>;
}

/** A session with a dedicated connection. */
export interface Session extends Queries {
  release(): void;
}

/**
 * The subset of `Database` that the dialect needs. The object may come from `@dqlited/client`,
 * `dqlited` or `dqlited/server`.
 */
export interface DqliteDatabase extends Queries {
  transaction<T>(
    run: (transaction: Queries) => Promise<T>,
    options: {
      readonly mode: 'immediate' | 'deferred';
      readonly readOnly: boolean;
      readonly repeat: boolean;
    },
  ): Promise<T>;
  reserve(): Promise<Session>;
  close(): void;
}
