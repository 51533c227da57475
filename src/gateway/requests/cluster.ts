import { DqliteError } from '../../base/errors.ts';
import type { ServerId } from '../../base/ids.ts';
import { ownCapabilities } from '../../protocol/capabilities.ts';
import type { Server } from '../../protocol/log.ts';
import { routeQuery } from '../../protocol/relay.ts';
import { readFounding, toWireJson } from '../../protocol/report.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import { type MemberLog, olderResponses } from '../../protocol/responses.ts';
import { roleOfClient } from '../../protocol/roles.ts';
import type { Change, Transition } from '../../raft/events.ts';
import type { Leader, MemberRequests } from '../ports/cluster-view.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { resultOf, waitForPromise } from '../waiting/waits.ts';
import { checkLimitsHold } from './check-limits.ts';

const noServer = { id: 0n, address: '' };

/**
 * Responds with the current leader. During a leadership change, the response is delayed until the
 * new leader is known. A leader that is transferring leadership does not report itself, because it
 * would reject the client's requests, and clients give up after a few rejections. A non-voter that
 * does not know the leader asks the voters.
 */
export function leader(session: Session, { unused }: RequestOf<'leader'>): Steps | undefined {
  const wantsRoute = unused === routeQuery.waiting || unused === routeQuery.immediate;
  if (wantsRoute && session.shared.server.cloneState?.() === 'excluded')
    throw DqliteError.of('clone');
  const respond = wantsRoute ? replyWithRoute : nameLeader;
  const known = knownLeader(session);
  // A witness is a voter that serves no clients and normally hands over leadership if it is
  // elected. So if the leader is a witness, wait for its successor. If there is none in time,
  // report the witness, since it can at least add servers to the cluster.
  const isUnsettled = known === undefined || known.isWitness;
  if (isUnsettled && unused !== routeQuery.immediate) return findLeader(session, respond);
  respond(session, known);
  return undefined;
}

function* findLeader(session: Session, respond: typeof nameLeader): Steps {
  respond(session, yield* currentLeader(session));
}

/** Waits out a leadership change, and returns the leader to which this server may send clients. */
export function* currentLeader(session: Session): Steps<Leader | undefined> {
  yield* session.untilLeaderKnown();
  let found = knownLeader(session);
  if (found === undefined && !isVoter(session)) {
    const search = session.shared.cluster.findLeader().then((leader) => {
      found = leader;
    });
    yield* session.task.pause((task) => waitForPromise(search, task), undefined);
  }
  return found;
}

function knownLeader({ shared }: Session): Leader | undefined {
  const { leader: known, transferring } = shared.consensus.latest;
  return transferring ? undefined : known;
}

function isVoter({ shared }: Session): boolean {
  const { servers } = shared.consensus.latest.configuration;
  return servers.some(({ id, role }) => id === shared.server.id && role === 'voter');
}

/** Names the leader by its own address, to a client that chooses its own way there. */
export function replyWithRoute(session: Session, leader: Leader | undefined): void {
  const { id, address } = leader ?? noServer;
  const { clusterName, id: self, lineage } = session.shared.server;
  if (session.routing !== 'relayed') session.routing = 'direct';
  const names = { cluster: clusterName?.() ?? '', lineage: lineage?.() ?? '' };
  session.reply({ kind: 'route', id, address, self, ...names });
}

function nameLeader(session: Session, known: Leader | undefined): void {
  const { clientAddress, cloneState, id: self } = session.shared.server;
  // A clone's address would lead the driver to the original.
  const leader = cloneState?.() === undefined ? known : undefined;
  const { id, address: own } = leader ?? noServer;
  // A relayed session cannot follow the leader, so its driver must see that the leader has moved.
  const reachesLeader = session.routing === 'relayed' ? id === self : leader !== undefined;
  const address = reachesLeader ? (clientAddress ?? own) : own;
  if (address === clientAddress && session.routing === 'unknown') session.routing = 'balanced';
  if (session.version === 'legacy') {
    olderResponses.write(session.writer, { kind: 'serverAddress', address });
  } else {
    session.reply({ kind: 'server', id, address });
  }
}

