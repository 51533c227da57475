// Parses and authorizes the HTTP requests that take more code than fits in `operationTable`.

import { type Identity, readerOf, sees } from '../gateway/access/access.ts';
import { nameOfText } from '../protocol/kinds.ts';
import {
  type StatementQuery,
  type StatementSort,
  statementSorts,
} from '../protocol/statement-statistics.ts';
import { areValidHosts } from '../security/certificates/holder.ts';
import type { InvitationMade, InvitationRequest } from '../security/certificates/invitations.ts';
import { type OperationRequest, Refusal, type Visibility } from './operation-row.ts';
import type { DatabaseQuery } from './status.ts';

const defaultLimit = 100;

/** Returns true if the user may write to the database. */
export function mayWrite(identity: Identity, database: string): boolean {
  return readerOf(identity, nameOfText(database)) === undefined;
}

/** Returns the items of a list that the user may see. */
export async function serveVisible(
  list: () => Promise<readonly Parameters<Visibility>[0][]>,
  { visibility }: OperationRequest,
): Promise<object> {
  const isVisible = await visibility();
  return (await list()).filter(isVisible);
}

/** Resets the statement statistics of the requested databases that the user may write to. */
export async function serveReset(
  reset: (database?: string, owns?: (database: string) => boolean) => Promise<object>,
  { identity, query }: OperationRequest,
): Promise<object> {
  const database = databaseOf(query);
  if (identity.rights?.changesCluster !== false) return reset(database);
  if (database !== undefined && !mayWrite(identity, database))
    throw refusal(identity, 'reset', database);
  const visible = new Set<string>();
  const result = await reset(database, (name) => {
    if (sees(identity, name)) visible.add(name);
    return mayWrite(identity, name);
  });
  const kept = [...visible].filter((name) => !mayWrite(identity, name));
  if (kept[0] === undefined) return result;
  if (kept.length === visible.size) throw refusal(identity, 'reset', kept[0]);
  return { ...result, kept };
}

/** Parses a request for statement statistics, and checks that the user may see its database. */
export function statementQuery({ identity, query }: OperationRequest): StatementQuery {
  const sort = query.get('sort') ?? 'total';
  if (!Object.hasOwn(statementSorts, sort)) {
    throw malformed(`sort must be one of ${Object.keys(statementSorts).join(', ')}`);
  }
  const limit = query.get('limit') ?? String(defaultLimit);
  if (!/^[1-9]\d{0,14}$/.test(limit)) throw malformed('limit must be a positive whole number');
  const database = databaseOf(query);
  if (database !== undefined && !sees(identity, database)) throw refusal(identity, 'see', database);
  return { database, sort: sort as StatementSort, limit: Number(limit) };
}

/** @throws Refusal */
export function databaseQuery({ query }: OperationRequest): DatabaseQuery {
  const { after, limit, prefix } = Object.fromEntries(query);
  if (!/^\d{1,15}$/.test(limit ?? '0')) throw malformed('limit must be a whole number');
  return { after, prefix, limit: limit === undefined ? undefined : Number(limit) };
}

function databaseOf(query: URLSearchParams): string | undefined {
  const database = query.get('database') ?? undefined;
  // Between servers, an empty name means all databases, and a NUL ends the name.
  if (database === '' || database?.includes('\0')) throw malformed('database is not a valid name');
  return database;
}

function refusal({ name }: Identity, action: 'see' | 'reset', database: string): Refusal {
  const message = `${name} may not ${action} the statements of the database ${database}`;
  return new Refusal(403, 'NOT_ALLOWED', message);
}

function malformed(message: string): Refusal {
  return new Refusal(400, 'MALFORMED', message);
}

/** Issues a token for `dqlited cluster invite --servers`. */
export async function serveInvitation(
  invite: (request: InvitationRequest, by: string) => Promise<InvitationMade>,
  request: OperationRequest,
  address: string,
): Promise<object> {
  const made = await invite(parseInvitation(await request.shortText()), request.identity.name);
  if ('refused' in made) throw new Refusal(409, 'REFUSED', made.refused);
  // Behind a load balancer, the client cannot know which server holds the invitation.
  return { address, id: made.id.toString('base64url'), secret: made.secret.toString('base64url') };
}

function parseInvitation(body: string): InvitationRequest {
  try {
    const { authority, hosts }: InvitationRequest = JSON.parse(body);
    const { certificate, key } = authority;
    // Loaded here, because most commands need this file but no cryptography.
    const { createPrivateKey, X509Certificate } = process.getBuiltinModule('node:crypto');
    const isPair = new X509Certificate(certificate).checkPrivateKey(createPrivateKey(key));
    const areHosts = hosts === undefined || areValidHosts(hosts);
    if (isPair && areHosts) return { authority: { certificate, key }, hosts };
  } catch {}
  const message = "an invitation needs a CA's certificate and key, and valid host names";
  throw new Refusal(400, 'BAD_REQUEST', message);
}
