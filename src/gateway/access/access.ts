import { DqliteError } from '../../base/errors.ts';
import { type DatabaseSettingValues, settingsFormats } from '../../protocol/database-settings.ts';
import { importTargetOf } from '../../protocol/internal-files.ts';
import { nameOfText, textOfName } from '../../protocol/kinds.ts';
import { manageFormats } from '../../protocol/manage-formats.ts';
import type { Request } from '../../protocol/requests.ts';

/** A client's identity and permissions. Every connection has one, regardless of protocol. */
export interface Identity {
  /**
   * The common name of the client's certificate, or a user name. An unauthenticated client is
   * called `nobody`.
   */
  readonly name: string;
  /**
   * How the client was authenticated. The value `server` means that another cluster member
   * authenticated the client and is forwarding its requests.
   */
  readonly proof:
    | 'certificate'
    | 'password'
    | 'token'
    | 'server'
    | 'unix socket'
    | 'same process'
    | 'nothing';
  /**
   * The client's permissions, or undefined if it is unrestricted. The server reads this before
   * every request, because the access file can change while the client is connected.
   */
  readonly rights: Rights | undefined;
  /**
   * For a client that authenticated with a token, the token's permissions as a JSON-encoded
   * `Grant`.
   */
  readonly grant?: string;
  /**
   * A digest of the client's token, which distinguishes it from other tokens with the same
   * permissions. Set only if this server verified the token itself.
   */
  readonly tokenId?: string | undefined;
  /**
   * True if the client logged in with a password that has since been changed, while its user still
   * exists.
   */
  readonly hasOldPassword?: boolean;
  /** For password authentication, a value that changes whenever the user's password does. */
  readonly revision?: string | undefined;
  /**
   * If a revocation has ended the client's right to `database`, or to everything, returns the error
   * that says so. `rights` already reflects it.
   */
  revocation?(database?: string): DqliteError | undefined;
}

/**
 * Returns a key that identifies a client consistently across servers. For a client that logged in
 * with a password, the key stays the same when the password changes.
 */
export function holderKey({ grant, name, proof }: Identity): string {
  return `${proof}\0${grant ?? name}`;
}

/**
 * Returns a key for deciding which clients may share a session. Two clients have the same key only
 * if their permissions are guaranteed to stay identical.
 */
export function clientKey(identity: Identity): string {
  const { revision } = identity;
  return revision === undefined ? holderKey(identity) : `${holderKey(identity)}\0${revision}`;
}

/**
 * Returns true if the client has no permissions at all. If the client was allowed in earlier, this
 * means that its credential or its entry in the access file is no longer valid.
 */
export function hasNoAccess({ rights }: Identity): boolean {
  return rights?.known === false;
}

/** Returns the error to send to a client that has no permissions (see `hasNoAccess`). */
export function accessDeniedError(identity: Identity): DqliteError {
  const { hasOldPassword, name, proof } = identity;
  if (hasOldPassword === true) return DqliteError.refusal('passwordEnded', name);
  const revoked = identity.revocation?.();
  return revoked ?? DqliteError.refusal(proof === 'token' ? 'tokenEnded' : 'mayNotEnter', name);
}

/** A level of access to a database. Write access implies read access. */
export type DatabaseRight = 'read' | 'write';

/** The permissions that the access file grants to a client. */
export interface Rights {
  /** True if the client has an entry in the access file. Without one, every request is denied. */
  readonly known: boolean;
  /**
   * Whether the client may change the cluster's membership, transfer leadership, and set servers'
   * weights.
   */
  readonly changesCluster: boolean;
  /** Whether the client may connect as a cluster member. */
  readonly speaksRaft: boolean;
  /** Set if a server that this client added to the cluster would not have to prove who it is. */
  readonly addsNoMembers?: boolean;
  /** Returns the client's access to a database. As in requests, the name is decoded as Latin-1. */
  rightTo(database: string): DatabaseRight | undefined;
  /**
   * Returns whether the client may commit raw pages to a database that it may write. The server
   * cannot validate such pages, so a faulty client could corrupt every replica.
   */
  commitsPages?(database: string): boolean;
  /** Returns whether the client has the permission `manage`. Absent if it has it nowhere. */
  manages?(database: string): boolean;
  /** Set if the client may drop every database, although it manages none. */
  readonly dropsAll?: boolean;
  /** Set if no database's `access` setting binds the client. */
  readonly ignoresSuspension?: boolean;
}

/** An entry in the audit trail. It never contains passwords, SQL or parameters. */
export interface AuditEvent {
  /**
   * `refused` means that a request was denied. `cluster changed` means that the client changed the
   * cluster's membership, its leader or a server's weight.
   */
  readonly event:
    | 'refused'
    | 'cluster changed'
    | `database ${'changed' | 'dropped' | 'replaced'}`
    | 'tokens revoked';
  readonly name: string;
  readonly proof: Identity['proof'];
  /** The client's address. */
  readonly client: string;
  readonly details: { readonly [field: string]: unknown };
}

/** A user name and password. If the name is empty, the password is a signed token. */
export interface Login {
  readonly user: string;
  readonly password: string;
}

