import { checkExists } from '../../admin/check-exists.ts';
import { DqliteError, isCorruptionCode } from '../../base/errors.ts';
import { internalHint } from '../../base/sql-hints.ts';
import { type DumpSource, dumpAsSql } from '../../formats/sql-dump.ts';
import { noParameters } from '../../protocol/parameters.ts';
import { yieldIfSliceExpired } from '../../runtime/slices/time-slice.ts';
import { singleQuotedForDump } from '../../schema/single-quoted.ts';
import { ClientSession } from '../forwarding/client-session.ts';
import { noReader } from '../forwarding/wire-session.ts';
import { type DatabaseRoutesDependencies, withDatabases } from './database-routes.ts';
import type { Exchange } from './exchange.ts';
import { HttpError } from './http-error.ts';
import { type LibsqlDependencies, mountUnderDatabases, openingOf } from './libsql/libsql-routes.ts';
import { failureOf } from './plain/failure.ts';
import type { Route } from './route.ts';
import { ResponseSize } from './sql/response-size.ts';
import { whileConnected } from './sql/while-connected.ts';
import { untilDrained } from './until-drained.ts';

type DumpDependencies = LibsqlDependencies & DatabaseRoutesDependencies;

/** The script is sent in batches of this size, because a write to the socket costs more than a row. */
const batchBytes = 32 * 1024;

/**
 * Serves a consistent snapshot of a database as an SQL script. On failure the connection is
 * aborted, and the script lacks its final COMMIT. Damaged pages abort it only after the COMMIT, so
 * that the readable rows can be salvaged.
 */
export function dumpRoutes(deps: DumpDependencies): readonly Route[] {
  const handle = (exchange: Exchange): Promise<void> => serveDump(exchange, deps);
  return mountUnderDatabases<Route>([
    { method: 'GET', path: '/dump', allowsDatabaseName: true, needs: 'login', handle },
  ]);
}

async function serveDump(exchange: Exchange, deps: DumpDependencies): Promise<void> {
  const { memory, query } = exchange;
  const response = exchange.responseBody('text/plain; charset=utf-8');
  const preserve = query.get('preserve_row_ids') ?? 'false';
  const opening = await openingOf(exchange, deps);
  exchange.admit(opening.database, true);
  // As with the database's file, a suspension does not keep its managers from downloading it.
  const session = new ClientSession(deps.sessions, { ...opening, administers: true });
  const size = new ResponseSize(deps.maxResponseBytes, memory);
  let held: Buffer[] = [];
  let heldBytes = 0;
  const flush = async (): Promise<void> => {
    const batch = Buffer.concat(held);
    held = [];
    heldBytes = 0;
    if (batch.length > 0 && !response.write(batch)) await untilDrained(response);
  };
  const source: DumpSource = {
    async query(sql, onRow) {
      await flush();
      size.begin(sql);
      await session.run(
        internalHint + sql,
        noParameters,
        {
          take: (batch) =>
            size.whileSending(batch, async () => {
              for (const row of batch.rows) await onRow(row);
            }),
          restart: () => false,
        },
        'server',
      );
    },
    singleQuoted: () => singleQuotedForDump(source.query),
    isDamage: (error) => error instanceof DqliteError && isCorruptionCode(error.wire),
    checkEmpty: () =>
      withDatabases(exchange, deps, (databases) => checkExists(databases, opening.database)),
    async write(piece) {
      held.push(typeof piece === 'string' ? Buffer.from(piece) : piece);
      heldBytes += piece.length;
      if (heldBytes >= batchBytes) await flush();
      await yieldIfSliceExpired(piece.length);
    },
  };
  try {
    await whileConnected(exchange, session, async () => {
      await session.run(`${internalHint}BEGIN`, noParameters, noReader, 'server');
      const damaged = await dumpAsSql(source, {
        tables: [],
        preservesRowids: !/^(false|0)$/i.test(preserve),
      });
      await flush();
      if (damaged.length === 0) return;
      // Aborting discards whatever has not been sent yet.
      await new Promise((sent) => response.once('close', sent).write('\n', sent));
      throw new HttpError(500, 'SQLITE_CORRUPT', `the dump lacks rows of ${damaged.join(', ')}`);
    });
    response.end();
  } catch (error) {
    const failure = failureOf(error);
    // Opening a missing database would create it, which a read-only client may not do.
    if (failure.code === 'SQLITE_READONLY') await source.checkEmpty();
    throw failure;
  } finally {
    session.close();
  }
}
