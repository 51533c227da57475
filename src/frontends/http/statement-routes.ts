import { type Identity, readerOf, sees } from '../../gateway/ports/access.ts';
import type { Operations } from '../../observe/operations.ts';
import { nameOfText } from '../../protocol/kinds.ts';
import {
  type StatementQuery,
  type StatementSort,
  statementSorts,
} from '../../protocol/statement-statistics.ts';
import type { Exchange } from './exchange.ts';
import { HttpError, malformed } from './http-error.ts';
import type { Route } from './route.ts';

const defaultLimit = 100;

/** Returns the routes that read and reset the cluster's statement statistics. */
export function statementRoutes(operations: Operations): readonly Route[] {
  const path = '/api/statements';
  const read = async (exchange: Exchange): Promise<void> => {
    const { identity } = exchange;
    const query = queryOf(exchange);
    if (query.database !== undefined && !sees(identity, query.database)) {
      throw refusal(identity, 'see', query.database);
    }
    exchange.json(await operations.statements(query, (database) => sees(identity, database)));
  };
  const reset = async (exchange: Exchange): Promise<void> => {
    const { identity } = exchange;
    const database = databaseOf(exchange);
    const mayWrite = (name: string): boolean => readerOf(identity, nameOfText(name)) === undefined;
    const isAdministrator = identity.rights?.changesCluster !== false;
    if (database !== undefined && !isAdministrator && !mayWrite(database)) {
      throw refusal(identity, 'reset', database);
    }
    const visible = new Set<string>();
    const owns = (name: string): boolean => {
      if (sees(identity, name)) visible.add(name);
      return mayWrite(name);
    };
    const result = await operations.resetStatements(database, isAdministrator ? undefined : owns);
    const kept = [...visible].filter((name) => !mayWrite(name));
    if (kept[0] !== undefined && kept.length === visible.size)
      throw refusal(identity, 'reset', kept[0]);
    exchange.json(kept.length === 0 ? result : { ...result, kept });
  };
  return [
    { method: 'GET', path, needs: 'login', handle: read },
    { method: 'DELETE', path, needs: 'login', handle: reset },
  ];
}

function queryOf(exchange: Exchange): StatementQuery {
  const sort = exchange.query.get('sort') ?? 'total';
  if (!Object.hasOwn(statementSorts, sort)) {
    throw malformed(`sort must be one of ${Object.keys(statementSorts).join(', ')}`);
  }
  const limit = exchange.query.get('limit') ?? String(defaultLimit);
  if (!/^[1-9]\d{0,14}$/.test(limit)) throw malformed('limit must be a positive whole number');
  return { database: databaseOf(exchange), sort: sort as StatementSort, limit: Number(limit) };
}

function databaseOf({ query }: Exchange): string | undefined {
  const database = query.get('database') ?? undefined;
  // Between servers, an empty name means all databases, and a NUL ends the name.
  if (database === '' || database?.includes('\0')) throw malformed('database is not a valid name');
  return database;
}

function refusal({ name }: Identity, action: 'see' | 'reset', database: string): HttpError {
  const message = `${name} may not ${action} the statements of the database ${database}`;
  return new HttpError(403, 'NOT_ALLOWED', message);
}
