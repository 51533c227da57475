import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { ArchiveThread } from '../archive/thread/archive-thread.ts';
import { snapshotIntervalMs } from '../archive/writer/snapshot-upload.ts';
import type { Index } from '../base/ids.ts';
import type { Logger } from '../base/logger.ts';
import { type CompactionProgress, isBehind, type Remains } from '../protocol/compaction.ts';
import { textOfName } from '../protocol/kinds.ts';
import type { Config } from '../settings/config.ts';
import { parseFileName } from '../storage/directory/file-names.ts';
import { hasFilesToSetAside, isAsideName } from '../storage/directory/set-aside.ts';
import type { Replication } from './replication.ts';

/** A request waits this long for a step, which continues in the background if it takes longer. */
const stepWaitMs = 1000;
const maxListedFeeds = 10;

export interface CompactionDependencies {
  readonly config: Config;
  /** The data directory. */
  readonly directory: string;
  readonly replication: Replication;
  readonly logger: Logger;
  /** Returns undefined if there is no archive, or if it is not open yet. */
  readonly archive: () => ArchiveThread | undefined;
  /** Has the archive's writer upload the log without waiting for --backup-interval. */
  readonly flushArchive: () => Promise<unknown>;
}

/** Makes this server drop what only the past needs. Requests drive the work, one step each. */
export class Compaction {
  readonly #deps: CompactionDependencies;
  #step: { readonly index: Index; readonly result: Promise<CompactionProgress> } | undefined;
  #seenIndex = 0;
  /** A transaction that is in the archive, and a later one that may not be yet. */
  #writes = { archivedIndex: 0, pendingIndex: 0 };

  constructor(deps: CompactionDependencies) {
    this.#deps = deps;
  }

  /** Takes a step toward dropping everything from before the committed entry `index`. */
  async advance(index: Index): Promise<CompactionProgress> {
    this.#step ??= {
      index,
      result: this.#takeStep(index).catch(({ message }: Error) => waiting(message)),
    };
    const step = this.#step;
    const progress = await Promise.race([
      step.result,
      pause(stepWaitMs, undefined, { ref: false }),
    ]);
    if (progress !== undefined && step === this.#step) this.#step = undefined;
    // The step may belong to another operator's request.
    return progress !== undefined && step.index === index ? progress : { state: 'working' };
  }

  async #takeStep(index: Index): Promise<CompactionProgress> {
    const { directory, replication } = this.#deps;
    const { feeds, machine, raft } = replication;
    const { appliedIndex, stopped } = machine;
    if (stopped !== undefined) return waiting(`it has stopped serving databases: ${stopped}`);
    if (appliedIndex < index) {
      // A member that has only ever been a spare has nothing to drop.
      if (appliedIndex === 0 && !(await hasFilesToSetAside(directory))) return this.#done(index);
      const isCatchingUp = machine.restoring || appliedIndex > this.#seenIndex;
      this.#seenIndex = appliedIndex;
      return isCatchingUp ? { state: 'working' } : waiting(isBehind);
    }
    const writeIndex = this.#lastWriteIndex();
    const removableIndex = this.#removableIndex(writeIndex);
    const { lastIndex, problem, state } = await raft.compact({
      index,
      appliedIndex,
      removableIndex,
    });
    const needsWrite = lastIndex > removableIndex && lastIndex >= writeIndex;
    if (state === 'working') return { state, needsWrite };
    if (state === 'unread') {
      await this.#deps.flushArchive();
      return { ...waiting(this.#archiveProblem()), needsWrite };
    }
    if (state !== 'done')
      return { ...waiting(problem ?? 'it has not taken a snapshot yet'), needsWrite };
    const busy = await feeds.removeEnded();
    if (busy === undefined) return this.#done(index);
    return waiting(`the former feed of ${JSON.stringify(textOfName(busy))} is still in use`);
  }

  #lastWriteIndex(): number {
    let last = 0;
    for (const { changedIndex } of this.#deps.replication.machine.replicas.values()) {
      last = Math.max(last, changedIndex);
    }
    return last;
  }

  /**
   * Returns the last entry that the archive has no use for. The log must keep one archived
   * transaction, by which the next writer recognizes that the archive holds the same history.
   */
  #removableIndex(writeIndex: number): Index {
    const { archive, config } = this.#deps;
    if (config.backupTo === undefined) return Number.MAX_SAFE_INTEGER as Index;
    const reached = archive()?.archivedIndex ?? 0;
    const { archivedIndex, pendingIndex } = this.#writes;
    if (pendingIndex <= reached) {
      const latest = writeIndex <= reached ? writeIndex : pendingIndex;
      this.#writes = { archivedIndex: Math.max(archivedIndex, latest), pendingIndex: writeIndex };
    }
    return Math.max(0, Math.min(reached, this.#writes.archivedIndex - 1)) as Index;
  }

  #archiveProblem(): string {
    const { problem } = this.#deps.archive()?.status ?? {};
    return `its log is not in the archive yet${problem === undefined ? '' : ` (${problem})`}`;
  }

  async #done(index: Index): Promise<CompactionProgress> {
    const { config, directory, logger, replication } = this.#deps;
    logger.info({ index }, 'compacted the data directory, which erases deleted data');
    const { backupKeep, backupTo: to } = config;
    const feeds = replication.feeds.withHistoryUpTo(index);
    const names = await readdir(directory);
    const remains: Remains = {
      feeds:
        feeds.length === 0
          ? undefined
          : {
              count: feeds.length,
              examples: feeds.slice(0, maxListedFeeds).map(({ database }) => textOfName(database)),
              untilMs: feeds.reduce((last, { untilMs }) => Math.max(last, untilMs), 0),
            },
      // The archive keeps the data until its next snapshot is the oldest that restores need.
      archive:
        to === undefined
          ? undefined
          : { to, untilMs: Date.now() + snapshotIntervalMs(backupKeep) + backupKeep },
      setAside: names
        .filter((name) => isAsideName(name) || parseFileName(name).kind === 'aside')
        .map((name) => join(directory, name)),
    };
    return { state: 'done', remains };
  }
}

function waiting(problem: string): CompactionProgress {
  return { state: 'waiting', problem };
}
