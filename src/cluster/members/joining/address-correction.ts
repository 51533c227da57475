import type { Clock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/logger.ts';
import { removalNotice } from '../../../base/removal-notice.ts';
import { sleep } from '../../../base/sleep.ts';
import type { Report } from '../../../protocol/report.ts';
import type { Sender, Transition } from '../../../raft/events.ts';
import type { Member } from '../../../wire/queries/cluster.ts';
import type { RaftThread } from '../../raft-thread/raft-thread.ts';
import type { RaftStateTracker } from '../view/raft-state-tracker.ts';
import {
  askTimeoutMs,
  type CloneGuard,
  isLeftOut,
  type Lookout,
  leaderlessMs,
} from './clone-guard.ts';

export interface AddressCorrectionDependencies {
  readonly identity: Sender;
  /** The name of this server's cluster. */
  readonly cluster: string;
  readonly guard: Pick<CloneGuard, 'isGenuine'>;
  readonly lookout: Pick<Lookout, 'listed' | 'look'>;
  /** Resolves to undefined if the server at `address` does not respond. */
  readonly membersAt: (address: string) => Promise<readonly Member[] | undefined>;
  /** Asks the leader once to record this server's address. Resolves to the reason for a failure. */
  readonly announce: (leader: Sender) => Promise<string | undefined>;
  readonly raft: Pick<RaftThread, 'consensus' | 'recall' | 'status'>;
  readonly raftState: Pick<RaftStateTracker, 'until'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The result of one attempt. Without `next`, another attempt follows. */
interface Outcome {
  readonly next?: 'rest' | 'stop';
  readonly warning?: string | undefined;
}

/**
 * Announces this server's address whenever the leader has another one for it. That happens if a
 * rollback, of this directory or of the voters', undoes a move. The directory then shows no sign of
 * a change, and the leader never dials it.
 */
export async function keepAddressCurrent(
  deps: AddressCorrectionDependencies,
  signal: AbortSignal,
): Promise<void> {
  const { clock, identity, logger, raft, raftState } = deps;
  const isInPlace = ({ configuration, leader }: Transition): boolean =>
    leader !== undefined && addressIn(configuration.servers, identity) === identity.address;
  let lastWarning: string | undefined;
  for (;;) {
    await sleep(clock, leaderlessMs, signal);
    if (signal.aborted) return;
    const { next, warning }: Outcome = isInPlace(raft.consensus.latest)
      ? { next: 'rest' }
      : await correct(deps, signal);
    if (warning !== undefined && warning !== lastWarning && !signal.aborted) {
      logger.warn({ because: warning }, 'the cluster has another address for this server');
      lastWarning = warning;
    }
    if (next === 'stop') return;
    if (next === 'rest') {
      await raftState.until((now) => (now.leader ? !isInPlace(now) : isLeftOut(now, identity.id)));
    }
  }
}

async function correct(deps: AddressCorrectionDependencies, signal: AbortSignal): Promise<Outcome> {
  const { announce, cluster, guard, identity, logger, lookout, membersAt, raft } = deps;
  const reportAt = async (address: string): Promise<Report | undefined> => {
    const report = (await lookout.look(address, askTimeoutMs, signal))?.report;
    return report?.cluster === cluster && !report.isClone ? report : undefined;
  };
  const leader = raft.consensus.latest.leader ?? (await listedLeader(deps, reportAt));
  if (leader === undefined) return {};
  const isLeader = leader.id === identity.id;
  const members = await membersAt(isLeader ? identity.address : leader.address);
  if (members === undefined || members.length === 0) return {};
  const recorded = addressIn(members, identity);
  if (recorded === undefined) logger.warn({ id: identity.id }, removalNotice);
  if (recorded === undefined || recorded === identity.address) return { next: 'rest' };

  const there = await reportAt(recorded);
  if (there?.id === identity.id) {
    // Trying again would take the id from that process as soon as it restarts.
    return { next: 'stop', warning: `server ID already in use: it is responding at ${recorded}` };
  }
  if (!isLeader) {
    const report = await reportAt(leader.address);
    if (report === undefined || !(await guard.isGenuine(signal))) return {};
    // The leader refuses an outdated directory until it awaits admission.
    const seen = report.milestones?.[String(identity.id)];
    if (seen !== undefined) raft.recall(seen);
  }
  const failure = await announce(leader);
  if (failure === undefined) {
    logger.info({ ...identity, recorded }, 'updated the address of this server in the cluster');
  }
  return { warning: failure };
}

/** Returns the leader according to the servers in --cluster or --join. */
async function listedLeader(
  { identity, lookout, raft }: AddressCorrectionDependencies,
  reportAt: (address: string) => Promise<Report | undefined>,
): Promise<Sender | undefined> {
  const others = (await lookout.listed()).filter((address) => address !== identity.address);
  const reports = await Promise.all(others.map(reportAt));
  const { peers } = (await raft.status().catch(() => undefined)) ?? {};
  if (peers === undefined) return undefined;
  // A server that is not where this one dials its id may be a copy, whose word does not count.
  const isTrusted = ({ address, id }: Report): boolean =>
    (peers.find((peer) => peer.id === id)?.address ?? address) === address;
  const leaders = reports.map((report) => report && isTrusted(report) && report.leader);
  return leaders.find((leader) => leader && leader.id !== identity.id) || undefined;
}

function addressIn(members: readonly Member[], { id }: Sender): string | undefined {
  return members.find((member) => member.id === id)?.address;
}
