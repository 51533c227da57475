// The requests with which the client and the commands manage databases. Each goes to the leader.

import { errorTable } from '../base/error-table.ts';
import type { UsagePage, UsageQuery, UsageTotals } from '../protocol/database-usage.ts';
import { nameOfText } from '../protocol/kinds.ts';
import type { Request } from '../protocol/requests.ts';
import type { Response, ResponseOf } from '../protocol/responses.ts';
import { ClientError } from '../wire/client-error.ts';
import type { Connection } from '../wire/connection.ts';
import type { Limit } from '../wire/deadline.ts';

type Leader = Pick<Connection, 'address' | 'ask'>;

/** Has the leader create, copy or drop a database, as the commands of those names do. */
export async function manage(
  leader: Leader,
  {
    action,
    name,
    source = '',
  }: { action: 'create' | 'copy' | 'drop'; name: string; source?: string },
  limit: Limit,
): Promise<void> {
  const names = { filename: nameOfText(name), source: nameOfText(source) };
  await askRecent(leader, { kind: 'manage', format: 0n, action, ...names }, 'empty', limit);
}

/** Revokes the tokens that have been issued so far for a database, or to a holder. */
export async function revokeTokens(
  leader: Leader,
  scope: 'database' | 'holder',
  name: string,
  limit: Limit,
): Promise<void> {
  const request = { kind: 'revoke', format: 0n, scope, name: nameOfText(name) } as const;
  await askRecent(leader, request, 'empty', limit);
}

/** Fetches a page of the databases that the client may see, with their usage. */
export async function fetchUsage(
  leader: Leader,
  query: UsageQuery,
  limit: Limit,
): Promise<UsagePage> {
  const request = { kind: 'usage', format: 0n, query: JSON.stringify(query) } as const;
  return JSON.parse((await askRecent(leader, request, 'report', limit)).report);
}

/**
 * Fetches the totals of the database that this connection has just dropped. Returns null if the leader
 * has none or cannot tell, because the drop has succeeded all the same.
 */
export async function fetchFinalTotals(leader: Leader, limit: Limit): Promise<UsageTotals | null> {
  try {
    const { report } = await leader.ask({ kind: 'finalUsage', format: 0n }, 'report', limit);
    return JSON.parse(report);
  } catch (error) {
    if (error instanceof ClientError) return null;
    throw error;
  }
}

/**
 * Fetches a database's settings, after applying `change` if it is given. Returns undefined if the
 * database does not exist.
 * @param format see `settingsFormats`
 */
export async function fetchSettings(
  leader: Leader,
  database: string,
  limit: Limit,
  change?: { readonly name: string; readonly value: string },
  format = 0n,
): Promise<Record<string, string> | undefined> {
  const named = { format, filename: nameOfText(database) };
  const request: Request = change
    ? { kind: 'changeSetting', ...named, ...change }
    : { kind: 'settings', ...named };
  try {
    const { settings } = await leader.ask(request, 'settings', limit);
    return Object.fromEntries(settings.map(({ name, value }) => [name, value]));
  } catch (error) {
    if (error instanceof ClientError && error.wire === errorTable.databaseNotFound.wire) return;
    throw error;
  }
}

async function askRecent<Kind extends Response['kind']>(
  leader: Leader,
  request: Request,
  kind: Kind,
  limit: Limit,
): Promise<ResponseOf<Kind>> {
  try {
    return await leader.ask(request, kind, limit);
  } catch (cause) {
    const { code, wire } = cause as ClientError;
    if (code !== 'protocol' && wire !== errorTable.unrecognizedSchema.wire) throw cause;
    const problem = `the leader runs a release before 0.8.0, or C dqlite: upgrade ${leader.address}`;
    throw new ClientError('misuse', problem, { cause });
  }
}
