import { textOfName } from '../protocol/kinds.ts';
import { Connection } from '../wire/connection.ts';
import type { Dial } from '../wire/socket.ts';

/** An entry in a server's list of databases. */
export interface ListedDatabase {
  readonly name: string;
  /**
   * The name decoded as Latin-1. Unlike `name`, this is lossless even if the name is not valid
   * UTF-8.
   */
  readonly exactName: string;
  readonly sizeBytes: number;
  /** The size without free pages, if the schemas were requested and the server reports it. */
  readonly usedBytes: number | undefined;
  /**
   * The time of the last write, in Unix milliseconds, or undefined if there has been none since the
   * server started.
   */
  readonly writtenMs: number | undefined;
  readonly tables: number;
  /** A fingerprint of the schema, if it was requested and the server can read the schema. */
  readonly schema: string | undefined;
}

/**
 * Lists the databases on the server at `address`, sorted by name. The server need not be the
 * leader.
 */
export async function listDatabases(
  address: string,
  signal: AbortSignal | undefined,
  dial: Dial,
): Promise<readonly ListedDatabase[]> {
  const connection = await Connection.open(address, signal, dial);
  return listDatabasesOn(connection, signal).finally(() => connection.close());
}

/** Like `listDatabases`, on an open connection. */
export async function listDatabasesOn(
  connection: Connection,
  signal: AbortSignal | undefined,
  withSchemas = false,
): Promise<readonly ListedDatabase[]> {
  connection.send({ kind: 'list', format: withSchemas ? 4n : 2n });
  let response = await connection.receive(signal);
  // A server that does not know a format answers in the first one.
  const isOlder = withSchemas && response.kind === 'databases';
  if (isOlder) {
    connection.send({ kind: 'list', format: 3n });
    response = await connection.receive(signal);
  }
  const detailed = isOlder ? 'databasesWithSchemas' : 'databasesWithUsedBytes';
  const kind = withSchemas ? detailed : 'databasesWithTables';
  const { databases } = connection.expect(response, kind);
  const listed = databases.map((database) => ({
    name: textOfName(database.name),
    exactName: database.name,
    sizeBytes: database.sizeBytes,
    usedBytes: 'usedBytes' in database ? Number(database.usedBytes) : undefined,
    writtenMs: database.writtenMs === 0 ? undefined : database.writtenMs,
    tables: database.tables,
    schema: ('schema' in database && String(database.schema)) || undefined,
  }));
  return listed.sort((a, b) => (a.name < b.name ? -1 : 1));
}
