import { WireError } from '../base/errors.ts';
import type { Index } from '../base/ids.ts';
import { counted, type TraceLine } from '../base/trace.ts';
import { type CommandOf, decodeCommand, expandedBytesOf } from '../protocol/commands.ts';
import { settingsDatabase } from '../protocol/database-settings.ts';
import { DeltaArena } from '../protocol/delta-arena.ts';
import { textOfName } from '../protocol/kinds.ts';
import { type DeltaCodec, expandDelta } from '../protocol/page-delta.ts';
import { describeEntryId } from '../raft/describe.ts';
import type { Applied } from '../raft/events.ts';
import type { Entry } from '../raft/types.ts';
import { decodePartHead, type PagesInLog } from '../vfs/checkpoint/part-in-log.ts';
import { isDelta } from '../vfs/checkpoint/sql-state-format.ts';
import type { PageStore } from '../vfs/page-store.ts';
import type { MergedChanges } from '../vfs/versions/merged-changes.ts';
import type { Catalog } from './catalog.ts';
import type { CommitStream } from './commit-stream.ts';
import type { Replica } from './replica.ts';

/**
 * Called when entry `index` has produced a new committed version of a database.
 * @param timeMs the entry's timestamp in milliseconds since the Unix epoch, or 0 if it has none
 */
export type Completed = (replica: Replica, index: Index, timeMs: number) => void;

export interface RemoteEntriesDependencies {
  readonly catalog: Pick<Catalog, 'obtain' | 'replicas' | 'use'>;
  readonly deltaCodec: DeltaCodec | undefined;
  readonly commits: Pick<CommitStream, 'needsEachEntry'>;
  readonly onCompleted: Completed;
  readonly store: Pick<PageStore, 'memory'>;
  readonly trace: TraceLine | undefined;
}

/**
 * Transactions that are being merged into one version, with the index and timestamp of the last
 * one.
 */
interface Gathered {
  readonly replica: Replica;
  readonly changes: MergedChanges;
  index: Index;
  timeMs: number;
}

/**
 * Applies the entries that this server did not propose: those from other leaders, and all entries
 * replayed at startup. Consecutive transactions on one database are merged into a single version,
 * unless a commit subscriber needs each one. Call `finish` before anything reads the databases.
 */
export class RemoteEntries {
  readonly #deps: RemoteEntriesDependencies;
  /** The database that received the most recent part of a transaction. */
  #arriving: Replica | undefined;
  #gathered: Gathered | undefined;
  /** Holds the pages of the deltas in `#gathered`. Applying them copies them. */
  readonly #arena = new DeltaArena();

  constructor(deps: RemoteEntriesDependencies) {
    this.#deps = deps;
  }

