import type { ServerId } from '../../base/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { Random } from '../../base/random.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import {
  isOutdated,
  type Memory,
  type Milestone,
  type Milestones,
  type Start,
} from '../../protocol/milestones.ts';
import type { Sender } from '../../raft/events.ts';
import type { RaftStatus } from '../../raft/status.ts';
import type { MilestoneFile, MilestoneRecord } from '../../storage/directory/milestone-file.ts';

/** The lineage has to fit into a CONNECT request. */
const maxStarts = 32;

export interface MilestoneTrackerDependencies {
  readonly self: Sender;
  /** Describes this machine, such as by its IP addresses. */
  readonly host: string;
  readonly file: Pick<MilestoneFile, 'read' | 'write'>;
  readonly random: Random;
  readonly logger: Logger;
  readonly status: () => RaftStatus | undefined;
  /** Must stop this server from voting before it returns. */
  readonly onOutdated: () => void;
  /** Called when the directory has a new start, which the members should hear of. */
  readonly onNewStart: () => void;
  /** Called with milestones that are worth storing, but not worth a sync. */
  readonly onProgress: (milestones: Milestones) => void;
}

/**
 * Remembers how far each member's data directory has come, and finds out whether this server's own
 * directory is behind what another member remembers. Every connection between servers begins with
 * the sender's memory, so a server learns that before it exchanges a vote with that member.
 */
export class MilestoneTracker {
  readonly #deps: MilestoneTrackerDependencies;
  /** The lineage in here is durable. The members must not hear of a start that a crash could undo. */
  #record: MilestoneRecord;
  /** The lineage that the next write stores. */
  #lineage: readonly Start[];
  /** The members whose milestone names the start of the process that is connected now. */
  readonly #current = new Set<ServerId>();
  readonly #writes = new SerialQueue();

