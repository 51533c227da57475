import { DqliteError } from '../../base/errors.ts';
import { successorOf } from '../../base/sorted-names.ts';
import { pageBytes } from '../../protocol/commands.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import { peekAt, usedBytesOf } from '../../replica/freed-pages.ts';
import { countTables } from '../../vfs/count-tables.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { waitForTurn } from '../waiting/waits.ts';

const formatWithTables = 2n;
const formatWithSchemas = 3n;
const formatWithUsedBytes = 4n;

/** How long the listing runs before it yields to other sessions. */
const timeSliceMs = 2;

/** Lists the databases that have committed data. */
export function* list(session: Session, request: RequestOf<'list'> | RequestOf<'listPage'>): Steps {
  const { format } = request;
  const page = request.kind === 'listPage' ? request : undefined;
  const { clock, machine, schemaFingerprintOf } = session.shared;
  const { rights } = session.identity;
  const withUsedBytes = format === formatWithUsedBytes;
  const withSchemas = withUsedBytes || format === formatWithSchemas;
  const withTables = withSchemas || format === formatWithTables;
  if (machine.restoring) throw DqliteError.of('busy');
  const databases = [];
  let sliceBeganAt = clock.now();
  for (const listed of machine.visibleReplicas({ first: page && successorOf(page.after) })) {
    if (databases.length === page?.limit) break;
    const { name } = listed.database;
    if (clock.now() - sliceBeganAt > timeSliceMs) {
      yield* session.task.pause((waiter) => waitForTurn(clock, waiter), undefined);
      sliceBeganAt = clock.now();
    }
    if (machine.restoring) throw DqliteError.of('busy');
    const replica = machine.replicas.get(name);
    if (!replica?.replicated || (rights !== undefined && rights.rightTo(name) === undefined))
      continue;
    const { database, lastWriteMs } = replica;
    databases.push({
      name,
      sizeBytes: database.committedPageCount * pageBytes,
      usedBytes: withUsedBytes ? usedBytesOf(database) : 0,
      writtenMs: lastWriteMs,
      tables: withTables ? countTables((page) => peekAt(database, page, database.committed)) : 0,
      schema: (withSchemas && schemaFingerprintOf?.(database)) || '',
    });
  }
  if (withUsedBytes) session.reply({ kind: 'databasesWithUsedBytes', databases });
  else if (withSchemas) session.reply({ kind: 'databasesWithSchemas', databases });
  else session.reply({ kind: withTables ? 'databasesWithTables' : 'databases', databases });
}
