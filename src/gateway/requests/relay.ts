// Decides which sessions move to the leader. `frontends/relay` then carries their bytes.

import { DqliteError } from '../../base/errors.ts';
import { openFlag } from '../../protocol/open-flags.ts';
import { type Request, type RequestOf, requests, requestTable } from '../../protocol/requests.ts';
import { extensionSchema } from '../../protocol/table.ts';
import { Writer } from '../../protocol/words.ts';
import { concernsOpenDatabase } from '../access/access.ts';
import type { Leader } from '../ports/cluster-view.ts';
import type { StartRelay } from '../ports/relay.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { resultOf, waitFor } from '../waiting/waits.ts';
import { currentLeader, mustLead, replyWithRoute } from './cluster.ts';

/** The delay between attempts to reach a leader that may have just failed. */
const retryMs = 50;

const ownOpenFlags = Object.values(openFlag).reduce((all, flag) => all | flag);

export function* relay(session: Session, { format }: RequestOf<'relay'>): Steps {
  if (format !== 0n) throw DqliteError.of('badFormatVersion');
  if (session.open !== undefined) throw DqliteError.of('alreadyOpen');
  const { leader, start } = yield* reachLeader(session);
  replyWithRoute(session, leader);
  if (start !== undefined) handOver(session, start, undefined);
}

export function clusterName(session: Session, { format }: RequestOf<'clusterName'>): undefined {
  if (format !== 0n) throw DqliteError.of('badFormatVersion');
  const { server } = session.shared;
  const names = { cluster: server.clusterName?.() ?? '', lineage: server.lineage?.() ?? '' };
  session.reply({ kind: 'route', id: 0n, address: '', self: 0n, ...names });
}

export function relayFor(session: Session, request: RequestOf<'relayFor'>): undefined {
  if (request.format !== 0n) throw DqliteError.of('badFormatVersion');
  if (session.open !== undefined) throw DqliteError.of('alreadyOpen');
  mustLead(session);
  const { server } = session.shared;
  const cluster = server.clusterName?.() ?? '';
  const isForeign = cluster !== '' && request.cluster !== '' && cluster !== request.cluster;
  const isMeant = request.leader === server.id && !isForeign && session.routing === 'unknown';
  const identity = isMeant ? session.output.adoptRelayed?.(request) : undefined;
  if (identity === undefined) throw DqliteError.of('notLeader');
  session.login.actFor(identity);
  session.routing = 'relayed';
  session.replies.isPythonDriver = request.isPythonDriver !== 0;
  session.reply({ kind: 'empty', unused: 0n });
}

export function endRelay(session: Session, _request: RequestOf<'endRelay'>): undefined {
  if (session.routing !== 'relayed') throw DqliteError.of('unrecognizedSchema');
  session.routing = 'dismissed';
  session.leadershipLost();
}

/** Returns true if --client-address obliges this server to serve a request as the leader would. */
export function standsInForLeader({ routing, shared }: Session, request: Request): boolean {
  if (shared.server.clientAddress === undefined || concernsOpenDatabase(request)) return false;
  if (routing !== 'unknown') return routing === 'balanced';
  // Some drivers never ask for the leader. Unlike servers, they use none of our extensions.
  if (request.kind === 'open') return (request.flags & ownOpenFlags) === 0n;
  return requestTable[request.kind].schemas[0] < extensionSchema;
}

/** Serves a request here if that is possible, and otherwise moves the session to the leader. */
export function* serveOrRelay(
  session: Session,
  request: Request,
  serve: () => Steps | undefined,
): Steps {
  const { clock, limits } = session.shared;
  // A follower could serve these two, but drivers register with the server that they take for the
  // leader, and expect its copy of a database.
  const prefersLeader = request.kind === 'client' || request.kind === 'dump';
  if (prefersLeader && (yield* relaysIfPossible(session, request))) return;
  // A driver gives up if the "leader" rejects its first request, so wait out a failover for it.
  const deadline = clock.now() + limits.leaderWaitMs;
  for (;;) {
    try {
      return yield* attempt(session, request, serve);
    } catch (error) {
      if (!isNotLeader(error) || clock.now() >= deadline) throw error;
    }
    yield* session.task.pause((waiter) => waitFor(clock, retryMs, waiter), undefined);
  }
}

function* attempt(session: Session, request: Request, serve: () => Steps | undefined): Steps {
  try {
    const steps = serve();
    if (steps !== undefined) yield* steps;
  } catch (error) {
    if (!isNotLeader(error) || !(yield* relays(session, request))) throw error;
  }
}

function* relaysIfPossible(session: Session, request: Request): Steps<boolean> {
  try {
    return yield* relays(session, request);
  } catch (error) {
    if (error instanceof DqliteError) return false;
    throw error;
  }
}

/** Moves the session to the leader, starting with `request`. Returns false on the leader itself. */
function* relays(session: Session, request: Request): Steps<boolean> {
  const { start } = yield* reachLeader(session);
  if (start !== undefined) handOver(session, start, request);
  return start !== undefined;
}

/** Connects to the leader, unless that is this server. */
function* reachLeader(session: Session): Steps<{ leader: Leader; start?: StartRelay }> {
  const { output, shared, task } = session;
  const leader = yield* currentLeader(session);
  if (leader?.id === shared.server.id) return { leader };
  // A session is relayed at most once, so relays cannot form a loop.
  if (leader === undefined || session.routing === 'relayed' || output.relayTo === undefined)
    throw DqliteError.of('notLeader');
  // This server must not evict the client, because it cannot see whether that has opened a database.
  session.admit();
  return { leader, start: yield* resultOf(task, output.relayTo(leader)) };
}

function handOver(session: Session, start: StartRelay, first: Request | undefined): void {
  const writer = new Writer();
  if (first !== undefined) requests.write(writer, first);
  session.routing = 'relaying';
  session.responses.flush();
  start(Buffer.concat([writer.takeBytes(), session.input.takeRest()]));
}

function isNotLeader(error: unknown): boolean {
  return error instanceof DqliteError && error.code === 'notLeader';
}
