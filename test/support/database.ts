import { type ConnectOptions, connect, type Database } from '../../src/client/index.ts';
import type { Owner } from './test-cluster.ts';

/** Connects the TypeScript client to a database, and closes it when the test ends. */
export async function databaseFor(
  t: Owner,
  servers: readonly string[],
  name: string,
  options: Partial<ConnectOptions> = {},
): Promise<Database> {
  const database = await connect({ servers, database: name, ...options });
  t.teardown(() => database.close());
  return database;
}
