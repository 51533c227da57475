import { type Identity, sees } from '../../gateway/access/access.ts';
import type { Shared } from '../../gateway/sessions/shared.ts';
import { type Health, withoutSql } from '../../observe/health.ts';
import { mayWrite } from '../../observe/operation-requests.ts';
import {
  type OperationRow,
  Refusal,
  type Run,
  type Visibility,
} from '../../observe/operation-row.ts';
import { type OperationName, type Operations, operationTable } from '../../observe/operations.ts';
import type { Exchange } from './exchange.ts';
import { HttpError } from './http-error.ts';
import type { Route } from './route.ts';

/** Returns the routes with which operators inspect and control the server at `address`. */
export function operationsRoutes(
  operations: Operations,
  shared: Shared,
  address: string,
): readonly Route[] {
  return [
    ...Object.entries(operationTable).map(([name, row]) => {
      const run = operations[name as OperationName] as Run<unknown[], unknown>;
      return routeOf(row as OperationRow, run.bind(operations), shared, address);
    }),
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
      path: '/api/me',
      needs: 'login',
      isDiagnostic: true,
      handle: (exchange) => {
        const { name, rights } = exchange.identity;
        const mayChange = rights === undefined || rights.changesCluster;
        const database = exchange.query.get('database');
        exchange.json({
          name,
          mayChange,
          mayCreate: mayChange || rights.manages !== undefined,
          mayWrite: database === null ? undefined : mayWrite(exchange.identity, database),
        });
      },
    },
  ];
}

function routeOf(
  row: OperationRow,
  run: Run<unknown[], unknown>,
  shared: Shared,
  address: string,
): Route {
  const {
    isDiagnostic = false,
    method = 'GET',
    needs,
    path,
    serve,
    textType,
    wantsIdentity = false,
  } = row;
  const handle = async (exchange: Exchange): Promise<void> => {
    try {
      const { identity, names, query } = exchange;
      const request = {
        identity,
        names,
        query,
        shortText: () => exchange.shortText(),
        visibility: () => visibilityFor(identity, shared),
      };
      const result = await (serve?.(run, request, address) ?? run());
      if (textType === undefined) exchange.json(result);
      else exchange.send(String(result), textType);
    } catch (error) {
      if (error instanceof Refusal) throw new HttpError(error.status, error.code, error.message);
      throw error;
    }
  };
  return { method, path, needs, isDiagnostic, wantsIdentity, handle };
}

/**
 * A token is for one database, whereas other permissions are for a name. A server that lags may have
 * missed a drop, so it shows a token's holder nothing about any database.
 */
async function visibilityFor(identity: Identity, shared: Shared): Promise<Visibility> {
  const isTrusted =
    identity.proof !== 'token' || sees(identity, undefined) || (await shared.provesCurrent());
  return ({ database, isOutdated }) =>
    sees(identity, isTrusted && !isOutdated ? database : undefined);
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
