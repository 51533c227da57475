import { DqliteError } from '../../base/errors.ts';
import type { ServerId } from '../../base/ids.ts';
import {
  knownArchiveFormat,
  knownFormats,
  readFounding,
  toWireJson,
} from '../../protocol/report.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import { type MemberLog, olderResponses, type ResponseOf } from '../../protocol/responses.ts';
import { roleOfClient } from '../../protocol/roles.ts';
import type { Change, Transition } from '../../raft/events.ts';
import type { Leader } from '../ports/cluster-view.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { waitForPromise } from '../waiting/waits.ts';

const noServer = { id: 0n, address: '' };

/**
 * Names the leader. While the cluster changes its leader, the answer waits for the new one. A leader that hands over does not
 * name itself: it would refuse the client's requests, and clients give up after a few refusals. A server that does not hear
 * from the leader asks the voters.
 */
export function leader(session: Session, _request: RequestOf<'leader'>): Steps | undefined {
  const known = knownLeader(session);
  // A witness that finds no successor in time is named, too: it can add servers.
  if (known === undefined || known.isWitness) return findLeader(session);
  nameLeader(session, known);
  return undefined;
}

function* findLeader(session: Session): Steps {
  yield* session.untilLeaderKnown();
  let found = knownLeader(session);
  if (found === undefined && !isVoter(session)) {
    const search = session.shared.cluster.findLeader().then((leader) => {
      found = leader;
    });
    yield* session.task.pause((task) => waitForPromise(search, task), undefined);
  }
  nameLeader(session, found ?? noServer);
}

function knownLeader({ shared }: Session): Leader | undefined {
  const { leader: known, transferring } = shared.consensus.latest;
  return transferring ? undefined : known;
}

function isVoter({ shared }: Session): boolean {
  const { servers } = shared.consensus.latest.configuration;
  return servers.some(({ id, role }) => id === shared.server.id && role === 'voter');
}

function nameLeader(session: Session, { id, address }: { id: bigint; address: string }): void {
  if (session.version === 'legacy') {
    olderResponses.write(session.writer, { kind: 'serverAddress', address });
  } else {
    session.reply({ kind: 'server', id, address });
  }
}

/** The newest configuration of this server's log, committed or not. */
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
  const answer = session.shared.cluster.memberLogs().then((all) => {
    found = all;
  });
  yield* session.task.pause((task) => waitForPromise(answer, task), undefined);
  session.reply({ kind: 'logs', logs: found });
}

export function describe(session: Session, { format }: RequestOf<'describe'>): undefined {
  if (format !== 0n) throw DqliteError.of('badFormatVersion');
  const { server, weight } = session.shared;
  session.reply({ kind: 'metadata', failureDomain: server.failureDomain, weight });
}

/** Tells another server who this server is, and whether it takes part in the founding of a cluster. */
export function* inquire(session: Session, { format, proposal }: RequestOf<'inquire'>): Steps {
  if (format !== 0n) throw DqliteError.of('badFormatVersion');
  const proposed = proposal === '' ? undefined : readFounding(proposal);
  let report = '';
  const answer = session.shared.cluster.report(proposed).then((found) => {
    report = toWireJson({ ...found, formats: knownFormats, archiveFormat: knownArchiveFormat });
  });
  yield* session.task.pause((task) => waitForPromise(answer, task), undefined);
  session.reply({ kind: 'report', format: 1n, report });
}

/** Another server has lost a page on its disk. It checks what it gets. */
export function page(session: Session, { filename, format, number }: RequestOf<'page'>): undefined {
  if (format !== 0n) throw DqliteError.of('badFormatVersion');
  const database = session.shared.machine.replicas.get(filename)?.database;
  const slot = number > 0 ? database?.slotOf(number, database.committed) : undefined;
  const content = (slot && database?.store.memory.tryRead(slot)) || Buffer.alloc(0);
  session.reply({ kind: 'page', content });
}

/** Another server lacks a range of a change feed. */
export function* changes(session: Session, request: RequestOf<'changes'>): Steps {
  if (request.format !== 0n && request.format !== 2n) throw DqliteError.of('badFormatVersion');
  let piece: ResponseOf<'changes'> | undefined;
  const answer = session.shared.cluster.feedPiece(request).then((found) => {
    piece = found;
  });
  yield* session.task.pause((task) => waitForPromise(answer, task, 'the disk'), undefined);
  if (piece !== undefined) session.reply(piece);
}

export function weight(session: Session, request: RequestOf<'weight'>): undefined {
  session.shared.weight = request.weight;
  session.login.audit('cluster changed', request);
  session.reply({ kind: 'empty', unused: 0n });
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
  session.reply({ kind: 'empty', unused: 0n });
}

/** Asks Raft for a change of the members, and answers the client. */
export function* change(session: Session, wanted: Change): Steps {
  const { consensus, machine } = session.shared;
  mustLead(session);
  if (wanted.id === 0n)
    throw DqliteError.of(wanted.kind === 'assign' ? 'serverNotFound' : 'badServerId');
  // A server that does not know large transactions could join while one begins.
  if (wanted.kind === 'add' || wanted.kind === 'replace') machine.holdParts();
  yield* session.task.pause((task) => waitForPromise(consensus.change(wanted), task), undefined);
  session.login.audit('cluster changed', { ...wanted });
  session.reply({ kind: 'empty', unused: 0n });
}

/** Tells a server that follows what it has to apply before it answers a read. */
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

/** How long a follower with subscribers waits for an answer when nothing is committed. */
const longestCommitWaitMs = 1000;

/** Resolves after the next commit or transition, or after `longestCommitWaitMs`. */
function nextCommit({ shared: { clock, machine } }: Session): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      timer.cancel();
      unsubscribe();
      stopListening();
      resolve();
    };
    const timer = clock.after(longestCommitWaitMs, end);
    const unsubscribe = machine.commits.subscribe({ committed: end });
    const stopListening = machine.listen({ transition: end });
  });
}

/** @throws DqliteError when this server does not lead */
export function mustLead(session: Session): void {
  const { state }: Transition = session.shared.consensus.latest;
  if (state !== 'leader') throw DqliteError.of('notLeader');
}

function serverId(id: bigint): ServerId {
  return id as ServerId;
}
