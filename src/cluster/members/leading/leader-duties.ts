import type { ServerId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import { coarseClock } from '../../../runtime/process/node-clock.ts';
import { type Config, electionTimeoutMs } from '../../../settings/config.ts';
import { describeServer } from '../../../wire/queries/cluster.ts';
import {
  presentsExpiredCertificate,
  reportIfSupported,
} from '../../../wire/queries/member-reports.ts';
import type { Dial } from '../../../wire/socket.ts';
import type { RaftThread } from '../../raft-thread/raft-thread.ts';
import { DataComparison, type DataComparisonDependencies } from '../integrity/data-comparison.ts';
import { FollowerMonitor } from '../view/follower-monitor.ts';
import { MemberCapabilities, type SupportedFeatures } from '../view/member-capabilities.ts';
import type { RaftStateTracker } from '../view/raft-state-tracker.ts';
import { DiskHealth } from './disk-health.ts';
import { ExpiredLeader } from './expired-leader.ts';
import { type MemberDescription, RoleManager } from './role-manager.ts';
import { UnfitLeader } from './unfit-leader.ts';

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
    readonly appliedIndex: number;
    readonly stopped: string | undefined;
  };
  /** The database store. This class keeps it informed of what the members support. */
  readonly store: SupportedFeatures;
  readonly logger: Logger;
}

/**
 * Runs a leader's background tasks outside of Raft: assigning roles, monitoring its own disk, and
 * monitoring whether members keep up with the log. Every server starts these tasks, but they are
 * only active while it is the leader. The exceptions are the comparison of databases between members
 * and the table of their capabilities, which always run.
 */
export class LeaderDuties {
  /** Undefined with --no-role-management. */
  readonly #roles: RoleManager | undefined;
  readonly #diskHealth: DiskHealth;
  readonly #unfitLeader: UnfitLeader;
  readonly #expiredLeader: ExpiredLeader;
  readonly #followers: FollowerMonitor;
  readonly #capabilities: MemberCapabilities;
  readonly comparison: DataComparison;
  readonly #raftState: RaftStateTracker;

  constructor(deps: LeaderDutiesDependencies) {
    const { config, self, raft, describeSelf, dial, logger, machine, store } = deps;
    this.#raftState = deps.raftState;
    const timeoutMs = electionTimeoutMs(config);
    const common = {
      clock: coarseClock,
      consensus: raft.consensus,
      electionTimeoutMs: timeoutMs,
      logger,
    };
    const raftStatus = async () =>
      raft.consensus.latest.state === 'leader' ? (await raft.status()).raft : undefined;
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
      appliedIndex: () => machine.appliedIndex,
    });
    this.#unfitLeader = new UnfitLeader({ ...common, stoppedBecause: () => machine.stopped });
    this.#expiredLeader = new ExpiredLeader({
      ...common,
      self,
      hasExpired: deps.hasExpired,
      presentsExpired: (address) => presentsExpiredCertificate(address, dial),
    });
    this.#capabilities = new MemberCapabilities({
      self,
      acceptsDeltas: config.pageDeltas === 'on',
      clock: coarseClock,
      latest: () => raft.consensus.latest,
      report: (address) => reportIfSupported(address, dial),
      eventCount: () => machine.appliedIndex + raft.peerConnections,
      features: store,
      onMismatch: (index) => void ensureSnapshotCovers(raft, index),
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
    this.#capabilities.start();
    this.#expiredLeader.start();
    this.#unfitLeader.raftStateChanged();
  }

  stop(): void {
    this.#roles?.stop();
    this.#diskHealth.stop();
    this.#followers.stop();
    this.#capabilities.stop();
    this.#unfitLeader.stop();
    this.#expiredLeader.stop();
    this.comparison.stop();
  }

  #raftStateChanged(): void {
    this.#unfitLeader.raftStateChanged();
    this.#capabilities.raftStateChanged();
    this.#roles?.wake();
  }
}

/** Takes a snapshot that covers this entry, unless there is one. */
async function ensureSnapshotCovers(raft: RaftThread, index: number): Promise<void> {
  const status = await raft.status().catch(() => undefined);
  if (status?.raft !== undefined && status.raft.snapshotIndex < index) raft.wantSnapshot();
}
