// The requests of `dqlited run --exclusive`. See src/protocol/leases.ts.

import { DqliteError, WireError } from '../../base/errors.ts';
import { checkCommitsPages } from '../../gateway/access/access.ts';
import { untilProvenLeader } from '../../gateway/requests/settings.ts';
import type { Session } from '../../gateway/sessions/session.ts';
import type { Steps } from '../../gateway/waiting/task.ts';
import { resultOf } from '../../gateway/waiting/waits.ts';
import { leasesDatabase } from '../../protocol/internal-files.ts';
import { textOfName } from '../../protocol/kinds.ts';
import {
  type Claim,
  isClaimId,
  type LeaseState,
  maxClaimNameLength,
  maxLeaseMs,
  minLeaseMs,
  whileStoppingFormat,
} from '../../protocol/leases.ts';
import { maxNameBytes, type RequestOf } from '../../protocol/requests.ts';
import { checkMembers } from './member-checks.ts';
import type { PageServer } from './page-server.ts';
import type { StoredClaim } from './state/lease-file.ts';

export function* claimLease(
  server: PageServer,
  session: Session,
  request: RequestOf<'claimLease'>,
): Steps {
  const { cluster, consensus, machine } = session.shared;
  const { leaseKeeper, leases } = server;
  const { durationMs, id, name } = request;
  const claim = { id, name, durationMs, databases: [...new Set(request.databases)] };
  checkClaim(session, claim);
  yield* untilProvenLeader(session);
  const members = consensus.latest.configuration.servers;
  yield* resultOf(session.task, checkMembers(machine, cluster, members, leases.newest.members));
  const clusterName = yield* begin(server, session, request);
  const known = claimOf(server, session, id);
  // A lease from before a restore or a recovery keeps other writers out until it expires, but its
  // holder has cached another history.
  const isObsolete =
    known !== undefined && known.state !== 'standby' && known.cluster !== clusterName;
  if (isObsolete) return yield* respond(session, 'none');
  leaseKeeper.claim(
    claim,
    clusterName,
    members.map((member) => String(member.id)),
  );
  const stored = leaseKeeper.find(id);
  if (stored === undefined) return yield* respond(session, 'none');
  const { holders } = leases.newest;
  const holder = stored.databases.map((database) => holders.get(database)).find(Boolean);
  const isDraining =
    stored.state === 'held' && stored.databases.some((one) => isWritten(session, one));
  yield* respond(session, isDraining ? 'draining' : stored.state, holder);
}

export function* renewLease(
  server: PageServer,
  session: Session,
  request: RequestOf<'renewLease'>,
): Steps {
  const isStopping = request.format === whileStoppingFormat;
  const clusterName = yield* begin(server, session, isStopping ? { format: 0n } : request);
  const claim = claimOf(server, session, request.id);
  if (claim?.cluster !== clusterName || claim.state === 'standby')
    return yield* respond(session, 'none');
  // The holder reads from its own cache, so only the end of its lease can suspend it.
  for (const database of claim.databases) session.checkWriter(database);
  server.leaseKeeper.renew(claim, isStopping);
  yield* respond(session, claim.state, claim);
}

export function* leaveLease(
  server: PageServer,
  session: Session,
  request: RequestOf<'leaveLease'>,
): Steps {
  yield* begin(server, session, request);
  const claim = claimOf(server, session, request.id);
  if (claim !== undefined) server.leaseKeeper.leave(claim);
  yield* respond(session, 'none');
}

export function* leaseOf(
  server: PageServer,
  session: Session,
  request: RequestOf<'leaseOf'>,
): Steps {
  yield* begin(server, session, request);
  const holder = server.leases.newest.holders.get(request.filename);
  yield* respond(session, holder?.state ?? 'none', holder);
}

export function* revokeLease(
  server: PageServer,
  session: Session,
  request: RequestOf<'revokeLease'>,
): Steps {
  yield* begin(server, session, request);
  const claim = claimOf(server, session, request.id);
  if (claim === undefined || claim.state === 'standby') return yield* respond(session, 'none');
  server.leaseKeeper.revoke(claim);
  if (claim.state === 'held') {
    const databases = claim.databases.map(textOfName);
    session.login.audit('cluster changed', { kind: 'release', databases, holder: claim.name });
  }
  yield* respond(session, 'revoked', claim);
}

export function* joinLease(
  server: PageServer,
  session: Session,
  { database, id }: RequestOf<'joinLease'>,
): Steps {
  const clusterName = yield* begin(server, session, { format: 0n });
  const open = session.database(database);
  const isObsolete = (claimOf(server, session, id)?.cluster ?? clusterName) !== clusterName;
  // A client whose lease is obsolete gets an id that no claim has, so that its writes are refused.
  server
    .transactionOf(session, open)
    .joinLease(id === '' ? undefined : isObsolete ? 'obsolete' : id);
  session.reply({ kind: 'empty', unused: 0n });
}

/** Confirms that this server is the leader, and returns the name of the cluster. */
function* begin(
  server: PageServer,
  session: Session,
  { format }: { readonly format: bigint },
): Steps<string> {
  if (format !== 0n) throw DqliteError.of('badFormatVersion');
  const { shared, task } = session;
  server.clusterName ??= (yield* resultOf(task, shared.cluster.report(undefined))).cluster;
  yield* untilProvenLeader(session);
  return server.clusterName ?? '';
}

/** Responds once the state of the leases that the response reveals is committed. */
function* respond(session: Session, state: LeaseState, holder?: StoredClaim): Steps {
  const replica = session.shared.machine.replicas.get(leasesDatabase);
  if (replica !== undefined && replica.database.speculativeCount > 0) {
    const version = replica.database.headVersion;
    yield* session.task.pause((waiter) => replica.whenCommitted(version, waiter), 'leadershipLost');
  }
  session.reply({ kind: 'lease', state, id: holder?.id ?? '', holder: holder?.name ?? '' });
}

/** Returns the claim with this id, provided that the client could have made it. */
function claimOf(server: PageServer, { identity }: Session, id: string): StoredClaim | undefined {
  const claim = server.leaseKeeper.find(id);
  for (const database of claim?.databases ?? []) checkCommitsPages(identity, database);
  return claim;
}

function checkClaim(session: Session, claim: Claim): void {
  const { identity, shared } = session;
  const { databases, durationMs, id, name } = claim;
  const isValid =
    isClaimId(id) &&
    /^[ -~]+$/.test(name) &&
    name.length <= maxClaimNameLength &&
    durationMs >= minLeaseMs &&
    durationMs <= maxLeaseMs &&
    databases.length > 0;
  if (!isValid) throw new WireError('a claim to a lease is malformed');
  for (const database of databases) {
    if (database === '' || database === ':memory:') throw DqliteError.of('badDatabaseName');
    if (database.length > maxNameBytes) throw DqliteError.of('databaseNameTooLong');
    if (shared.machine.settings.isReserved(database)) throw DqliteError.of('reservedDatabaseName');
    session.checkWriter(database);
    checkCommitsPages(identity, database);
  }
}

/** Returns true if a transaction is writing to the database, may be about to, or is not committed yet. */
function isWritten({ shared }: Session, name: string): boolean {
  const replica = shared.machine.replicas.get(name);
  if (replica === undefined) return false;
  const { speculativeCount, writer } = replica.database;
  const { held, waiting } = shared.databaseOf(replica).locks.lock;
  return held || waiting > 0 || writer !== undefined || speculativeCount > 0;
}
