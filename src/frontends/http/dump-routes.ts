import { checkExists } from '../../admin/check-exists.ts';
import { type DumpSource, dumpAsSql } from '../../formats/sql-dump.ts';
import { noParameters } from '../../protocol/parameters.ts';
import { giveWay } from '../../runtime/slices/time-slice.ts';
import { ClientSession } from '../../sessions/client-session.ts';
import { noReader } from '../../sessions/wire-session.ts';
import { type DatabaseRoutesDependencies, withDatabases } from './database-routes.ts';
import type { Exchange } from './exchange.ts';
import { belowDatabases, type LibsqlDependencies, openingOf } from './libsql/libsql-routes.ts';
import { failureOf } from './plain/failure.ts';
import type { Route } from './route.ts';
import { AnswerSize } from './sql/answer-size.ts';
import { whileConnected } from './sql/while-connected.ts';
import { untilRead } from './until-read.ts';

type DumpDependencies = LibsqlDependencies & DatabaseRoutesDependencies;

/** A database as a script of SQL, which shows one moment. After a failure the connection is cut, and the script lacks its COMMIT. */
export function dumpRoutes(deps: DumpDependencies): readonly Route[] {
  const handle = (exchange: Exchange): Promise<void> => answerDump(exchange, deps);
  return belowDatabases<Route>([
    { method: 'GET', path: '/dump', leavesName: true, needs: 'login', handle },
  ]);
}

async function answerDump(exchange: Exchange, deps: DumpDependencies): Promise<void> {
  const { memory, query, response } = exchange;
  const preserve = query.get('preserve_row_ids') ?? 'false';
  const opening = openingOf(exchange, deps);
  const session = new ClientSession(deps.sessions, opening);
  const size = new AnswerSize(deps.maxAnswerBytes, memory);
  const source: DumpSource = {
    async query(sql, onRow) {
      size.begin(sql);
      await session.run(sql, noParameters, {
        take: (batch) =>
          size.whileSending(batch, async () => {
            for (const row of batch.rows) await onRow(row);
          }),
        restart: () => false,
      });
    },
    checkEmpty: () =>
      withDatabases(exchange, deps, (databases) => checkExists(databases, opening.database)),
    async write(piece) {
      if (!response.headersSent) response.setHeader('content-type', 'text/plain; charset=utf-8');
      if (!response.write(piece)) await untilRead(response);
      await giveWay(piece.length);
    },
  };
  try {
    await whileConnected(exchange, session, async () => {
      await session.run('BEGIN', noParameters, noReader);
      await dumpAsSql(source, { tables: [], preservesRowids: !/^(false|0)$/i.test(preserve) });
    });
    response.end();
  } catch (error) {
    throw failureOf(error);
  } finally {
    session.close();
  }
}
