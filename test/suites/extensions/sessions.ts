import type { Test } from 'tap';
import { SqlConnection } from '../../support/sql-connection.ts';

export const endless = 'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c)';
/** Too long for the main thread. */
export const long = 'SELECT count(*) FROM generate_series(1, 500000)';

/** Opens a connection until the test ends. `ask` runs a query, and returns its values as text. */
export async function sessionOn(t: Test, { port }: { port: number }, database = 'app') {
  const connection = await SqlConnection.open(port, database, 3_600_000);
  t.teardown(() => connection.close());
  return {
    exec: (sql: string) => connection.exec(sql),
    ask: async (sql: string) => String(await connection.query(sql)),
  };
}
