import { networkInterfaces } from 'node:os';
import type { Dial } from '../../../packages/client/src/internal.ts';
import { memberReportVia, reportOf } from '../../admin/cluster.ts';
import type { Logger } from '../../base/logger.ts';
import { anySignal } from '../../base/signals.ts';
import { type Milestone, type Milestones, mergeMilestones } from '../../protocol/milestones.ts';
import type { Report } from '../../protocol/report.ts';
import type { Transition } from '../../raft/events.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';
import { coarseClock } from '../../runtime/process/node-clock.ts';
import type { Config } from '../../settings/config.ts';
import { readPin } from '../../storage/directory/address-pin.ts';
import type { Identity } from '../../storage/directory/app-files.ts';
import { readCheckedNote } from '../../storage/directory/commit-note.ts';
import type { DataDirectory } from '../../storage/directory/directory.ts';
import {
  type MilestoneRecord,
  readMilestones,
  writeMilestones,
} from '../../storage/directory/milestone-file.ts';
import type { Disk } from '../../storage/disk/disk.ts';
import { inspectDirectory } from '../../storage/recovery/inspect.ts';
import type { RaftNodeStatus } from '../consensus/raft-node.ts';
import type { RaftThread } from '../raft-thread/raft-thread.ts';
import { NewestEntryQueries } from './newest-entry.ts';

const askTimeoutMs = 5000;
/** The time from a commit to the refresh, which later commits share. */
const refreshDelayMs = 1000;
const maxDepartures = 16;

export interface MilestoneTrackerDependencies {
  readonly config: Config;
  readonly identity: Identity;
  readonly directory: DataDirectory;
  readonly disk: Disk;
  readonly dial: Dial;
  readonly raft: Pick<RaftThread, 'consensus' | 'useMoveRules'>;
  readonly machine: Pick<SqlStateMachine, 'commits' | 'listen'>;
  readonly clusterName: () => string | undefined;
  readonly logger: Logger;
}

/** Returns whether a leader should be contacting the server `self`, but none is. */
export function isLeftOut({ configuration, leader }: Transition, self: bigint): boolean {
  return (
    leader === undefined &&
    configuration.servers.some(({ id, role }) => id === self && role !== 'spare')
  );
}

/**
 * Remembers how far each member's data directory has come, which is the evidence against outdated
 * copies. Milestones are always fetched from a member's address, so a clone cannot supply any.
 */
export class MilestoneTracker {
  readonly #deps: MilestoneTrackerDependencies;
  readonly #host: string;
  #record: MilestoneRecord;
  /** The number of this start, once it is on disk. */
  #starts: number | undefined;
  #writing: Promise<unknown> = Promise.resolve();
  #isPinned = false;
  #isClosed = false;

  constructor(deps: MilestoneTrackerDependencies) {
    this.#deps = deps;
    this.#host = [deps.config.listen ?? [], localIps()].flat().join(' ');
    this.#record = { server: String(deps.identity.id), members: {} };
  }

  /** The milestone of this server's own directory. */
  get own(): Milestone | undefined {
    return this.#record.members[this.#record.server];
  }

  /** Whether the directory was last used with other IP addresses, or with another --listen. */
  get hasNewHost(): boolean {
    return this.#host !== (this.#record.host ?? this.#host);
  }

