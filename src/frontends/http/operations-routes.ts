import { type Identity, readerOf, sees } from '../../gateway/ports/access.ts';
import { type Health, withoutSql } from '../../observe/health.ts';
import { expositionType } from '../../observe/metrics/exposition.ts';
import type { Operations } from '../../observe/operations.ts';
import { nameOfText } from '../../protocol/kinds.ts';
import type { Exchange } from './exchange.ts';
import { HttpError } from './http-error.ts';
import type { Route } from './route.ts';
import { statementRoutes } from './statement-routes.ts';

/**
 * Returns the health and metrics routes, which monitoring systems read remotely without a login.
 */
function publicRoutes(operations: Operations): readonly Route[] {
  return [
    {
      method: 'GET',
      path: '/livez',
      needs: 'nothing',
      // Succeeds only if both the event loop and the Raft thread are responsive.
      handle: async (exchange) => {
        await operations.health(true);
        exchange.send('ok\n', 'text/plain; charset=utf-8');
      },
    },
    {
      method: 'GET',
      path: '/readyz',
      needs: 'nothing',
      handle: async (exchange) => {
        const health = await operations.health();
        // A healthy witness must pass the plain check, or an orchestrator's rolling update stalls.
        const refusesSql = exchange.query.has('sql') && (await operations.status()).isWitness;
        serveReady(exchange, refusesSql ? withoutSql(health) : health);
      },
    },
    {
      method: 'GET',
      path: '/api/health',
      needs: 'nothing',
      handle: async (exchange) =>
        exchange.json(await operations.health(exchange.query.has('local'))),
    },
    {
      method: 'GET',
      path: '/metrics',
      needs: 'nothing',
      handle: async (exchange) => exchange.send(await operations.metrics(), expositionType),
    },
  ];
}

/** Returns the read-only routes that back the console's views. */
function readingRoutes(operations: Operations): readonly Route[] {
  const read = (
    path: string,
    needs: Route['needs'],
    respond: (identity: Identity) => Promise<unknown>,
  ): Route => ({
    method: 'GET',
    path,
    needs,
    isDiagnostic: true,
    handle: async (exchange) => exchange.json(await respond(exchange.identity)),
  });
  return [
    read('/api/me', 'login', async ({ name, rights }) => ({
      name,
      mayChange: rights === undefined || rights.changesCluster,
    })),
    read('/api/status', 'login', async (identity) => {
      const status = await operations.status();
      return {
        ...status,
        databases: status.databases.filter((name) => sees(identity, name)),
        leases: status.leases?.filter(({ database }) => sees(identity, database)),
        statements: status.statements.filter(({ database }) => sees(identity, database)),
      };
    }),
    read('/api/overview', 'login', async (identity) => {
      const overview = await operations.overview();
      const bottlenecks = overview.bottlenecks?.filter(
        ({ database }) => database === undefined || sees(identity, database),
      );
      return { ...overview, bottlenecks };
    }),
    read('/api/load', 'login', () => operations.load()),
    read('/api/history', 'login', () => operations.history()),
    read('/api/databases', 'login', async (identity) =>
      (await operations.databases())
        .filter(({ name }) => sees(identity, name))
        .map((database) => ({
          ...database,
          mayWrite: readerOf(identity, nameOfText(database.name)) === undefined,
        })),
    ),
    read('/api/sessions', 'login', async (identity) =>
      (await operations.sessions()).filter(({ database }) => sees(identity, database)),
    ),
    read('/api/slow-statements', 'login', async (identity) =>
      (await operations.slowStatements()).filter(({ database }) => sees(identity, database)),
    ),
    read('/api/backups', 'login', () => operations.backups()),
    read('/api/log', 'admin', () => operations.log()),
    read('/api/settings', 'admin', () => operations.settings()),
  ];
}

/** Returns the HTTP routes with which operators inspect and control a server. */
export function operationsRoutes(operations: Operations): readonly Route[] {
  return [
    ...publicRoutes(operations),
    ...readingRoutes(operations),
    ...statementRoutes(operations),
    {
      method: 'PUT',
      path: '/api/backups/snapshots/:id',
      needs: 'admin',
      handle: async (exchange) => {
        const id = encodeURIComponent(exchange.names.id ?? '');
        exchange.json(await operations.backupSnapshot({ id, acknowledges: false }));
      },
    },
    {
      method: 'POST',
      path: '/api/sessions/:id/kill',
      isDiagnostic: true,
      needs: 'admin',
      handle: async (exchange) =>
        exchange.json(
          await operations.kill(Number(exchange.names.id ?? ''), exchange.identity.name),
        ),
    },
    {
      method: 'PUT',
      path: '/api/settings/:name',
      needs: 'admin',
      handle: async (exchange) => {
        const { name = '' } = exchange.names;
        const value = await exchange.shortText();
        const { problem } = await operations.change(name, value, exchange.identity.name);
        if (problem !== undefined) throw new HttpError(400, 'BAD_SETTING', problem);
        exchange.json({});
      },
    },
  ];
}

/**
 * Responds like the health endpoints of Kubernetes' own components, with one line per check if
 * `?verbose` is set or any check fails.
 */
function serveReady(exchange: Exchange, { ready, checks }: Health): void {
  const isVerbose = exchange.query.has('verbose') || !ready;
  const lines = checks.map(
    ({ name, ok, message }) => `[${ok ? '+' : '-'}]${name} ${ok ? 'ok' : 'failed'}: ${message}\n`,
  );
  const text = `${isVerbose ? lines.join('') : ''}${ready ? 'ready' : 'not ready'}\n`;
  exchange.send(text, 'text/plain; charset=utf-8', ready ? 200 : 503);
}
