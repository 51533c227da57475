import { DqliteError } from '../../../base/errors.ts';
import type { ServerId } from '../../../base/ids.ts';
import { anySignal } from '../../../base/signals.ts';
import type { ClusterView } from '../../../gateway/ports/cluster-view.ts';
import type { MemberLog } from '../../../protocol/responses.ts';
import type { SqlStateMachine } from '../../../replica/state-machine.ts';
import { coarseClock, nodeClock } from '../../../runtime/process/node-clock.ts';
import { type Config, electionTimeoutMs } from '../../../settings/config.ts';
import { reportOf } from '../../../wire/queries/cluster.ts';
import { isListening } from '../../../wire/queries/listening.ts';
import type { Dial } from '../../../wire/socket.ts';
import type { RaftNodeStatus } from '../../consensus/raft-node.ts';
import type { RaftThread } from '../../raft-thread/raft-thread.ts';
import { DataAge } from './data-age.ts';
import { logsOfMembers } from './follower-monitor.ts';
import { LeaderInquiry } from './leader-inquiry.ts';
import { memberRequests } from './member-requests.ts';
import { NewestEntryQueries } from './newest-entry.ts';

/** The timeout for asking a server to identify itself. */
const reportTimeoutMs = 2000;

export interface ClusterViewDependencies extends Pick<ClusterView, 'report'> {
  readonly config: Config;
  readonly self: ServerId;
  /** This server's address. */
  readonly address: string;
  readonly raft: RaftThread;
  readonly machine: SqlStateMachine;
  /** Connects to any server, in order to identify it. */
  readonly dial: Dial;
  /** Connects only to the servers of this cluster. */
  readonly memberDial: Dial;
  /** Aborted when this server stops. */
  readonly signal: AbortSignal;
}

/** Creates the object that answers queries about this cluster from clients and other servers. */
export function clusterView(deps: ClusterViewDependencies): ClusterView {
  const { address, config, dial, memberDial, raft, report, self, signal } = deps;
  const { consensus } = raft;
  const inquiry = new LeaderInquiry({
    self,
    address,
    consensus,
    clock: nodeClock,
    dial: memberDial,
    signal,
  });
  const newestEntry = new NewestEntryQueries({ consensus, dial: memberDial, signal });
  inquiry.raftStateChanged();
  const stopListening = deps.machine.listen({
    transition: () => {
      inquiry.raftStateChanged();
      newestEntry.leaveSilentLeader();
    },
  });
  signal.addEventListener('abort', stopListening);
  const age = watchDataAge(deps);
  return {
    report,
    members: memberRequests(dial),
    currentAt: () => age.currentAt,
    newestEntry: () => newestEntry.ask(),
    serverAt: async (address) => {
      const inTime = () => anySignal([signal, AbortSignal.timeout(reportTimeoutMs)]);
      const timeout = inTime();
      const found = await reportOf(address, undefined, timeout, dial).catch(() => undefined);
      if (found !== undefined || !timeout.aborted) return found;
      return (await isListening(address, inTime()).catch(() => false)) ? 'stalled' : undefined;
    },
    isConnected: async (id) => {
      const { peers } = await raft.status().catch(() => ({ peers: [] }));
      return peers.some((peer) => peer.id === id && peer.inbound);
    },
    findLeader: () => inquiry.findLeader(),
    memberLogs: async () => {
      const status = await raft.status().catch(() => {
        // Raft has stopped because this server is shutting down.
        throw DqliteError.of('notLeader');
      });
      return memberLogs(config, status);
    },
  };
}

function watchDataAge({
  machine,
  memberDial: dial,
  raft,
  signal,
}: ClusterViewDependencies): DataAge {
  const { consensus } = raft;
  // Poll the leader over a dedicated connection. Each new request cancels the one pending on the
  // same connection, so sharing a connection would cancel other callers' requests.
  const queries = new NewestEntryQueries({ consensus, dial, signal });
  const newestEntry = () => queries.ask();
  const age = new DataAge({ clock: coarseClock, consensus, machine, newestEntry });
  const stopListening = machine.listen({ transition: () => age.refresh() });
  signal.addEventListener('abort', () => {
    stopListening();
    age.stop();
  });
  age.start();
  return age;
}

/**
 * Returns how closely each member's log tracks this server's. Empty unless this server is the
 * leader.
 */
export function memberLogs(config: Config, { raft }: RaftNodeStatus): MemberLog[] {
  return raft === undefined ? [] : logsOfMembers(raft, nodeClock.now(), electionTimeoutMs(config));
}
