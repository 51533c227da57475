import { WireError } from '../base/errors.ts';
import { counted, type TraceLine } from '../base/trace.ts';
import { decodeCommand } from '../protocol/commands.ts';
import { textOfName } from '../protocol/kinds.ts';
import { decodePartHead, type PagesInLog } from '../protocol/part-in-log.ts';
import { describePlace } from '../raft/describe.ts';
import type { Applied } from '../raft/events.ts';
import type { MergedChanges } from '../vfs/versions/merged-changes.ts';
import type { Replica } from './replica.ts';

/** The dependencies of `RemoteEntries`. */
export interface RemoteEntriesDependencies {
  /** The database with this name. Creates it if there is none. @param replicated the entry is a whole transaction */
  readonly open: (name: string, replicated: boolean) => Replica;
  readonly trace: TraceLine | undefined;
}

/**
 * Applies entries that this server has not proposed: those of other leaders, and at a start all of them. Transactions of one database that follow
 * each other become one version, because nobody can see those between them. Call `finish` before anybody looks.
 */
export class RemoteEntries {
  readonly #deps: RemoteEntriesDependencies;
  /** Where the last part of a transaction has gone. */
  #arriving: Replica | undefined;
  #gathered: { readonly replica: Replica; readonly changes: MergedChanges } | undefined;

  constructor(deps: RemoteEntriesDependencies) {
    this.#deps = deps;
  }

  /**
   * Returns the database that has changed. Undefined: none has.
   * @throws WireError when the entry cannot be applied
   */
  take({ entry, pages: inLog }: Applied): Replica | undefined {
    if (inLog !== undefined) return this.#leave(entry.data, inLog);
    const command = decodeCommand(entry.data);
    // C servers also write the commands open, undo and checkpoint. They have no effect here.
    if (command.kind !== 'frames' && command.kind !== 'part') return undefined;
    const { name, pages } = command;
    const isWhole = command.kind === 'frames';
    if (isWhole && !command.commit) throw new WireError('part of a transaction');
    const replica = this.#deps.open(name, isWhole);
    if (isWhole) replica.database.store.repeatedLog.add(entry.data.length);
    if (isWhole && this.#gathered?.replica === replica && this.#gathered.changes.add(pages)) {
      // The pages go into the database with the others.
    } else {
      this.finish();
      const changes = isWhole ? replica.mergedChanges(pages) : undefined;
      if (changes !== undefined) this.#gathered = { replica, changes };
      else if (isWhole) replica.applyRemote(pages);
      else replica.applyPart(command, pages);
      this.#arriving = isWhole ? undefined : replica;
    }
    this.#deps.trace?.(
      `${textOfName(name)}: took entry ${describePlace(entry)}, ${counted(pages.length, 'page')}`,
    );
    if (!isWhole && !command.last) return undefined;
    replica.lastWriteMs = Number(command.time) || replica.lastWriteMs;
    return replica;
  }

  /** Takes a part of a transaction without its pages, which stay in the log. */
  #leave(head: Buffer, pages: PagesInLog): Replica | undefined {
    const part = decodePartHead(head);
    const { last, name, numbers, timeMs } = part;
    this.finish();
    const replica = this.#deps.open(name, false);
    replica.applyPart(part, { numbers, pages });
    if (!last) return undefined;
    replica.lastWriteMs = timeMs || replica.lastWriteMs;
    return replica;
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
    const { changes, replica } = gathered;
    replica.applyRemote(changes.pages, changes.pageCount);
  }
}
