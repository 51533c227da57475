import { Connection } from '../../packages/client/src/connection.ts';
import type { Dial } from '../../packages/client/src/socket.ts';
import { textOfName } from '../protocol/kinds.ts';

/** A database, as a server lists it. */
export interface ListedDatabase {
  readonly name: string;
  /** The name with one character for each byte. Only this form is exact when the name is no UTF-8. */
  readonly exactName: string;
  readonly sizeBytes: number;
  /** Milliseconds since 1970. Undefined: nothing was written since the server has started. */
  readonly writtenMs: number | undefined;
  /** Undefined: the server is of an older release, which does not count them. */
  readonly tables: number | undefined;
}

/** The databases that the server at `address` has, by name. It need not be the leader. */
export async function listDatabases(
  address: string,
  signal: AbortSignal | undefined,
  dial: Dial,
): Promise<readonly ListedDatabase[]> {
  const connection = await Connection.open(address, signal, dial);
  try {
    connection.send({ kind: 'list', format: 2n });
    const answer = await connection.receive(signal);
    const { databases } =
      answer.kind === 'databases' ? answer : connection.expect(answer, 'databasesWithTables');
    const listed = databases.map((database) => ({
      name: textOfName(database.name),
      exactName: database.name,
      sizeBytes: database.sizeBytes,
      writtenMs: database.writtenMs === 0 ? undefined : database.writtenMs,
      tables: 'tables' in database ? Number(database.tables) : undefined,
    }));
    return listed.sort((a, b) => (a.name < b.name ? -1 : 1));
  } finally {
    connection.close();
  }
}