/** The permissions of a client with no entry in the access file. */
export const noRights: Rights = {
  known: false,
  changesCluster: false,
  speaksRaft: false,
  rightTo: () => undefined,
};

/**
 * The permissions of another cluster member. A member may open databases only on behalf of a user.
 */
export const serverRights: Rights = {
  ...noRights,
  known: true,
  changesCluster: true,
  speaksRaft: true,
};

/** An unauthenticated client, which has no permissions. */
export const unauthenticated: Identity = { name: 'nobody', proof: 'nothing', rights: noRights };

/** The identity of clients on a server without an access file. It is unrestricted. */
export const anybody: Identity = { name: 'nobody', proof: 'nothing', rights: undefined };

/**
 * The permission that each kind of request requires.
 * - `nothing`: none, because the request itself authenticates the client.
 * - `entry`: any entry in the access file.
 * - `database`: access to the database named in the request.
 * - `sql`: access to the open database. SQLite determines whether a statement writes.
 * - `manage`: permission to manage what the request names. See `checkManagement`.
 * - `cluster`: permission to change the cluster.
 * - `raft`: permission to connect as a cluster member.
 */
const needs: {
  readonly [K in Request['kind']]:
    | 'nothing'
    | 'entry'
    | 'database'
    | 'sql'
    | 'manage'
    | 'cluster'
    | 'raft';
} = {
  leader: 'entry',
  newestEntry: 'entry',
  archiveName: 'entry',
  flushArchive: 'entry',
  client: 'entry',
  cluster: 'entry',
  logs: 'entry',
  list: 'entry',
  listPage: 'entry',
  usage: 'entry',
  describe: 'entry',
  describeMember: 'entry',
  relay: 'entry',
  interrupt: 'entry',
  accept: 'entry',
  setCounts: 'entry',
  finalize: 'entry',
  open: 'database',
  dump: 'database',
  checkedDump: 'database',
  settings: 'database',
  fork: 'sql',
  prepare: 'sql',
  exec: 'sql',
  query: 'sql',
  execSql: 'sql',
  script: 'sql',
  querySql: 'sql',
  run: 'sql',
  batch: 'sql',
  inspect: 'sql',
  load: 'sql',
  pinPages: 'sql',
  resumePages: 'sql',
  readPages: 'sql',
  lockPages: 'sql',
  queueForPages: 'sql',
  unlockPages: 'sql',
  commitPages: 'sql',
  commitOutcome: 'sql',
  joinLease: 'sql',
  leaseOf: 'database',
  // The handlers of these four check the permissions on each database of the claim.
  claimLease: 'entry',
  renewLease: 'entry',
  leaveLease: 'entry',
  revokeLease: 'entry',
  changeSetting: 'manage',
  manage: 'manage',
  revoke: 'manage',
  add: 'cluster',
  join: 'cluster',
  assign: 'cluster',
  forceAssign: 'cluster',
  remove: 'cluster',
  forceRemove: 'cluster',
  transfer: 'cluster',
  weight: 'cluster',
  weighMember: 'cluster',
  // This request needs cluster permission because it can propose the creation of a new cluster.
  inquire: 'cluster',
  backupSnapshot: 'cluster',
  compact: 'cluster',
  connect: 'raft',
  actFor: 'raft',
  actForToken: 'raft',
  inquireMember: 'raft',
  relayFor: 'raft',
  statistics: 'raft',
  addUsage: 'raft',
  sendUsage: 'raft',
  page: 'raft',
  changes: 'raft',
  archiveHeartbeat: 'raft',
  logIn: 'nothing',
  // The answer concerns the session's own drop, which may have revoked its token.
  finalUsage: 'nothing',
  // A client asks this to decide whether the server may see its credentials.
  clusterName: 'nothing',
  // These requests have no response, so the client would take a refusal for that of its next request.
  endRelay: 'nothing',
  park: 'nothing',
};

/** Returns true if the request requires access to the client's open database. */
export function concernsOpenDatabase({ kind }: Request): boolean {
  return needs[kind] === 'sql';
}

/**
 * Checks that a client is allowed to send this request, regardless of which database it has open.
 * @throws DqliteError `mayNotEnter`, `mayNotOpen`, `mayNotChangeCluster`, `mayNotSpeakRaft`,
 * `memberNeedsCertificate`
 */
export function checkRequest(identity: Identity, request: Request): void {
  const { name, rights } = identity;
  const need = needs[request.kind];
  if (rights === undefined || need === 'nothing') return;
  if (!rights.known) throw accessDeniedError(identity);
  if (need === 'cluster' && !rights.changesCluster)
    throw DqliteError.refusal('mayNotChangeCluster', name);
  if (need === 'manage' && !rights.changesCluster) checkManagement(identity, request);
  if (rights.addsNoMembers === true && (request.kind === 'add' || request.kind === 'join')) {
    throw DqliteError.of('memberNeedsCertificate');
  }
  if (need === 'raft' && !rights.speaksRaft) throw DqliteError.refusal('mayNotSpeakRaft', name);
  if (need === 'database') checkDatabase(identity, 'filename' in request ? request.filename : '');
}

