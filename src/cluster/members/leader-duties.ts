import type { Dial } from '../../../packages/client/src/socket.ts';
import { describeServer, reportOf } from '../../admin/cluster.ts';
import { presentsExpiredCertificate } from '../../admin/member-reports.ts';
import type { ServerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import { type Config, electionTimeoutMs } from '../../settings/config.ts';
import type { RaftThread } from '../raft-thread/raft-thread.ts';
import { DataComparison, type DataComparisonDependencies } from './data-comparison.ts';
import { DiskHealth } from './disk-health.ts';
import { ExpiredLeader } from './expired-leader.ts';
import { FollowerMonitor } from './follower-monitor.ts';
import { MemberFormats } from './member-formats.ts';
import type { RaftStateTracker } from './raft-state-tracker.ts';
import { type MemberDescription, RoleManager } from './role-manager.ts';
import { UnfitLeader } from './unfit-leader.ts';

/** The timeout for fetching a member's version. */
const reportTimeoutMs = 2000;

export interface LeaderDutiesDependencies {
  readonly config: Config;
  readonly self: ServerId;
  readonly raft: RaftThread;
  readonly raftState: RaftStateTracker;
  readonly describeSelf: () => MemberDescription;
  /** Connects to other servers. */
  readonly dial: Dial;
  /** Returns whether this server's certificate, or the CA that signed it, has expired. */
  readonly hasExpired: () => boolean;
  readonly directory: DataComparisonDependencies['directory'];
  readonly fatal: DataComparisonDependencies['fatal'];
  /** The state machine that holds the databases. */
  readonly machine: DataComparisonDependencies['machine'] & {
    readonly stopped: string | undefined;
  };
  /** The database store. This class keeps it informed of what the members support. */
  readonly store: {
    takesParts: boolean;
    memberWithoutPageAccess: string | undefined;
    readonly leaseSupport: Map<ServerId, boolean>;
  };
  readonly logger: Logger;
}

/**
 * Runs a leader's background tasks outside of Raft: assigning roles, monitoring its own disk, and
 * monitoring whether members keep up with the log. Every server starts these tasks, but they are
 * only active while it is the leader. The exception is the comparison of databases between members,
 * which always runs.
 */
export class LeaderDuties {
  /** Undefined with --no-role-management. */
  readonly #roles: RoleManager | undefined;
  readonly #diskHealth: DiskHealth;
  readonly #unfitLeader: UnfitLeader;
  readonly #expiredLeader: ExpiredLeader;
  readonly #followers: FollowerMonitor;
  readonly #formats: MemberFormats;
  readonly comparison: DataComparison;
  readonly #raftState: RaftStateTracker;

  constructor(deps: LeaderDutiesDependencies) {
    const { config, self, raft, describeSelf, dial, logger, machine, store } = deps;
    this.#raftState = deps.raftState;
    const timeoutMs = electionTimeoutMs(config);
    const common = {
      clock: nodeClock,
      consensus: raft.consensus,
      electionTimeoutMs: timeoutMs,
      logger,
    };
    const raftStatus = async () => (await raft.status()).raft;
    if (config.roleManagement) {
      this.#roles = new RoleManager({
        ...common,
        self,
        targets: { voters: config.voters, standbys: config.standbys },
        intervalMs: config.roleInterval,
        forgetAfterMs: config.forgetAfter,
        status: raftStatus,
        describe: (address, signal) => describeServer(address, signal, dial),
        describeSelf,
      });
    }
    this.#diskHealth = new DiskHealth({
      ...common,
      slowForMs: config.slowDiskHandover,
      status: () => raft.status(),
    });
    this.#unfitLeader = new UnfitLeader({ ...common, stoppedBecause: () => machine.stopped });
    this.#expiredLeader = new ExpiredLeader({
      ...common,
      self,
      hasExpired: deps.hasExpired,
      presentsExpired: (address) => presentsExpiredCertificate(address, dial),
    });
    this.#formats = new MemberFormats({
      self,
      clock: nodeClock,
      configuration: () => raft.consensus.latest.configuration,
      report: (address) => reportOf(address, undefined, AbortSignal.timeout(reportTimeoutMs), dial),
      leaseSupport: store.leaseSupport,
      onFormatsKnown: (all, withoutPageAccess) => {
        store.memberWithoutPageAccess = withoutPageAccess;
        store.takesParts = all;
      },
    });
    this.comparison = new DataComparison({
      ...deps,
      onStopped: () => this.#unfitLeader.raftStateChanged(),
    });
    this.#followers = new FollowerMonitor({ ...common, status: raftStatus });
  }

  start(): void {
    this.#raftState.changes.add(() => this.#raftStateChanged());
    void this.#roles?.run();
    void this.#diskHealth.run();
    this.#followers.start();
    this.#formats.start();
    this.#expiredLeader.start();
    this.#unfitLeader.raftStateChanged();
  }

  stop(): void {
    this.#roles?.stop();
    this.#diskHealth.stop();
    this.#followers.stop();
    this.#formats.stop();
    this.#unfitLeader.stop();
    this.#expiredLeader.stop();
    this.comparison.stop();
  }

  #raftStateChanged(): void {
    this.#unfitLeader.raftStateChanged();
    this.#formats.raftStateChanged();
    this.#roles?.wake();
  }
}
