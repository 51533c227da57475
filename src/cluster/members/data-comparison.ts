import type { Dial } from '../../../packages/client/src/socket.ts';
import { reportOf } from '../../admin/cluster.ts';
import type { ServerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { Config } from '../../operations/settings/config.ts';
import type { Report } from '../../protocol/report.ts';
import type { Commits } from '../../replica/commit-stream.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import type { DataDirectory } from '../../storage/directory/directory.ts';
import type { RaftThread } from '../raft-thread/raft-thread.ts';
import { FingerprintCheck } from './fingerprint-check.ts';
import { type FingerprintSource, Fingerprints } from './fingerprints.ts';

/** How long a member may take to tell its fingerprint. */
const REPORT_TIMEOUT_MS = 2000;

/** The dependencies of `DataComparison`. */
export interface DataComparisonDependencies {
  readonly config: Pick<Config, 'cluster' | 'fingerprintInterval'>;
  readonly self: ServerId;
  readonly directory: Pick<DataDirectory, 'markWrong'>;
  /** Ends the server. */
  readonly fatal: (error: Error) => void;
  readonly machine: {
    readonly replicas: ReadonlyMap<
      string,
      { readonly replicated: boolean; readonly database: FingerprintSource }
    >;
    readonly commits: Commits;
    stop(reason: string): void;
  };
  /** The databases of this server are wrong: it serves them no more. */
  readonly onStopped: () => void;
  readonly raft: Pick<RaftThread, 'consensus'>;
  readonly dial: Dial;
  readonly logger: Logger;
}

/** Takes fingerprints of the databases of this server now and then, and compares them with those of the other members. */
export class DataComparison {
  readonly #fingerprints: Fingerprints;
  readonly #check: FingerprintCheck;
  readonly #deps: DataComparisonDependencies;

  constructor(deps: DataComparisonDependencies) {
    const { config, dial, logger, machine, raft, self } = deps;
    this.#deps = deps;
    this.#check = new FingerprintCheck({
      self,
      members: () => raft.consensus.latest.configuration.servers,
      report: (address) =>
        reportOf(address, undefined, AbortSignal.timeout(REPORT_TIMEOUT_MS), dial),
      onWrong: (others) => void this.#repair(others),
      clock: nodeClock,
      logger,
    });
    this.#fingerprints = new Fingerprints({
      intervalMs: config.fingerprintInterval,
      clock: nodeClock,
      wallClockMs: () => Date.now(),
      databases: () =>
        [...machine.replicas.values()]
          .filter(({ replicated }) => replicated)
          .map(({ database }) => database),
      onTaken: (fingerprint) => this.#check.compare(fingerprint),
    });
    machine.commits.subscribe({ reached: (index) => this.#fingerprints.applied(index) });
  }

  /** Adds the newest fingerprint to what this server tells the others. */
  addTo(report: Report): Report {
    const { member } = report;
    if (member === undefined) return report;
    return { ...report, member: { ...member, fingerprint: this.#fingerprints.last } };
  }

  /**
   * The databases of this server are wrong. With --cluster it starts again without them, and gets them from the others. Otherwise it would not
   * find its cluster without data: then it serves nothing, and an operator has to help.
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
    fatal(new Error(`${differ}: it has to start again, and gets them from the others`));
  }

  stop(): void {
    this.#check.stop();
  }
}
