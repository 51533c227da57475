import type { Dial } from '../../../packages/client/src/socket.ts';
import { describeServer, reportOf } from '../../admin/cluster.ts';
import type { ServerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import { type Config, electionTimeoutMs } from '../../operations/settings/config.ts';
import type { Server } from '../../protocol/log.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import type { RaftThread } from '../raft-thread/raft-thread.ts';
import { findPage } from '../scrub/lost-pages.ts';
import { Repairs } from '../scrub/repairs.ts';
import { Scrub } from '../scrub/scrub.ts';
import { DataComparison, type DataComparisonDependencies } from './data-comparison.ts';
import { DiskHealth } from './disk-health.ts';
import { FollowerWatch } from './follower-watch.ts';
import { MemberFormats } from './member-formats.ts';
import { type MemberDescription, RoleManager } from './role-manager.ts';
import { UnfitLeader } from './unfit-leader.ts';

/** How long a member may take to tell its version. */
const REPORT_TIMEOUT_MS = 2000;

/** The dependencies of `LeaderDuties`. */
export interface LeaderDutiesDependencies {
  readonly config: Config;
  readonly self: ServerId;
  readonly raft: RaftThread;
  readonly describeSelf: () => MemberDescription;
  /** Connects to other servers. */
  readonly dial: Dial;
  readonly directory: DataComparisonDependencies['directory'] & { readonly path: string };
  readonly fatal: DataComparisonDependencies['fatal'];
  /** The databases. */
  readonly machine: DataComparisonDependencies['machine'] & {
    readonly stopped: string | undefined;
  };
  /** Is told whether all members know transactions in parts. */
  readonly store: { takesParts: boolean };
  readonly logger: Logger;
}

/**
 * What a leader does for its cluster besides Raft: it assigns the roles of the members, watches its own disk, and watches
 * whether the members follow its log. Every server has these duties, and carries them out only while it leads. But it always compares its
 * databases with those of the others, and looks for damage on its disk.
 */
export class LeaderDuties {
  /** Undefined when --no-role-management is given. */
  readonly #roles: RoleManager | undefined;
  readonly #diskHealth: DiskHealth;
  readonly #unfitLeader: UnfitLeader;
  readonly #followers: FollowerWatch;
  readonly #formats: MemberFormats;
  readonly comparison: DataComparison;
  readonly scrub: Scrub;

  constructor(deps: LeaderDutiesDependencies) {
    const { config, self, raft, describeSelf, dial, logger, machine, store } = deps;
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
    this.#formats = new MemberFormats({
      self,
      clock: nodeClock,
      configuration: () => raft.consensus.latest.configuration,
      report: (address) =>
        reportOf(address, undefined, AbortSignal.timeout(REPORT_TIMEOUT_MS), dial),
      onAnswer: (all) => {
        store.takesParts = all;
      },
    });
    this.comparison = new DataComparison({
      ...deps,
      onStopped: () => this.#unfitLeader.placeChanged(),
    });
    const members = (): readonly Server[] => raft.consensus.latest.configuration.servers;
    this.scrub = new Scrub({
      directory: deps.directory.path,
      intervalMs: config.scrubInterval,
      repairs: new Repairs({
        findPage: (page) => findPage({ dial, members, self }, page),
        repair: (damage, page) => raft.repair(damage, page),
        logger,
      }),
      clock: nodeClock,
      logger,
    });
    raft.onRescued = () => this.scrub.hurry();
    this.#followers = new FollowerWatch({ ...common, status: raftStatus });
  }

  start(): void {
    void this.#roles?.run();
    void this.#diskHealth.run();
    this.#followers.start();
    this.scrub.start();
    this.#formats.start();
    this.#unfitLeader.placeChanged();
  }

  stop(): void {
    this.#roles?.stop();
    this.#diskHealth.stop();
    this.#followers.stop();
    this.#formats.stop();
    this.#unfitLeader.stop();
    this.comparison.stop();
    this.scrub.stop();
  }

  /** Call this when the place of this server in the cluster has changed. */
  placeChanged(): void {
    this.#unfitLeader.placeChanged();
    this.#formats.placeChanged();
    this.#roles?.wake();
  }
}