/** Responds with the latest configuration in this server's log, whether or not it is committed. */
export function cluster(session: Session, { format }: RequestOf<'cluster'>): undefined {
  const { servers } = session.shared.consensus.latest.configuration;
  if (format === 1n) session.reply({ kind: 'servers', servers });
  else if (format === 0n)
    olderResponses.write(session.writer, { kind: 'serverAddresses', servers });
  else throw DqliteError.of('unrecognizedFormat');
}

export function* logs(session: Session, { format }: RequestOf<'logs'>): Steps {
  if (format !== 1n) throw DqliteError.of('unrecognizedFormat');
  mustLead(session);
  let found: readonly MemberLog[] = [];
  const response = session.shared.cluster.memberLogs().then((all) => {
    found = all;
  });
  yield* session.task.pause((task) => waitForPromise(response, task), undefined);
  session.reply({ kind: 'logs', logs: found });
}

export function describe(session: Session, { format }: RequestOf<'describe'>): undefined {
  if (format !== 0n) throw DqliteError.of('badFormatVersion');
  const { server, weight } = session.shared;
  session.reply({ kind: 'metadata', failureDomain: server.failureDomain, weight });
}

/**
 * Reports this server's identity to another server, and whether it is taking part in creating a new
 * cluster.
 */
export function* inquire(session: Session, { format, proposal }: RequestOf<'inquire'>): Steps {
  if (format > 1n) throw DqliteError.of('badFormatVersion');
  const proposed = proposal === '' ? undefined : readFounding(proposal);
  let report = '';
  const response = session.shared.cluster.report(proposed).then((found) => {
    report = toWireJson({ ...found, ...ownCapabilities });
  });
  yield* session.task.pause((task) => waitForPromise(response, task), undefined);
  session.reply({ kind: 'report', format: 1n, report });
}

/** Sends a page to a server that has lost its own copy on disk. The receiver verifies the page. */
export function page(session: Session, { filename, format, number }: RequestOf<'page'>): undefined {
  if (format !== 0n) throw DqliteError.of('badFormatVersion');
  const database = session.shared.machine.replicas.get(filename)?.database;
  const slot = number > 0 ? database?.slotOf(number, database.committed) : undefined;
  const content = (slot && database?.store.memory.tryRead(slot)) || Buffer.alloc(0);
  session.reply({ kind: 'page', content });
}

export function weight(session: Session, request: RequestOf<'weight'>): undefined {
  session.shared.weight = request.weight;
  session.login.audit('cluster changed', request);
  session.reply({ kind: 'empty', unused: 0n });
}

export function* describeMember(session: Session, request: RequestOf<'describeMember'>): Steps {
  mustLead(session);
  const { address, members } = memberFor(session, request);
  if (request.id === session.shared.server.id) describe(session, { kind: 'describe', format: 0n });
  else session.reply(yield* resultOf(session.task, members.describe(address)));
}

export function* weighMember(session: Session, request: RequestOf<'weighMember'>): Steps {
  mustLead(session);
  const { address, members } = memberFor(session, request);
  const { id, weight } = request;
  if (id === session.shared.server.id) session.shared.weight = weight;
  else yield* resultOf(session.task, members.setWeight(address, weight));
  session.login.audit('cluster changed', { kind: 'weight', id, weight });
  session.reply({ kind: 'empty', unused: 0n });
}

export function* inquireMember(session: Session, request: RequestOf<'inquireMember'>): Steps {
  const { address, members } = memberFor(session, request);
  const report = yield* resultOf(session.task, members.report(address));
  session.reply({ kind: 'report', format: 1n, report: toWireJson(report) });
}

function memberFor(
  session: Session,
  { format, id }: { readonly format: bigint; readonly id: bigint },
): { address: string; members: MemberRequests } {
  if (format !== 0n) throw DqliteError.of('badFormatVersion');
  const { cluster, consensus } = session.shared;
  const member = consensus.latest.configuration.servers.find((server) => server.id === id);
  if (member === undefined || cluster.members === undefined) throw DqliteError.of('serverNotFound');
  return { address: member.address, members: cluster.members };
}

export function add(session: Session, { id, address }: RequestOf<'add'>): Steps {
  return change(session, { kind: 'add', id: serverId(id), address });
}

export function* assign(
  session: Session,
  request: RequestOf<'assign'> | RequestOf<'forceAssign'>,
): Steps {
  mustLead(session);
  const role = request.role === undefined ? 'voter' : roleOfClient(request.role);
  if (role === undefined) throw DqliteError.of('badServerRole');
  const force = request.kind === 'forceAssign' ? { force: true as const } : {};
  yield* change(session, { kind: 'assign', id: serverId(request.id), role, ...force });
}

