/** A value for a `?`. */
export type Parameter = null | undefined | boolean | number | bigint | string | Date | Uint8Array;

/** The result of a query. */
export interface RunResult<T extends object> {
  readonly rows: T[];
  readonly rowsAffected: number;
  readonly lastInsertId: number | bigint | undefined;
}

/** What runs the queries. */
export interface Queries {
  run<T extends object>(
    sql: string,
    parameters: readonly Parameter[],
    options?: { readonly isolated: boolean },
  ): Promise<RunResult<T>>;
  query<T extends object>(sql: string, parameters: readonly Parameter[]): AsyncIterable<T>;
}

/** A connection of its own. */
export interface Session extends Queries {
  release(): void;
}

/** What the dialect needs of a `Database`, whether it comes from `@dqlited/client`, from `dqlited` or from `dqlited/server`. */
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
