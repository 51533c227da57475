import { DqliteError } from '../../base/errors.ts';
import type { Identity } from '../../gateway/access/access.ts';
import type { SessionTarget } from '../forwarding/idle-sessions.ts';
import { leaderWaitMs } from '../forwarding/leader-sessions.ts';
import { type DatabaseRoutesDependencies, databasesFor, toHttpError } from './database-routes.ts';
import { HttpError } from './http-error.ts';
import { openingFor } from './named-database.ts';
import { failureOf } from './plain/failure.ts';

const defaultDatabase = 'default';

/** See `openingOfDefault`. */
export type DefaultOpening = (identity: Identity) => Promise<SessionTarget>;

/**
 * Returns the target of a libSQL request that names no database. Such a request must not create
 * one: some drivers drop the last path segment of a URL that has no trailing slash, so applications
 * that have named different databases would share it.
 * @throws HttpError
 */
export async function openingOfDefault(
  identity: Identity,
  deps: DatabaseRoutesDependencies,
): Promise<SessionTarget> {
  const opening = openingFor(identity, defaultDatabase);
  const isHere = deps.gateway.shared.machine.settings.mayHaveSettings(defaultDatabase);
  if (isHere || (await existsOnLeader(identity, deps))) return opening;
  const message = `the request names no database: end the URL with the name and a slash, like http://HOST:PORT/NAME/, or run \`dqlited database create ${defaultDatabase}\``;
  throw new HttpError(404, 'NOT_FOUND', message);
}

/** This server may not have applied the database's creation yet. */
async function existsOnLeader(
  identity: Identity,
  deps: DatabaseRoutesDependencies,
): Promise<boolean> {
  const signal = AbortSignal.timeout(leaderWaitMs);
  try {
    return await databasesFor(identity, signal, deps).exists(defaultDatabase);
  } catch (error) {
    throw signal.aborted ? failureOf(DqliteError.of('notLeader')) : toHttpError(error);
  }
}