  get report(): Pick<Report, 'arrival' | 'isPinned' | 'milestones'> {
    const { arrival, members } = this.#record;
    return { arrival, isPinned: this.#isPinned, milestones: members };
  }

  /**
   * Reads the record, and notes the arrival at a new address. Call this before Raft starts.
   * @param isMoving whether the directory's other files show a new address
   */
  async load(isMoving: boolean): Promise<void> {
    const { directory, disk, identity, logger, raft } = this.#deps;
    const [{ path }, { address }] = [directory, identity];
    this.#record = await readMilestones(path, this.#record.server);
    this.#isPinned = (await readPin(path)) !== undefined;
    const { arrival, hasLostCount } = this.#record;
    if (hasLostCount)
      logger.warn({ path }, 'the milestones file is damaged or missing: rebuilding it');
    raft.useMoveRules(this.report);
    if (arrival === undefined ? !isMoving : arrival.address === address) return;
    // A log that has been damaged since is no sign of a copy.
    const noted = [this.own?.index ?? 0, readCheckedNote(path)?.index ?? 0];
    const index = Math.max((await inspectDirectory(disk, path)).lastIndex, ...noted);
    const reached = { starts: this.own?.starts ?? 0, index, ...(hasLostCount && { hasLostCount }) };
    const left = arrival
      ? [...(arrival.departures ?? []), { ...reached, address: arrival.address }]
      : [];
    const departures = left.slice(-maxDepartures);
    this.#record = { ...this.#record, arrival: { address, ...reached, departures } };
    await this.#save();
  }

  /** Keeps the milestones current. Call this once the members have accepted this server's address. */
  start(signal: AbortSignal): void {
    const { dial, machine, raft } = this.#deps;
    const queries = new NewestEntryQueries({ consensus: raft.consensus, dial, signal });
    const refresh = (): void => void this.#refresh(queries, signal).catch(() => {});
    let isScheduled = false;
    const committed = (): void => {
      if (isScheduled || this.#starts === undefined) return;
      isScheduled = true;
      coarseClock.after(refreshDelayMs, () => {
        isScheduled = false;
        refresh();
      });
    };
    machine.commits.subscribe({ committed });
    machine.listen({ transition: refresh });
    refresh();
  }

  /**
   * Adopts the milestones in a report from a member's address. Resolves to false if it has none for
   * this cluster.
   */
  async learn({ cluster, milestones }: Report): Promise<boolean> {
    if (milestones === undefined) return false;
    if (cluster !== this.#deps.clusterName()) return false;
    const before = this.#record.members;
    // The members' milestone for this id may come from another copy of this directory.
    const { [this.#record.server]: _, ...others } = milestones;
    this.#merge(others);
    const after = Object.entries(this.#record.members);
    if (after.some(([id, { starts }]) => starts !== before[id]?.starts)) await this.#save();
    return true;
  }

  /** Adopts the length of this server's log and, on a leader, what each follower has acknowledged. */
  observe({ origins, raft }: RaftNodeStatus): void {
    if (raft === undefined) return;
    const logs = [
      { ...this.#deps.identity, match: raft.durableIndex },
      ...raft.peers.map(({ id, match }) => ({ id, match, address: origins.get(id) })),
    ];
    const reached = logs.flatMap(({ address, id, match }) => {
      const known = this.#record.members[String(id)];
      if (known === undefined || known.address !== address) return [];
      // Entries that are not committed may still be truncated.
      return [[String(id), { ...known, index: Math.min(match, raft.commitIndex) }] as const];
    });
    this.#merge(Object.fromEntries(reached));
  }

  /** Saves the latest milestones, and writes nothing afterwards. */
  async close(): Promise<void> {
    if (this.#starts !== undefined) void this.#save();
    this.#isClosed = true;
    await this.#writing;
  }

  async #refresh(queries: NewestEntryQueries, signal: AbortSignal): Promise<void> {
    const { config, dial, identity, raft } = this.#deps;
    const { configuration, leader } = raft.consensus.latest;
    if (signal.aborted || isLeftOut(raft.consensus.latest, identity.id)) return;
    const inTime = () => anySignal([signal, AbortSignal.timeout(askTimeoutMs)]);
    const exchange = async (address: string, report: Report): Promise<void> => {
      if (report.id === identity.id || report.isClone || !(await this.learn(report))) return;
      const seen = report.milestones?.[this.#record.server]?.starts ?? 0;
      if (seen === this.#starts) return;
      await this.#countStart(seen);
      // The request makes the member fetch this server's report.
      await memberReportVia(address, identity.id, inTime(), dial);
    };
    if (this.#starts !== undefined) {
      // A request makes the leader update its milestones. Leaders up to 0.5.0 have none.
      if (!leader || leader.id === identity.id || !this.#record.members[String(leader.id)]) return;
      return exchange(leader.address, await queries.briefReport());
    }
    // A spare that has never had the log knows only its list.
    const all =
      configuration.servers.length > 0
        ? configuration.servers.map(({ address }) => address)
        : (config.join ?? config.cluster ?? []);
    const others = all.filter((address) => address !== identity.address);
    await Promise.all(
      others.map(async (at) => exchange(at, await reportOf(at, undefined, inTime(), dial))),
    );
  }

  /**
   * Gives this start a number above `seen`, which exceeds the directory's own count if a backup was
   * put back. No member may hear of the number before it is on disk.
   */
  #countStart(seen: number): Promise<void> {
    return this.#write(async () => {
      if (this.#starts !== undefined && this.#starts >= seen) return;
      const { directory, identity } = this.#deps;
      const starts = Math.max(seen, this.own?.starts ?? 0) + 1;
      const own = { address: identity.address, starts, index: 0 };
      const counted = (record: MilestoneRecord): MilestoneRecord => ({
        ...record,
        host: this.#host,
        hasLostCount: undefined,
        arrival: record.arrival ?? own,
        members: { ...record.members, [record.server]: own },
      });
      await writeMilestones(directory.path, counted(this.#record));
      this.#record = counted(this.#record);
      this.#starts = starts;
    });
  }

  /** Adopts later milestones, and forgets the servers that are no longer members. */
  #merge(milestones: Milestones): void {
    const { raft } = this.#deps;
    const { configuration, leader } = raft.consensus.latest;
    const ids = [this.#record.server, ...configuration.servers.map(({ id }) => String(id))];
    const merged = Object.entries(mergeMilestones(this.#record.members, milestones));
    const members = Object.fromEntries(merged.filter(([id]) => !leader || ids.includes(id)));
    this.#record = { ...this.#record, members };
    raft.useMoveRules(this.report);
  }

  #save(): Promise<void> {
    return this.#write(() => writeMilestones(this.#deps.directory.path, this.#record));
  }

  /** Runs one write at a time. A failure only costs evidence, so it does not stop the server. */
  async #write(write: () => Promise<void>): Promise<void> {
    if (this.#isClosed) return;
    this.#writing = this.#writing.then(write).catch((error: unknown) => {
      this.#deps.logger.warn({ err: error }, 'cannot write the milestones to the data directory');
    });
    await this.#writing;
  }
}

function localIps(): string[] {
  try {
    const all = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
    return all.flatMap(({ address, internal }) => (internal ? [] : address)).sort();
  } catch {
    // A sandbox may hide the interfaces.
    return [];
  }
}
