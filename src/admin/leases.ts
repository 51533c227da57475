import { errorTable, Failure, UsageError } from '../base/errors.ts';
import { nameOfText } from '../protocol/kinds.ts';
import type { Request } from '../protocol/requests.ts';
import type { ResponseOf } from '../protocol/responses.ts';
import type { Connection } from '../wire/connection.ts';
import { type Limit, pause } from '../wire/deadline.ts';
import { isUnknownRequest } from '../wire/queries/cluster.ts';
import type { LeaderAccess } from './leader-access.ts';

const pollMs = 100;

export type LeaseRequest = Extract<
  Request,
  { kind: 'claimLease' | 'renewLease' | 'leaveLease' | 'leaseOf' | 'revokeLease' }
>;

/** Thrown if the leader is a C server. */
export class LeasesUnknown extends Failure {}

/** @throws LeasesUnknown, ClientError */
export async function askAboutLease(
  connection: Connection,
  request: LeaseRequest,
  limit: Limit,
): Promise<ResponseOf<'lease'>> {
  try {
    return await connection.ask(request, 'lease', limit);
  } catch (error) {
    if (!isUnknownRequest(error)) throw error;
    throw new LeasesUnknown(`${errorTable.noLeases.message}: upgrade ${connection.address}`);
  }
}

/**
 * Revokes the lease on a database, and waits until its holder has left or the lease has expired.
 * Returns the name of the standby that has taken over, if there was one.
 * @param onRevoked called with the name of the holder before the wait
 * @throws UsageError if the database is not leased
 */
export async function releaseLease(
  leader: LeaderAccess,
  database: string,
  onRevoked: (holder: string) => void,
): Promise<string | undefined> {
  const ask = (request: LeaseRequest): Promise<ResponseOf<'lease'>> =>
    leader.withRetries(() =>
      leader.withConnection((connection) => askAboutLease(connection, request, leader.signal)),
    );
  const question = { kind: 'leaseOf', format: 0n, filename: nameOfText(database) } as const;
  const { holder, id } = await ask(question);
  if (id === '')
    throw new UsageError(`nobody holds a lease on "${database}": see \`dqlited status\``);
  await ask({ kind: 'revokeLease', format: 0n, id });
  onRevoked(holder);
  for (;;) {
    const current = await ask(question);
    // The former holder becomes a standby at once, and gets the lease back if it is the only one.
    if (current.id !== id) return (current.holder !== holder && current.holder) || undefined;
    await pause(pollMs, leader.signal);
  }
}
