import { WireError } from '../base/errors.ts';
import type { Index } from '../base/ids.ts';
import { counted, type TraceLine } from '../base/trace.ts';
import { decodePartHead, type PagesInLog } from '../pages/part-in-log.ts';
import { type CommandOf, decodeCommand } from '../protocol/commands.ts';
import { settingsDatabase } from '../protocol/database-settings.ts';
import { textOfName } from '../protocol/kinds.ts';
import { describePlace } from '../raft/describe.ts';
import type { Applied } from '../raft/events.ts';
import type { Entry } from '../raft/types.ts';
import type { MergedChanges } from '../vfs/versions/merged-changes.ts';
import type { Catalog } from './catalog.ts';
import type { CommitStream } from './commit-stream.ts';
import type { Replica } from './replica.ts';

/** Called when the entry `index` has given a database a new committed version. @param timeMs the time in the entry, or 0 */
export type Completed = (replica: Replica, index: Index, timeMs: number) => void;

/** The dependencies of `RemoteEntries`. */
export interface RemoteEntriesDependencies {
  readonly catalog: Pick<Catalog, 'obtain'>;
  readonly commits: Pick<CommitStream, 'needsEachEntry'>;
  readonly onCompleted: Completed;
  readonly trace: TraceLine | undefined;
}

/** Transactions that will become one version, with the index and the time of the last one. */
interface Gathered {
  readonly replica: Replica;
  readonly changes: MergedChanges;
  index: Index;
  timeMs: number;
}

/**
 * Applies entries that this server has not proposed: those of other leaders, and at a start all of them. Transactions of one database that follow
 * each other become one version, unless a subscriber of the commits needs each. Call `finish` before anybody looks.
 */
export class RemoteEntries {
  readonly #deps: RemoteEntriesDependencies;
  /** Where the last part of a transaction has gone. */
  #arriving: Replica | undefined;
  #gathered: Gathered | undefined;

  constructor(deps: RemoteEntriesDependencies) {
    this.#deps = deps;
  }

  /** @throws WireError when the entry cannot be applied */
  take({ entry, rest: inLog }: Applied): void {
    if (inLog !== undefined) {
      this.#leave(entry, inLog);
      return;
    }
    const command = decodeCommand(entry.data);
    if (command.kind === 'frames') this.#takeWhole(command, entry);
    else if (command.kind === 'part') this.#takePart(command, entry);
    // C servers also write the commands open, undo and checkpoint. They have no effect here.
    else return;
    const { name, pages } = command;
    this.#deps.trace?.(
      `${textOfName(name)}: took entry ${describePlace(entry)}, ${counted(pages.length, 'page')}`,
    );
  }

  #takeWhole({ commit, name, pages, time }: CommandOf<'frames'>, { data, index }: Entry): void {
    if (!commit) throw new WireError('part of a transaction');
    const { catalog, commits, onCompleted } = this.#deps;
    const replica = catalog.obtain(name, true);
    const timeMs = Number(time);
    replica.database.store.repeatedLog.add(data.length);
    const gathered = this.#gathered;
    if (gathered?.replica === replica && gathered.changes.add(pages)) {
      gathered.index = index;
      gathered.timeMs = timeMs;
      return;
    }
    this.finish();
    this.#arriving = undefined;
    // Settings decide how the very next entry is applied.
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
    const replica = this.#deps.catalog.obtain(part.name, false);
    replica.applyPart(part, part.pages);
    this.#arriving = replica;
    if (part.last) this.#deps.onCompleted(replica, index, Number(part.time));
  }

  /** Takes a part of a transaction without its pages, which stay in the log. */
  #leave({ data, index }: Entry, pages: PagesInLog): void {
    const part = decodePartHead(data);
    this.finish();
    const replica = this.#deps.catalog.obtain(part.name, false);
    replica.applyPart(part, { numbers: part.numbers, pages });
    if (part.last) this.#deps.onCompleted(replica, index, part.timeMs);
  }

  /** See `StateMachine.untilCapacity`. */
  untilCapacity(): Promise<void> | undefined {
    return this.#arriving?.database.untilCapacity();
  }

  /** Applies what was gathered. */
  finish(): void {
    const gathered = this.#gathered;
    this.#gathered = undefined;
    if (gathered === undefined) return;
    const { changes, index, replica, timeMs } = gathered;
    replica.applyRemote(changes.pages, changes.pageCount);
    this.#deps.onCompleted(replica, index, timeMs);
  }
}
