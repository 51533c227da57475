import type { Transition } from '../../raft/events.ts';
import type { RaftStatus } from '../../raft/status.ts';

/** Whether a server can do its work, and why not. */
export type Health = {
  /** Load balancers may send clients to this server. */
  readonly ready: boolean;
  readonly checks: readonly HealthCheck[];
};

/** One condition for a server that is ready. */
export type HealthCheck = {
  readonly name: 'leader' | 'log' | 'databases';
  readonly ok: boolean;
  /** In one sentence: what this server does, or what it lacks. */
  readonly message: string;
};

/** A follower keeps up when it has applied all but this many of the entries that the cluster has committed. */
const MAX_LAG = 5000;

/** What the health of a server is judged by. */
export interface HealthFacts {
  readonly transition: Transition;
  readonly raft: RaftStatus | undefined;
  /** The leader that this server knows or has found. */
  readonly leader: { readonly address: string } | undefined;
  /** Why this server knows no leader. */
  readonly noLeaderBecause: string | undefined;
  /** Why this server has stopped applying its log. */
  readonly stoppedBecause: string | undefined;
  /** The databases are being restored from a snapshot. */
  readonly restoring: boolean;
  readonly appliedIndex: number;
}

/** A server is ready when it leads or knows the leader, and keeps up with the log. */
export function healthOf(facts: HealthFacts): Health {
  const checks = [leaderCheck(facts), logCheck(facts), databasesCheck(facts)];
  return { ready: checks.every(({ ok }) => ok), checks };
}

function leaderCheck({ transition, leader, noLeaderBecause }: HealthFacts): HealthCheck {
  const name = 'leader';
  if (transition.state === 'leader') {
    const message = transition.ready
      ? 'this server leads'
      : 'this server was elected, and still applies the log of earlier leaders';
    return { name, ok: transition.ready, message };
  }
  if (leader !== undefined) return { name, ok: true, message: `${leader.address} leads` };
  return { name, ok: false, message: noLeaderBecause ?? 'this server knows no leader' };
}

function logCheck({ raft, appliedIndex }: HealthFacts): HealthCheck {
  const name = 'log';
  if (raft === undefined) return { name, ok: false, message: 'this server still reads its log' };
  const lag = Math.max(0, raft.clusterCommit - appliedIndex);
  const message =
    lag === 0
      ? 'all committed entries are applied'
      : `${lag} committed entries are not applied yet; ${MAX_LAG} are allowed`;
  return { name, ok: lag <= MAX_LAG, message };
}

function databasesCheck({ restoring, stoppedBecause }: HealthFacts): HealthCheck {
  const name = 'databases';
  if (stoppedBecause !== undefined) {
    return { name, ok: false, message: `this server serves no databases: ${stoppedBecause}` };
  }
  const message = restoring ? 'a snapshot is being restored' : 'the databases are open';
  return { name, ok: !restoring, message };
}
