import { DqliteError } from '../../base/errors.ts';
import type { Index } from '../../base/ids.ts';
import { largeMessageBytes, openFlag, supportedFlag } from '../../protocol/open-flags.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import type { RowFormat } from '../../protocol/row-writer.ts';
import type { Identity } from '../access/access.ts';
import { parseGrant } from '../access/grant.ts';
import type { Session } from '../sessions/session.ts';
import type { SessionLogin } from '../sessions/session-login.ts';
import { ReportedState } from '../sessions/session-state.ts';
import type { Steps } from '../waiting/task.ts';

/**
 * The timeout advertised to clients in WELCOME. Like C servers, this server does not enforce it.
 */
const heartbeatTimeoutMs = 15_000;

export function client(session: Session, { id }: RequestOf<'client'>): undefined {
  // The protocol does not name the driver, but only the Python drivers register an id other than 0.
  session.replies.isPythonDriver = id !== 0n;
  session.reply({ kind: 'welcome', heartbeatTimeoutMs });
}

/** Lets another server forward requests on behalf of one of its users, such as an HTTP client. */
export function actFor(session: Session, { user }: RequestOf<'actFor'>): undefined {
  forwardFor(session, session.shared.identify(user));
}

export function actForToken(session: Session, request: RequestOf<'actForToken'>): undefined {
  const grant = parseGrant(request.grant);
  const identity = grant && session.shared.identifyGrant?.(grant);
  if (identity === undefined) throw DqliteError.of('wrongToken', 'its rights cannot be read');
  forwardFor(session, identity);
}

function forwardFor(session: Session, identity: Identity): void {
  const login = loginOf(session);
  login.actFor(identity);
  login.isServers = true;
  session.reply({ kind: 'empty', unused: 0n });
}

export function* logIn(session: Session, { user, password }: RequestOf<'logIn'>): Steps {
  yield* loginOf(session).logIn({ user, password }, session.task);
  session.reply({ kind: 'empty', unused: 0n });
}

/**
 * Returns the session's login. A client can only change its identity before it opens a database.
 * @throws DqliteError `alreadyOpen`
 */
function loginOf({ login, open }: Session): SessionLogin {
  if (open !== undefined) throw DqliteError.of('alreadyOpen');
  return login;
}

/**
 * Acknowledges an INTERRUPT that arrives when no query is running. A running query detects the
 * INTERRUPT itself and stops.
 */
export function interrupt(session: Session, _request: RequestOf<'interrupt'>): undefined {
  session.reply({ kind: 'empty', unused: 0n });
}

export function connect(session: Session, request: RequestOf<'connect'>): undefined {
  // Raft would take the relay's certificate for the client's.
  if (session.routing === 'relayed')
    throw DqliteError.refusal('mayNotSpeakRaft', session.identity.name);
  session.becomePeer(request);
}

export function* open(session: Session, { filename, flags }: RequestOf<'open'>): Steps {
  const { machine } = session.shared;
  const administers = (flags & openFlag.administers) !== 0n;
  // A follower may lag, so only the leader can say that a database is missing or suspended.
  const mayFollow =
    machine.follows &&
    machine.replicas.has(filename) &&
    session.accessTo(filename, administers) !== 'none';
  const follows = mayFollow && (flags & openFlag.readsAnywhere) !== 0n;
  if (!follows && !session.ready) yield* session.untilReady();
  const format = formatOf(flags, session.replies.isPythonDriver);
  session.openDatabase(filename, { follows, format }, administers);
  session.isAdHoc = (flags & openFlag.adHoc) !== 0n;
  const isDescribed = format === 'described';
  const reportsState = isDescribed && (flags & openFlag.toldState) !== 0n;
  session.replies.toldState = reportsState ? new ReportedState() : undefined;
  const takesBatches = (flags & openFlag.batches) !== 0n;
  const takesLargeBatches =
    takesBatches && session.shared.limits.maxMessageBytes >= largeMessageBytes;
  const described =
    (isDescribed ? supportedFlag.describedRows : 0) |
    (reportsState ? supportedFlag.toldState : 0) |
    (takesBatches ? supportedFlag.batches | supportedFlag.pooling : 0) |
    (takesLargeBatches ? supportedFlag.largeMessages : 0);
  session.reply({ kind: 'database', database: 0, described });
}

export function park(session: Session, { continues }: RequestOf<'park'>): undefined {
  session.park(continues !== 0n);
}

export function accept(session: Session, request: RequestOf<'accept'>): undefined {
  session.accepted = {
    maxStalenessMs: request.maxStalenessMs,
    atLeast: request.atLeast as Index,
  };
  session.reply({ kind: 'empty', unused: 0n });
}

function formatOf(flags: bigint, isPython: boolean): RowFormat {
  if ((flags & openFlag.describedRows) !== 0n) return 'described';
  if ((flags & openFlag.plainValues) !== 0n) return 'plain';
  return isPython ? 'nullable' : 'declared';
}