  /**
   * Applies one committed entry, or holds it to be merged with the next ones until `finish` is
   * called.
   * @throws WireError if the entry cannot be applied
   */
  take({ entry, rest: inLog }: Applied): void {
    if (inLog !== undefined) {
      this.#takePartInLog(entry, inLog);
      return;
    }
    const decoded = decodeCommand(entry.data);
    const command = decoded.kind === 'delta' ? this.#expand(decoded) : decoded;
    if (command.kind === 'frames') this.#takeWhole(command, entry);
    else if (command.kind === 'part') this.#takePart(command, entry);
    // Ignore the other command types (open, undo and checkpoint). C dqlite servers write them to
    // the log, but they have no effect in dqlited.
    else return;
    const { name, pages } = command;
    this.#deps.trace?.(
      `${textOfName(name)}: applying entry ${describeEntryId(entry)}, ${counted(pages.length, 'page')}`,
    );
  }

  /** Turns a delta into the whole pages that the leader wrote. */
  #expand({ groups, name, time }: CommandOf<'delta'>): CommandOf<'frames'> {
    const { catalog, deltaCodec } = this.#deps;
    if (deltaCodec === undefined) throw new WireError('deltas are not supported here');
    if (!this.#arena.fits(groups)) this.finish();
    if (this.#gathered === undefined) this.#arena.reset();
    const replica = catalog.replicas.get(name);
    const merged = this.#gathered?.replica === replica ? this.#gathered?.changes : undefined;
    const baseOf = (number: number): Uint8Array | undefined => {
      const page = merged?.page(number);
      if (page !== undefined || replica === undefined) return page;
      const { database } = replica;
      const slot = database.slotOf(number, database.committed);
      // The page is about to be replaced, so it is not worth caching.
      return slot === 0 ? undefined : database.store.memory.readUncached(slot);
    };
    const pages = expandDelta(groups, baseOf, deltaCodec.checksum, this.#arena);
    return { kind: 'frames', name, time, truncate: 0, commit: true, pages };
  }

  /**
   * Starts reading the bases of these entries in the background, unless the kernel has them cached.
   * `take` still waits for each base in turn, but the reads overlap.
   */
  readAhead(entries: readonly Applied[]): void {
    const { catalog, store } = this.#deps;
    const { memory } = store;
    if (memory.checkpoint?.isCold !== true || memory.residentPages >= memory.livePages) return;
    const slots = new Set<number>();
    for (const { entry, ticket } of entries) {
      const command = ticket === undefined ? deltaIn(entry) : undefined;
      const database = command && catalog.replicas.get(command.name)?.database;
      if (command === undefined || database === undefined) continue;
      for (const { hasBase, number } of command.groups.flatMap(({ pages }) => pages)) {
        if (hasBase) slots.add(database.slotOf(number, database.committed));
      }
    }
    for (const slot of slots) if (slot !== 0) void memory.fetch(slot, 1);
  }

  #takeWhole({ commit, name, pages, time }: CommandOf<'frames'>, { data, index }: Entry): void {
    if (!commit) throw new WireError('part of a transaction');
    const { catalog, commits, onCompleted } = this.#deps;
    const replica = catalog.obtain(name, true);
    const timeMs = Number(time);
    replica.database.store.repeatedLog.add(expandedBytesOf(data));
    const gathered = this.#gathered;
    if (gathered?.replica === replica && gathered.changes.add(pages)) {
      gathered.index = index;
      gathered.timeMs = timeMs;
      return;
    }
    this.finish();
    this.#arriving = undefined;
    // Apply a change to the internal settings database immediately instead of merging it with later
    // ones, because the new settings determine how the very next entry is applied. A commit
    // subscriber may also ask for a database's entries to be applied one by one.
    const standsAlone = name === settingsDatabase || commits.needsEachEntry(name);
    const changes = standsAlone ? undefined : replica.mergedChanges(pages);
    if (changes !== undefined) {
      this.#gathered = { replica, changes, index, timeMs };
      return;
    }
    replica.applyRemote(pages);
    onCompleted(replica, index, timeMs);
  }

  #takePart(part: CommandOf<'part'>, { index }: Entry): void {
    this.finish();
    const replica = this.#deps.catalog.use(part.name);
    replica.applyPart(part, part.pages);
    this.#arriving = replica;
    if (part.last) this.#deps.onCompleted(replica, index, Number(part.time));
  }

  /**
   * Applies one log entry of a large transaction without loading its pages into memory. They stay
   * in the log until needed.
   */
  #takePartInLog({ data, index }: Entry, pages: PagesInLog): void {
    const part = decodePartHead(data);
    this.finish();
    const replica = this.#deps.catalog.use(part.name);
    replica.applyPart(part, { numbers: part.numbers, pages });
    if (part.last) this.#deps.onCompleted(replica, index, part.timeMs);
  }

  /**
   * Provides backpressure while an incoming large transaction is being spilled to disk. Returns a
   * promise to await before applying more entries, or undefined if there is no need to wait.
   */
  untilCapacity(): Promise<void> | undefined {
    return this.#arriving?.database.untilCapacity();
  }

  /** Applies the merged transactions, if there are any. */
  finish(): void {
    const gathered = this.#gathered;
    this.#gathered = undefined;
    if (gathered === undefined) return;
    const { changes, index, replica, timeMs } = gathered;
    replica.applyRemote(changes.pages, changes.pageCount);
    this.#deps.onCompleted(replica, index, timeMs);
  }
}

/** Decodes a delta. Returns undefined for other entries, and for a malformed one, which `take` reports. */
function deltaIn(entry: Entry): CommandOf<'delta'> | undefined {
  try {
    const command = isDelta(entry) ? decodeCommand(entry.data) : undefined;
    return command?.kind === 'delta' ? command : undefined;
  } catch {
    return undefined;
  }
}
