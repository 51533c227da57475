import type { ServerId } from '../../../base/ids.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Report } from '../../../protocol/report.ts';
import type { SqlStateMachine } from '../../../replica/state-machine.ts';
import { nodeClock } from '../../../runtime/process/node-clock.ts';
import type { Config } from '../../../settings/config.ts';
import type { DataDirectory } from '../../../storage/directory/directory.ts';
import { reportOf } from '../../../wire/queries/cluster.ts';
import type { Dial } from '../../../wire/socket.ts';
import type { RaftThread } from '../../raft-thread/raft-thread.ts';
import { DataFingerprintCheck } from './data-fingerprint-check.ts';
import { DataFingerprints } from './data-fingerprints.ts';

/** The timeout for fetching a member's fingerprint. */
const reportTimeoutMs = 2000;

export interface DataComparisonDependencies {
  readonly config: Pick<Config, 'cluster' | 'fingerprintInterval'>;
  readonly self: ServerId;
  readonly directory: Pick<DataDirectory, 'markWrong'>;
  /** Shuts the server down. */
  readonly fatal: (error: Error) => void;
  readonly machine: Pick<SqlStateMachine, 'commits' | 'cut' | 'stop'>;
  /** Called when this server stops serving its databases because they have diverged. */
  readonly onStopped: () => void;
  readonly raft: Pick<RaftThread, 'consensus'>;
  readonly dial: Dial;
  readonly logger: Logger;
}

/**
 * Periodically computes a fingerprint (a checksum) of this server's databases, and compares it with
 * those of the other members.
 */
export class DataComparison {
  readonly #fingerprints: DataFingerprints;
  readonly #check: DataFingerprintCheck;
  readonly #deps: DataComparisonDependencies;

  constructor(deps: DataComparisonDependencies) {
    const { config, dial, logger, machine, raft, self } = deps;
    this.#deps = deps;
    this.#check = new DataFingerprintCheck({
      self,
      members: () => raft.consensus.latest.configuration.servers,
      report: (address) => reportOf(address, undefined, AbortSignal.timeout(reportTimeoutMs), dial),
      onWrong: (others) => void this.#repair(others),
      clock: nodeClock,
      logger,
    });
    this.#fingerprints = new DataFingerprints({
      intervalMs: config.fingerprintInterval,
      clock: nodeClock,
      wallClockMs: () => Date.now(),
      cut: () => machine.cut(),
      onTaken: (fingerprint) => this.#check.compare(fingerprint),
    });
    machine.commits.subscribe({ reached: (index) => this.#fingerprints.applied(index) });
  }

  /** Adds the latest fingerprint to this server's report. */
  addTo(report: Report): Report {
    const { member } = report;
    if (member === undefined) return report;
    return { ...report, member: { ...member, fingerprint: this.#fingerprints.last } };
  }

  /**
   * Recovers after this server's databases have diverged from the cluster's. With --cluster, the
   * server restarts empty and fetches the data from the other members. Without --cluster, an empty
   * server could not find its cluster, so the server stops serving instead, and an operator must
   * intervene.
   */
  async #repair(others: readonly string[]): Promise<void> {
    const { config, directory, fatal, machine, onStopped, self } = this.#deps;
    const differ = `its databases differ from those of ${others.join(' and ')}`;
    if (config.cluster === undefined) {
      machine.stop(`${differ}: stop it, remove its data directory, and let it join again`);
      onStopped();
      return;
    }
    machine.stop(differ);
    await directory.markWrong(self);
    fatal(new Error(`${differ}: it must restart to fetch them from the other members`));
  }

  stop(): void {
    this.#check.stop();
  }
}