export const forceAssign = assign;

export function remove(session: Session, { id }: RequestOf<'remove'>): Steps {
  return change(session, { kind: 'remove', id: serverId(id) });
}

export function forceRemove(session: Session, { id }: RequestOf<'forceRemove'>): Steps {
  return change(session, { kind: 'remove', id: serverId(id), force: true });
}

export function* transfer(session: Session, { id }: RequestOf<'transfer'>): Steps {
  const { consensus } = session.shared;
  mustLead(session);
  const to = id === 0n ? undefined : serverId(id);
  yield* session.task.pause((task) => waitForPromise(consensus.transfer(to), task), undefined);
  session.login.audit('cluster changed', { kind: 'transfer', id });
  // This server has stepped down, but any voter may win the election.
  if (to !== undefined && (yield* currentLeader(session))?.id !== to)
    throw DqliteError.of('transferFailed');
  session.reply({ kind: 'empty', unused: 0n });
}

/** Submits a membership change to Raft and responds to the client. */
export function* change(session: Session, wanted: Change): Steps {
  const { cluster, consensus, leases, machine, usageMeter } = session.shared;
  mustLead(session);
  if (wanted.id === 0n)
    throw DqliteError.of(wanted.kind === 'assign' ? 'serverNotFound' : 'badServerId');
  const added = addedBy(wanted, consensus.latest.configuration.servers);
  const checked = added && leases?.checkNewMember(added, cluster);
  if (checked !== undefined) yield* resultOf(session.task, checked);
  if (added !== undefined && machine.settings.hasLimits) yield* checkLimitsHold(session, [added]);
  if (wanted.kind === 'remove' && usageMeter !== undefined)
    yield* resultOf(session.task, usageMeter.collect());
  // Before adding a server, stop splitting large transactions into several log entries. The new
  // server may support neither those nor deltas, and one could otherwise be logged just as it joins.
  const changed = consensus.change(wanted);
  if (wanted.kind === 'add' || wanted.kind === 'replace') machine.holdFormats(changed);
  yield* session.task.pause((task) => waitForPromise(changed, task), undefined);
  session.login.audit('cluster changed', { ...wanted });
  session.reply({ kind: 'empty', unused: 0n });
}

/** Returns the server that a change would make a member, if any. */
function addedBy(
  wanted: Change,
  members: readonly Server[],
): Pick<Server, 'address' | 'id'> | undefined {
  if (wanted.kind !== 'replace') return wanted.kind === 'add' ? wanted : undefined;
  const former = members.find(({ id }) => id === wanted.id);
  return former && { id: wanted.by, address: former.address };
}

/** Tells a follower which entry it must apply before it can serve a read. */
export function* newestEntry(session: Session, { after }: RequestOf<'newestEntry'>): Steps {
  const { leaderProof, machine } = session.shared;
  if (after > 0 && after === machine.appliedIndex && machine.leadingTerm !== undefined) {
    const next = nextCommit(session);
    yield* session.task.pause((task) => waitForPromise(next, task, 'a commit'), undefined);
  }
  if (machine.leadingTerm === undefined) yield* session.untilReady();
  if (!leaderProof.held()) {
    yield* session.task.pause((waiter) => leaderProof.wait(waiter), 'notLeader');
  }
  session.reply({ kind: 'entry', ...machine.newestEntry });
}

/**
 * A follower with subscribers long-polls the leader for new commits. This is how long the leader
 * holds that request if nothing is committed.
 */
const maxCommitWaitMs = 1000;

/** Resolves after the next commit or Raft state change, or after `maxCommitWaitMs`. */
function nextCommit({ shared: { clock, machine } }: Session): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      timer.cancel();
      unsubscribe();
      stopListening();
      resolve();
    };
    const timer = clock.after(maxCommitWaitMs, end);
    const unsubscribe = machine.commits.subscribe({ committed: end });
    const stopListening = machine.listen({ transition: end });
  });
}

/** @throws DqliteError if this server is not the leader */
export function mustLead(session: Session): void {
  const { state }: Transition = session.shared.consensus.latest;
  if (state !== 'leader') throw DqliteError.of('notLeader');
}

function serverId(id: bigint): ServerId {
  return id as ServerId;
}
