import type { Timer } from '../base/clock.ts';
import { markDamaged } from '../cluster/members/identity/divergence.ts';
import { MismatchRepair } from '../cluster/members/integrity/mismatch-repair.ts';
import type { Report } from '../protocol/report.ts';
import { coarseClock } from '../runtime/process/node-clock.ts';
import { markUnadmitted } from '../storage/directory/unadmitted.ts';
import { reportIfSupported } from '../wire/queries/member-reports.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';
import type { Replication } from './replication.ts';
import type { Resources } from './resources.ts';

const tickMs = 1000;

/** Repairs this server in the background if a page delta does not match its pages. */
export class PageDeltas {
  readonly #deps: DaemonDependencies;
  readonly #replication: Replication;
  readonly #repair: MismatchRepair;
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(
    deps: DaemonDependencies,
    { dial, directory, disk, identity }: Resources,
    replication: Replication,
  ) {
    const { logger } = deps;
    const { machine, raft } = replication;
    this.#deps = deps;
    this.#replication = replication;
    this.#repair = new MismatchRepair({
      self: identity.id,
      members: () => raft.consensus.latest.configuration.servers,
      report: (address) => reportIfSupported(address, dial),
      startOver: async () => {
        if (this.#isStopped) return;
        const damage = machine.stopped ?? '';
        await markUnadmitted(disk.disk, directory.path);
        await markDamaged(directory, damage);
        logger.warn({ damage }, 'setting the data aside, and fetching it from the leader');
        deps.onContradiction?.();
      },
    });
  }

  start(): void {
    void this.#tick();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  /** Makes this server's report show that it is about to give up its vote, if it is. */
  addTo(report: Report): Report {
    if (report.member === undefined || !this.#repair.isLeaving) return report;
    return { ...report, member: { ...report.member, awaitsAdmission: true } };
  }

  async #tick(): Promise<void> {
    const { fatal } = this.#deps;
    const { mismatchIndex } = this.#replication.machine;
    try {
      if (mismatchIndex !== undefined) await this.#repair.attempt(mismatchIndex);
    } catch (error) {
      if (!this.#isStopped) fatal(error);
    }
    if (!this.#isStopped) this.#timer = coarseClock.after(tickMs, () => void this.#tick());
  }
}
