import { errorTable } from '../base/error-table.ts';
import { textOfName } from '../protocol/kinds.ts';
import type { ResponseOf } from '../protocol/responses.ts';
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

export interface ListOptions {
  readonly withSchemas?: boolean;
  /** Lists only the databases after this `exactName`. */
  readonly after?: string | undefined;
  /** Lists no more than this many. A server of 0.9.0 or earlier ignores the limit. */
  readonly limit?: number;
}

/** The number of databases in one response, which the server encodes without a pause. */
export const databasesPerList = 5000;

/**
 * Lists the databases on the server at `address`, sorted by name. The server need not be the
 * leader.
 */
export async function listDatabases(
  address: string,
  signal: AbortSignal | undefined,
  dial: Dial,
  options?: ListOptions,
): Promise<readonly ListedDatabase[]> {
  const connection = await Connection.open(address, signal, dial);
  return listDatabasesOn(connection, signal, options).finally(() => connection.close());
}

/** Like `listDatabases`, on an open connection. */
export async function listDatabasesOn(
  connection: Connection,
  signal: AbortSignal | undefined,
  { withSchemas = false, after = '', limit = Number.POSITIVE_INFINITY }: ListOptions = {},
): Promise<readonly ListedDatabase[]> {
  const format = withSchemas ? 4n : 2n;
  const listed: ListedDatabase[] = [];
  while (listed.length < limit) {
    const size = Math.min(databasesPerList, limit - listed.length);
    connection.send({
      kind: 'listPage',
      format,
      limit: size,
      after: listed.at(-1)?.exactName ?? after,
    });
    const response = await connection.receive(signal);
    if (response.kind === 'failure' && response.code === errorTable.unrecognizedSchema.wire) {
      const all = await listAtOnce(connection, signal, format);
      return all.filter(({ exactName }) => exactName > after);
    }
    const kind = withSchemas ? 'databasesWithUsedBytes' : 'databasesWithTables';
    const { databases } = connection.expect(response, kind);
    listed.push(...databases.map(listedOf));
    if (databases.length < size) break;
  }
  return listed;
}

/** Asks a server that has no pages. */
async function listAtOnce(
  connection: Connection,
  signal: AbortSignal | undefined,
  format: bigint,
): Promise<ListedDatabase[]> {
  connection.send({ kind: 'list', format });
  let response = await connection.receive(signal);
  // A server that does not know a format answers in the first one.
  const isOlder = format === 4n && response.kind === 'databases';
  if (isOlder) {
    connection.send({ kind: 'list', format: 3n });
    response = await connection.receive(signal);
  }
  const detailed = isOlder ? 'databasesWithSchemas' : 'databasesWithUsedBytes';
  const { databases } = connection.expect(
    response,
    format === 4n ? detailed : 'databasesWithTables',
  );
  return databases.map(listedOf).sort((a, b) => (a.exactName < b.exactName ? -1 : 1));
}

function listedOf(
  database: ResponseOf<'databasesWithTables'>['databases'][number],
): ListedDatabase {
  return {
    name: textOfName(database.name),
    exactName: database.name,
    sizeBytes: database.sizeBytes,
    usedBytes: 'usedBytes' in database ? Number(database.usedBytes) : undefined,
    writtenMs: database.writtenMs === 0 ? undefined : database.writtenMs,
    tables: database.tables,
    schema: ('schema' in database && String(database.schema)) || undefined,
  };
}
