import { randomUUID } from 'node:crypto';
import { reportIfSupported } from '../admin/member-reports.ts';
import type { Timer } from '../base/clock.ts';
import type { Index } from '../base/ids.ts';
import { markDamaged } from '../cluster/members/divergence.ts';
import { MismatchRepair } from '../cluster/members/mismatch-repair.ts';
import type { SnapshotProgress, SnapshotRequest } from '../protocol/backup.ts';
import type { Report } from '../protocol/report.ts';
import { coarseClock } from '../runtime/process/node-clock.ts';
import { markUnadmitted } from '../storage/directory/unadmitted.ts';
import type { DaemonDependencies } from './daemon-dependencies.ts';
import type { Replication } from './replication.ts';
import type { Resources } from './resources.ts';

const tickMs = 1000;

type BackupSnapshot = (request: SnapshotRequest) => Promise<SnapshotProgress>;

/**
 * Runs the background tasks of page deltas: repairing a mismatch and, with --page-deltas off,
 * removing them from the data directory.
 */
export class PageDeltas {
  readonly #deps: DaemonDependencies;
  readonly #replication: Replication;
  readonly #backupSnapshot: BackupSnapshot;
  readonly #repair: MismatchRepair;
  /** The archive has a snapshot of all entries up to this one. */
  #archivedIndex: number;
  #archiveRequest: { readonly id: string; readonly index: Index } | undefined;
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(
    deps: DaemonDependencies,
    { dial, directory, disk, identity }: Resources,
    replication: Replication,
    backupSnapshot: BackupSnapshot,
  ) {
    const { config, logger } = deps;
    const { machine, raft } = replication;
    this.#deps = deps;
    this.#replication = replication;
    this.#backupSnapshot = backupSnapshot;
    this.#archivedIndex = config.backupTo === undefined ? Number.MAX_SAFE_INTEGER : 0;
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
    const { config, fatal } = this.#deps;
    const { mismatchIndex } = this.#replication.machine;
    try {
      if (mismatchIndex !== undefined) await this.#repair.attempt(mismatchIndex);
      else if (config.pageDeltas === 'off') await this.#removeDeltas();
    } catch (error) {
      if (!this.#isStopped) fatal(error);
    }
    if (!this.#isStopped) this.#timer = coarseClock.after(tickMs, () => void this.#tick());
  }

  /**
   * Takes the next step toward a data directory without deltas. That includes a snapshot in the
   * archive, from which an older release can restore.
   */
  async #removeDeltas(): Promise<void> {
    const { machine, raft } = this.#replication;
    if (machine.appliedIndex === 0) return;
    const state = await raft.removeDeltas(machine.appliedIndex, this.#archivedIndex as Index);
    if (state !== 'unread') return;
    this.#archiveRequest ??= { id: randomUUID(), index: machine.appliedIndex };
    const { id, index } = this.#archiveRequest;
    const progress = await this.#backupSnapshot({ id, acknowledges: false }).catch(() => undefined);
    if (progress?.state !== 'done' || progress.isMisplaced) return;
    this.#archivedIndex = index;
    this.#archiveRequest = undefined;
  }
}