/** Checks a request of a client that is no administrator, and so may manage single databases at most. */
function checkManagement(identity: Identity, request: Request): void {
  if (request.kind === 'revoke') {
    if (request.scope === 'database') checkManages(identity, request.name);
    else throw DqliteError.refusal('mayNotRevokeHolders', identity.name);
  } else if (request.kind === 'manage') {
    if (request.format !== manageFormats.command) checkManages(identity, request.filename);
  } else if (request.kind !== 'changeSetting' || request.format === settingsFormats.defaults)
    throw DqliteError.refusal('mayNotChangeSettings', identity.name);
  else if (request.format !== settingsFormats.ignoredBy) checkManages(identity, request.filename);
}

/** Returns true if the client may create, copy to, drop, configure and revoke a database. */
export function manages({ rights }: Identity, database: string): boolean {
  return rights === undefined || rights.changesCluster || rights.manages?.(database) === true;
}

/** @throws DqliteError `mayNotManage` */
export function checkManages(identity: Identity, database: string): void {
  if (manages(identity, database)) return;
  throw DqliteError.refusal('mayNotManage', identity.name, textOfName(database));
}

/** A database as a client uses it. */
export interface DatabaseUser {
  readonly database: string;
  /** The database's `access` setting. */
  readonly access: DatabaseSettingValues['access'];
  /** Whether the client acts as an administrator's command. See `openFlag.administers`. */
  readonly administers?: boolean;
}

/** Returns the `access` setting as it applies to this client. */
export function accessFor(identity: Identity, use: DatabaseUser): DatabaseUser['access'] {
  const { access, administers, database } = use;
  if (access === 'read-write' || identity.rights?.ignoresSuspension === true) return 'read-write';
  const managed = importTargetOf(database) ?? database;
  return administers === true && manages(identity, managed) ? 'read-write' : access;
}

/**
 * Returns the error for a client that may not read a database, or undefined if it may.
 * @param access the result of `accessFor`. Omit it if only the database's description is at stake
 */
export function refusalToRead(
  identity: Identity,
  database: string,
  access?: DatabaseUser['access'],
): DqliteError | undefined {
  const { name, rights } = identity;
  if (rights === undefined || rights.rightTo(database) !== undefined) {
    return access === 'none'
      ? DqliteError.refusal('suspended', name, textOfName(database))
      : undefined;
  }
  return (
    identity.revocation?.(database) ?? DqliteError.refusal('mayNotOpen', name, textOfName(database))
  );
}

/** Like `refusalToRead`, but throws the error. */
export function checkDatabase(
  identity: Identity,
  database: string,
  access?: DatabaseUser['access'],
): void {
  const refusal = refusalToRead(identity, database, access);
  if (refusal !== undefined) throw refusal;
}

/** Returns the error for a client that may write to a database but not drop it, if this is one. */
export function refusalToDrop(identity: Identity, database: string): DqliteError | undefined {
  const isScratch = importTargetOf(database) !== undefined;
  if (isScratch || identity.rights?.dropsAll || manages(identity, database)) return undefined;
  return DqliteError.refusal('mayNotManage', identity.name, textOfName(database));
}

/** Returns true if the client lacks the permission `pages`. */
export function lacksPages({ rights }: Identity, database: string): boolean {
  return rights !== undefined && rights.commitsPages?.(database) !== true;
}

/** @throws DqliteError `mayOnlyRead`, `mayNotCommitPages` */
export function checkCommitsPages(identity: Identity, database: string): void {
  const writes = readerOf(identity, database) === undefined;
  if (writes && !lacksPages(identity, database)) return;
  const error = writes ? 'mayNotCommitPages' : 'mayOnlyRead';
  throw DqliteError.refusal(error, identity.name, textOfName(database));
}

/**
 * Returns true if the client may see a database and the statements running on it. Administrators
 * may, and so may anyone who can read the database.
 */
export function sees({ rights }: Identity, database: string | undefined): boolean {
  if (rights === undefined || rights.changesCluster) return true;
  return database !== undefined && rights.rightTo(nameOfText(database)) !== undefined;
}

/** The error codes that mean "access denied". */
export const accessErrors: ReadonlySet<DqliteError['code']> = new Set([
  ...(['mayNotEnter', 'passwordEnded', 'tokenEnded', 'mayNotOpen', 'mayOnlyRead'] as const),
  ...([
    'mayNotChangeCluster',
    'mayNotChangeSettings',
    'mayNotSpeakRaft',
    'memberNeedsCertificate',
    'mayNotCommitPages',
    'mayNotEditSchema',
    'mayNotManage',
    'mayNotRevokeHolders',
    'tokenRevoked',
    'suspended',
  ] as const),
]);

/**
 * Returns the client's name, for use in error messages, if it lacks write access to this database.
 * Returns undefined if it may write.
 * @param access the result of `accessFor`
 */
export function readerOf(
  { name, rights }: Identity,
  database: string,
  access: DatabaseUser['access'] = 'read-write',
): string | undefined {
  if (access !== 'read-write') return `the access setting is ${access}, so clients`;
  return rights === undefined || rights.rightTo(database) === 'write' ? undefined : name;
}
