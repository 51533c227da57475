import type { ContactFailure } from '../protocol/report.ts';
import type { Transition } from '../raft/events.ts';
import type { RaftStatus } from '../raft/status.ts';
import { failureText } from './contact-steps.ts';

/** Whether a server is ready to serve, and if not, why. */
export type Health = {
  /** Whether load balancers may send clients to this server. */
  readonly ready: boolean;
  readonly checks: readonly HealthCheck[];
};

/** One of the checks that a server must pass to be ready. */
export type HealthCheck = {
  readonly name: 'leader' | 'log' | 'databases' | 'sql' | 'forwarding' | 'connections';
  readonly ok: boolean;
  /** A one-sentence explanation of the result. */
  readonly message: string;
};

/** A follower is keeping up if no more than this many committed entries are still unapplied. */
const maxLag = 5000;

/** The inputs to the health checks. */
export interface HealthFacts {
  readonly transition: Transition;
  readonly raft: RaftStatus | undefined;
  /** The leader that this server knows of or has discovered. */
  readonly leader: { readonly address: string } | undefined;
  /** Set if that leader does not respond on a new connection. */
  readonly leaderFailure?: ContactFailure | undefined;
  /** If this server refuses new clients, the limit that it has reached. */
  readonly reachedLimit?: string | undefined;
  /** If this server knows of no leader, the reason why. */
  readonly noLeaderBecause: string | undefined;
  /** If this server has stopped applying its log, the reason why. */
  readonly stoppedBecause: string | undefined;
  /** Whether the databases are being restored from a snapshot. */
  readonly restoring: boolean;
  readonly appliedIndex: number;
}

/**
 * Runs the health checks. A server is ready if it is the leader or can reach it, keeps up with the
 * log, and can serve its databases. A full server is ready, because load balancers cut the sessions
 * of one that is not.
 */
export function healthOf(facts: HealthFacts): Health {
  const checks = [leaderCheck(facts), logCheck(facts), databasesCheck(facts)];
  const { leaderFailure, reachedLimit } = facts;
  if (leaderFailure !== undefined) {
    const message = `requests do not reach the leader: ${failureText(leaderFailure)}`;
    checks.push({ name: 'forwarding', ok: false, message });
  }
  if (reachedLimit !== undefined) {
    const message = `this server has reached ${reachedLimit}, and serves only its present clients`;
    checks.push({ name: 'connections', ok: true, message });
  }
  return { ready: checks.every(({ ok }) => ok), checks };
}

/** Returns a witness's health from the viewpoint of a load balancer for SQL clients. */
export function withoutSql({ checks }: Health): Health {
  const message = 'this server is a witness, and runs no SQL';
  return { ready: false, checks: [...checks, { name: 'sql', ok: false, message }] };
}

function leaderCheck({ transition, leader, noLeaderBecause }: HealthFacts): HealthCheck {
  const name = 'leader';
  if (transition.state === 'leader') {
    const message = transition.ready
      ? 'this server leads'
      : 'this server was elected, and is still applying the log of earlier leaders';
    return { name, ok: transition.ready, message };
  }
  if (leader !== undefined) return { name, ok: true, message: `${leader.address} leads` };
  return { name, ok: false, message: noLeaderBecause ?? 'this server knows no leader' };
}

function logCheck({ raft, appliedIndex }: HealthFacts): HealthCheck {
  const name = 'log';
  if (raft === undefined)
    return { name, ok: false, message: 'this server is still loading its log' };
  const lag = Math.max(0, raft.clusterCommit - appliedIndex);
  const message =
    lag === 0
      ? 'all committed entries are applied'
      : `${lag} committed entries are not applied yet; ${maxLag} are allowed`;
  return { name, ok: lag <= maxLag, message };
}

function databasesCheck({ restoring, stoppedBecause }: HealthFacts): HealthCheck {
  const name = 'databases';
  if (stoppedBecause !== undefined) {
    return { name, ok: false, message: `this server serves no databases: ${stoppedBecause}` };
  }
  const message = restoring ? 'a snapshot is being restored' : 'the databases are open';
  return { name, ok: !restoring, message };
}
