import { DqliteError } from '../../base/errors.ts';
import type { Request, RequestOf } from '../../protocol/requests.ts';
import { concernsOpenDatabase } from '../access/access.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { batch } from './batch.ts';
import {
  add,
  assign,
  cluster,
  describe,
  describeMember,
  forceAssign,
  forceRemove,
  inquire,
  inquireMember,
  leader,
  logs,
  newestEntry,
  page,
  remove,
  transfer,
  weighMember,
  weight,
} from './cluster.ts';
import {
  accept,
  actFor,
  actForToken,
  client,
  connect,
  interrupt,
  logIn,
  open,
  park,
} from './connection.ts';
import { checkedDump, dump } from './dump.ts';
import { exec, execSql } from './execute.ts';
import { fork } from './fork.ts';
import { join } from './join.ts';
import { list } from './list.ts';
import { load } from './load.ts';
import { query } from './query.ts';
import {
  clusterName,
  endRelay,
  relay,
  relayFor,
  serveOrRelay,
  standsInForLeader,
} from './relay.ts';
import { inspect, run, setCounts } from './run.ts';
import { script } from './script.ts';
import { changeSetting, revoke, settings } from './settings.ts';
import { finalize, prepare } from './statements.ts';
import { usage } from './usage.ts';

/**
 * Handles one kind of request by writing the response, or by throwing the DqliteError to send to
 * the client. A handler that may have to wait is a generator (see `Steps`).
 */
type Handler<R> = (session: Session, request: R) => Steps | undefined;

/** The handlers for the given kinds of request. */
export type Handlers<Kind extends Request['kind'] = Request['kind']> = {
  readonly [K in Kind]: Handler<RequestOf<K>>;
};

/** The handlers for all requests that the gateway leaves to optional features. */
export type FeatureHandlers = Omit<Handlers, keyof typeof coreHandlers>;

export const coreHandlers = {
  accept,
  leader,
  newestEntry,
  client,
  actFor,
  actForToken,
  logIn,
  open,
  fork,
  prepare,
  exec,
  query,
  finalize,
  execSql,
  script,
  querySql: query,
  interrupt,
  run,
  batch,
  inspect,
  setCounts,
  park,
  connect,
  add,
  join,
  assign,
  forceAssign,
  remove,
  forceRemove,
  dump: unlessWitness(dump),
  checkedDump: unlessWitness(checkedDump),
  load,
  list: unlessWitness(list),
  listPage: unlessWitness(list),
  cluster,
  logs,
  transfer,
  describe,
  inquire,
  page,
  settings,
  changeSetting,
  revoke,
  usage,
  weight,
  relay,
  relayFor,
  endRelay,
  describeMember,
  weighMember,
  inquireMember,
  clusterName,
} satisfies Partial<Handlers>;

/**
 * Wraps a handler so that a witness rejects the request. Any other server can serve it from its
 * local databases, whether or not it is the leader.
 */
function unlessWitness<R>(handler: Handler<R>): Handler<R> {
  return (session, request) => {
    const { isWitness } = session.shared.consensus.latest;
    if (isWitness) throw DqliteError.of('notLeader', 'this server is a witness');
    return handler(session, request);
  };
}

export function handle(
  handlers: Partial<Handlers>,
  session: Session,
  request: Request,
): Steps | undefined {
  const handler = handlers[request.kind] as Handler<Request> | undefined;
  if (handler === undefined) throw DqliteError.of('unrecognizedType');
  if (session.open === undefined) return handleBeforeOpen(session, request, handler);
  if (session.open.fork !== undefined && !worksOnFork(request))
    throw DqliteError.of('onlySqlOnFork');
  const { clientMemory, memoryQueue } = session.shared;
  if ((memoryQueue.isHolding || clientMemory.delaysRequest()) && beginsWork(session, request)) {
    return handleWithMemory(session, request, handler);
  }
  return handler(session, request);
}

/** Uploads and page transactions find their database by name, and so would reach the real one. */
function worksOnFork(request: Request): boolean {
  const { kind } = request;
  const isSql = sqlRequests.has(kind) && kind !== 'lockPages';
  return isSql || kind === 'fork' || !concernsOpenDatabase(request);
}

function handleBeforeOpen(
  session: Session,
  request: Request,
  handler: Handler<Request>,
): Steps | undefined {
  // Drivers discard responses after an INTERRUPT until they see it acknowledged.
  if (session.routing === 'dismissed' && request.kind !== 'interrupt')
    throw DqliteError.of('notLeader');
  if (!standsInForLeader(session, request)) return handler(session, request);
  return serveOrRelay(session, request, () => handler(session, request));
}

/**
 * The requests that compile or run SQL, or start a write. All others either need little memory or
 * come from operators and other servers.
 */
const sqlRequests: ReadonlySet<Request['kind']> = new Set([
  'batch',
  'exec',
  'execSql',
  'inspect',
  'lockPages',
  'prepare',
  'query',
  'querySql',
  'run',
  'script',
] as const);

/**
 * Returns true for an SQL request outside a transaction, which may be delayed when memory is short.
 * A request in an open transaction is not delayed here, because finishing the transaction frees
 * memory and locks.
 */
function beginsWork({ open }: Session, { kind }: Request): boolean {
  return sqlRequests.has(kind) && open?.transaction.state.kind === 'none';
}

function* handleWithMemory(session: Session, request: Request, handler: Handler<Request>): Steps {
  const { memoryQueue } = session.shared;
  if (memoryQueue.isHolding) {
    yield* session.task.pause((waiter) => memoryQueue.wait(waiter), 'notLeader');
  }
  yield* session.untilRoomForRows();
  const steps = handler(session, request);
  if (steps !== undefined) yield* steps;
}
