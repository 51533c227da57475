import { DqliteError } from '../../base/errors.ts';
import { textOfName } from '../../protocol/kinds.ts';
import type { Request } from '../../protocol/requests.ts';

/** Who a client is, and what it may do. Every connection has an identity, whatever it speaks. */
export interface Identity {
  /** The common name of its certificate, or the name of a user. `nobody`: the client has not said who it is. */
  readonly name: string;
  /** How the server knows the name. `server`: another server has checked it. */
  readonly proof:
    | 'certificate'
    | 'password'
    | 'token'
    | 'server'
    | 'unix socket'
    | 'same process'
    | 'nothing';
  /**
   * What the client may do. Undefined: everything. The server looks here before each request, because the access file may
   * change while the client is connected.
   */
  readonly rights: Rights | undefined;
  /** With a token: everything that it allows, as the JSON of a `Grant`. */
  readonly grant?: string;
  /** With a token that this server has checked: a digest, which tells it from others with the same grant. */
  readonly tokenId?: string | undefined;
  /** With a password: the user still exists, but has another password now. */
  readonly hasOldPassword?: boolean;
  /** With a password: differs for each password that the user has had. */
  readonly revision?: string | undefined;
}

/** Tells who a client is, on every server alike. A user stays the same with a new password. */
export function holderKey({ grant, name, proof }: Identity): string {
  return `${proof}\0${grant ?? name}`;
}

/** Clients with the same key have the same rights at every moment. Only such clients may share a session. */
export function clientKey(identity: Identity): string {
  const { revision } = identity;
  return revision === undefined ? holderKey(identity) : `${holderKey(identity)}\0${revision}`;
}

/** Whether a client may do nothing at all. One that was admitted has lost its credential, or its entry. */
export function isShutOut({ rights }: Identity): boolean {
  return rights?.known === false;
}

/** The error for a client that `isShutOut`. */
export function shutOutError({ hasOldPassword, name, proof }: Identity): DqliteError {
  if (hasOldPassword === true) return DqliteError.refusal('passwordEnded', name);
  return DqliteError.refusal(proof === 'token' ? 'tokenEnded' : 'mayNotEnter', name);
}

/** What somebody may do with a database. Who may write may also read. */
export type DatabaseRight = 'read' | 'write';

/** What the access file allows to somebody. */
export interface Rights {
  /** The client has an entry in the access file. Without one it may do nothing. */
  readonly known: boolean;
  /** The client may change members, leadership and weights. */
  readonly changesCluster: boolean;
  /** The client may connect as a member of the cluster. */
  readonly speaksRaft: boolean;
  /** Its right to the database with this name, which has one character for each byte, as in requests. */
  rightTo(database: string): DatabaseRight | undefined;
}

/** What an auditor wants to know of a client. It never holds passwords, SQL or parameters. */
export interface AuditEvent {
  /** `refused`: the client may not do it. `cluster changed`: it has changed members, leadership or weights. */
  readonly event: 'refused' | 'cluster changed';
  readonly name: string;
  readonly proof: Identity['proof'];
  /** The address of the client. */
  readonly client: string;
  readonly details: { readonly [field: string]: unknown };
}

/** The name and the password of a user. With an empty name the password is a signed token. */
export interface Login {
  readonly user: string;
  readonly password: string;
}

/** The rights of somebody without an entry in the access file. */
export const noRights: Rights = {
  known: false,
  changesCluster: false,
  speaksRaft: false,
  rightTo: () => undefined,
};

/** The rights of a server of the cluster, which opens databases only for its users. */
export const serverRights: Rights = {
  ...noRights,
  known: true,
  changesCluster: true,
  speaksRaft: true,
};

/** A client that has not shown who it is, and may do nothing. */
export const stranger: Identity = { name: 'nobody', proof: 'nothing', rights: noRights };

/** The client of a server without an access file: it may do everything. */
export const anybody: Identity = { name: 'nobody', proof: 'nothing', rights: undefined };

/**
 * What a client needs for each kind of request. `nothing`: the request itself says who the client is. `entry`: only an entry in
 * the access file. `database`: a right to the database that the request names. `sql`: a right to the open database; SQLite says
 * whether a statement writes.
 */
const needs: {
  readonly [K in Request['kind']]: 'nothing' | 'entry' | 'database' | 'sql' | 'cluster' | 'raft';
} = {
  leader: 'entry',
  newestEntry: 'entry',
  client: 'entry',
  cluster: 'entry',
  logs: 'entry',
  list: 'entry',
  describe: 'entry',
  interrupt: 'entry',
  accept: 'entry',
  setCounts: 'entry',
  finalize: 'entry',
  open: 'database',
  dump: 'database',
  checkedDump: 'database',
  settings: 'database',
  prepare: 'sql',
  exec: 'sql',
  query: 'sql',
  execSql: 'sql',
  script: 'sql',
  querySql: 'sql',
  run: 'sql',
  inspect: 'sql',
  load: 'sql',
  add: 'cluster',
  join: 'cluster',
  assign: 'cluster',
  forceAssign: 'cluster',
  remove: 'cluster',
  forceRemove: 'cluster',
  transfer: 'cluster',
  weight: 'cluster',
  changeSetting: 'cluster',
  // The request can propose to found a cluster.
  inquire: 'cluster',
  connect: 'raft',
  actFor: 'raft',
  actForToken: 'raft',
  page: 'raft',
  changes: 'raft',
  logIn: 'nothing',
};

/** The request needs a right to the database that the client has open. */
export function concernsOpenDatabase({ kind }: Request): boolean {
  return needs[kind] === 'sql';
}

/**
 * Checks whether a client may send this request, whatever database it has open.
 * @throws DqliteError `mayNotEnter`, `mayNotOpen`, `mayNotChangeCluster`, `mayNotSpeakRaft`
 */
export function checkRequest(identity: Identity, request: Request): void {
  const { name, rights } = identity;
  const need = needs[request.kind];
  if (rights === undefined || need === 'nothing') return;
  if (!rights.known) throw shutOutError(identity);
  if (need === 'cluster' && !rights.changesCluster) {
    const isSetting = request.kind === 'changeSetting';
    throw DqliteError.refusal(isSetting ? 'mayNotChangeSettings' : 'mayNotChangeCluster', name);
  }
  if (need === 'raft' && !rights.speaksRaft) throw DqliteError.refusal('mayNotSpeakRaft', name);
  if (need === 'database') checkDatabase(identity, 'filename' in request ? request.filename : '');
}

/** @throws DqliteError `mayNotOpen` */
export function checkDatabase({ name, rights }: Identity, database: string): void {
  if (rights === undefined || rights.rightTo(database) !== undefined) return;
  throw DqliteError.refusal('mayNotOpen', name, textOfName(database));
}

/** The errors of clients that may not do what they want. */
export const accessErrors: ReadonlySet<DqliteError['code']> = new Set([
  ...(['mayNotEnter', 'passwordEnded', 'tokenEnded', 'mayNotOpen', 'mayOnlyRead'] as const),
  ...(['mayNotChangeCluster', 'mayNotChangeSettings', 'mayNotSpeakRaft'] as const),
]);

/** The name of a client that may not write to this database. Undefined: it may. */
export function readerOf({ name, rights }: Identity, database: string): string | undefined {
  return rights === undefined || rights.rightTo(database) === 'write' ? undefined : name;
}
