import { type DumpSource, dumpAsSql } from '../../formats/sql-dump.ts';
import { noParameters } from '../../protocol/parameters.ts';
import { giveWay } from '../../runtime/slices/time-slice.ts';
import { ClientSession } from '../../sessions/client-session.ts';
import { noReader } from '../../sessions/wire-session.ts';
import type { Exchange } from './exchange.ts';
import { malformed } from './http-error.ts';
import { belowDatabases, type LibsqlDependencies, openingOf } from './libsql/libsql-routes.ts';
import { failureOf } from './plain/failure.ts';
import type { Route } from './route.ts';
import { AnswerSize } from './sql/answer-size.ts';
import { whileConnected } from './sql/while-connected.ts';
import { untilRead } from './until-read.ts';

/** A database as a script of SQL, which shows one moment. After a failure the connection is cut, and the script lacks its COMMIT. */
export function dumpRoutes(deps: LibsqlDependencies): readonly Route[] {
  const handle = (exchange: Exchange): Promise<void> => answerDump(exchange, deps);
  return belowDatabases<Route>([
    { method: 'GET', path: '/dump', leavesName: true, needs: 'login', handle },
  ]);
}

async function answerDump(exchange: Exchange, deps: LibsqlDependencies): Promise<void> {
  const { memory, query, response } = exchange;
  if (query.get('preserve_row_ids') === 'true') {
    throw malformed(
      'a script keeps only row ids that are a column: `dqlited dump` makes an exact copy',
    );
  }
  const session = new ClientSession(deps.sessions, openingOf(exchange, deps));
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
    async write(piece) {
      if (!response.headersSent) response.setHeader('content-type', 'text/plain; charset=utf-8');
      if (!response.write(piece)) await untilRead(response);
      await giveWay(piece.length);
    },
  };
  try {
    await whileConnected(exchange, session, async () => {
      await session.run('BEGIN', noParameters, noReader);
      await dumpAsSql(source, []);
    });
    response.end();
  } catch (error) {
    throw failureOf(error);
  } finally {
    session.close();
  }
}