  /**
   * Reads the record, and adds this start to it.
   * @param lastIndex the end of the log, or undefined if the server is known to have lost entries
   */
  static async start(
    deps: MilestoneTrackerDependencies,
    lastIndex: number | undefined,
  ): Promise<MilestoneTracker> {
    const tracker = new MilestoneTracker(deps, await deps.file.read(String(deps.self.id)));
    const before = tracker.#lineage;
    tracker.#addStart(0, lastIndex);
    // On a full disk, the previous start continues.
    if (!(await tracker.#save())) tracker.#lineage = before;
    return tracker;
  }

  private constructor(deps: MilestoneTrackerDependencies, record: MilestoneRecord) {
    const { lineage = [], members, server } = record;
    const starts = members[server]?.starts ?? 0;
    this.#deps = deps;
    this.#lineage = lineage.at(-1)?.starts === starts ? lineage : [{ starts }];
    this.#record = { ...record, lineage: this.#lineage };
  }

  /** Whether this server has found its directory outdated, and has not been admitted since. */
  get isOutdated(): boolean {
    return this.#record.isOutdated === true;
  }

  /** Whether the members last reached this directory on what may be another machine. */
  get hasNewHost(): boolean {
    return this.#deps.host !== (this.#record.host ?? this.#deps.host);
  }

  /** Returns the up-to-date memory. */
  memory(): Memory {
    this.#observe();
    return { lineage: this.#record.lineage, milestones: this.#record.members };
  }

  /** Handles a member's memory, which is empty if that member runs C dqlite. */
  heard(from: ServerId, { lineage, milestones = {} }: Memory): void {
    this.#observe();
    const { members, server } = this.#record;
    this.recall(milestones[server]);
    const [id, own] = [String(from), milestones[String(from)]];
    // The evidence against an outdated member stays until that member has acted on it.
    const isCurrent = own !== undefined && !isOutdated(lineage, members[id]);
    const isNew = isCurrent && own.starts !== members[id]?.starts;
    const needsSave = isNew || this.#record.host !== this.#deps.host;
    if (isCurrent) this.#current.add(from);
    else this.#current.delete(from);
    const known = isNew ? { ...members, [id]: own } : members;
    this.#record = { ...this.#record, host: this.#deps.host, members: known };
    for (const [other, { index, run }] of Object.entries(milestones)) {
      if (run === known[other]?.run) this.#advance(other, index);
    }
    if (needsSave) void this.#save();
    else this.noteProgress();
  }

  /** Compares this directory with what a member remembers of it. */
  recall(seen: Milestone | undefined): void {
    if (seen === undefined || !isOutdated(this.#lineage, seen)) return;
    this.#deps.logger.warn(
      { seenAt: seen.address, starts: seen.starts, index: seen.index },
      'the data directory is an outdated copy: this server awaits admission',
    );
    this.#record = { ...this.#record, isOutdated: true };
    this.#addStart(seen.starts, undefined);
    this.#deps.onOutdated();
    void this.#save().then(this.#deps.onNewStart);
  }

  /** Call this when Raft has ended the wait for admission. */
  admitted(): void {
    if (!this.isOutdated) return;
    this.#record = { ...this.#record, isOutdated: undefined };
    void this.#save();
  }

  /** Passes the latest milestones to `onProgress`. */
  noteProgress(): void {
    this.#observe();
    this.#deps.onProgress(this.#record.members);
  }

  /** Saves the latest milestones. */
  async close(): Promise<void> {
    this.#observe();
    await (this.#current.size > 0 ? this.#save() : this.#writes.idle());
  }

  /** A start without an index makes no claim about the past, so it begins a new lineage. */
  #addStart(after: number, index: number | undefined): void {
    const starts = Math.max(after, this.#lineage.at(-1)?.starts ?? 0) + 1;
    const start = { starts, run: this.#deps.random.int(1, 2 ** 31 - 1), index };
    this.#lineage = index === undefined ? [start] : [...this.#lineage, start].slice(-maxStarts);
  }

  /** Adopts the length of this server's log and, on a leader, what each follower has acknowledged. */
  #observe(): void {
    const raft = this.#deps.status();
    if (raft === undefined) return;
    const peers = raft.peers.filter(({ id }) => this.#current.has(id));
    for (const { id, match } of [{ id: raft.id, match: raft.durableIndex }, ...peers]) {
      // Entries that are not committed may still be truncated.
      this.#advance(String(id), Math.min(match, raft.commitIndex));
    }
    if (raft.commitIndex < raft.configurationIndex || raft.commitIndex < raft.clusterCommit) return;
    const ids = [raft, ...raft.configuration.servers].map(({ id }) => String(id));
    const members = Object.entries(this.#record.members).filter(([id]) => ids.includes(id));
    if (raft.clusterCommit > raft.snapshotIndex)
      this.#record = { ...this.#record, members: Object.fromEntries(members) };
  }

  #advance(id: string, index: number): void {
    const { members } = this.#record;
    const known = members[id];
    if (known?.run === undefined || index <= known.index) return;
    this.#record = { ...this.#record, members: { ...members, [id]: { ...known, index } } };
  }

  /** Runs one write at a time. A failure only costs evidence, so it does not stop the server. */
  #save(): Promise<boolean> {
    const { file, logger, self } = this.#deps;
    const write = async (): Promise<boolean> => {
      const lineage = this.#lineage;
      const { run, starts = 0 } = lineage.at(-1) ?? {};
      const withLineage = (record: MilestoneRecord): MilestoneRecord => {
        const own = { [record.server]: { address: self.address, starts, run, index: 0 } };
        const members = lineage === record.lineage ? record.members : { ...record.members, ...own };
        return { ...record, lineage, members };
      };
      await file.write(withLineage(this.#record));
      this.#record = withLineage(this.#record);
      return true;
    };
    return this.#writes.run(write).catch((error: unknown) => {
      logger.warn({ err: error }, 'cannot write the milestones to the data directory');
      return false;
    });
  }
}
