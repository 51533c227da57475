import { DqliteError } from '../base/errors.ts';
import type { Index } from '../base/ids.ts';
import { untilProvenLeader } from '../gateway/requests/settings.ts';
import type { Session } from '../gateway/sessions/session.ts';
import type { Steps } from '../gateway/waiting/task.ts';
import { resultOf } from '../gateway/waiting/waits.ts';
import {
  type CompactionProgress,
  cannotCompact,
  isBehind,
  type MemberCompaction,
} from '../protocol/compaction.ts';
import type { Server } from '../protocol/log.ts';
import type { RequestOf } from '../protocol/requests.ts';
import { askServer, isUnknownRequest } from '../wire/queries/cluster.ts';
import type { Dial } from '../wire/socket.ts';
import type { Compaction } from './compaction.ts';

const forwardTimeoutMs = 4000;

export interface CompactionService {
  readonly compaction: Pick<Compaction, 'advance'>;
  /** Connects to other servers. */
  readonly dial: Dial;
}

/** Has every member take a step of its compaction or, if the leader has forwarded the request, this one. */
export function* serveCompaction(
  service: CompactionService,
  session: Session,
  request: RequestOf<'compact'>,
): Steps {
  if (request.format !== 0n) throw DqliteError.of('badFormatVersion');
  const result =
    request.member === 0n
      ? yield* askMembers(service, session, request.index as Index)
      : yield* resultOf(session.task, advanceOwn(service, session, request));
  session.reply({ kind: 'report', format: 1n, report: JSON.stringify(result) });
}

function* askMembers(
  service: CompactionService,
  session: Session,
  index: Index,
): Steps<MemberCompaction[]> {
  const { consensus, machine, server } = session.shared;
  // A deposed leader might not know all the members.
  yield* untilProvenLeader(session);
  const cluster = server.clusterName?.() ?? '';
  const ask = async ({ address, id, role }: Server): Promise<MemberCompaction> => {
    const request = { kind: 'compact', format: 0n, index, member: id, cluster } as const;
    const progress = await (id === server.id
      ? service.compaction.advance(index)
      : forward(address, request, service.dial));
    const isStale = role === 'spare' && progress.problem === isBehind;
    const problem = isStale
      ? 'it is a spare with an outdated copy of the data: make it a standby for now, or remove it and delete its directory'
      : progress.problem;
    return { ...progress, problem, id: String(id), address };
  };
  const members = yield* resultOf(
    session.task,
    Promise.all(consensus.latest.configuration.servers.map(ask)),
  );
  const mayWrite =
    machine.leadingTerm !== undefined && !machine.transferring && !machine.refusesWrites;
  if (mayWrite && members.some(({ needsWrite }) => needsWrite)) machine.settings.rewrite();
  return members;
}

async function forward(
  address: string,
  request: RequestOf<'compact'>,
  dial: Dial,
): Promise<CompactionProgress> {
  try {
    const signal = AbortSignal.timeout(forwardTimeoutMs);
    return JSON.parse((await askServer(address, request, 'report', signal, dial)).report);
  } catch (error) {
    return isUnknownRequest(error)
      ? { state: 'refused', problem: cannotCompact }
      : { state: 'waiting', problem: `it does not respond (${(error as Error).message})` };
  }
}

async function advanceOwn(
  { compaction }: CompactionService,
  { shared: { server } }: Session,
  { cluster, index, member }: RequestOf<'compact'>,
): Promise<CompactionProgress> {
  const isMeant = member === server.id && cluster === (server.clusterName?.() ?? '');
  if (isMeant && server.cloneState?.() === undefined) return compaction.advance(index as Index);
  return { state: 'waiting', problem: 'another server responds at its address' };
}
