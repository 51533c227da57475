import type { Clock } from '../base/clock.ts';
import { TurnQuota } from '../base/next-turn.ts';
import { SerialQueue } from '../base/serial-queue.ts';
import type { EntryName } from '../protocol/log.ts';
import type { Applied } from '../raft/events.ts';
import type { Snapshot } from '../raft/types.ts';
import type { HeldCheckpoint } from '../vfs/checkpoint/checkpoint-port.ts';
import type { Database } from '../vfs/versions/database.ts';
import type { Catalog } from './catalog.ts';
import { type Checkpointing, databasesPerTurn } from './checkpointing.ts';
import type { Leadership } from './leadership.ts';

export interface RestorerDependencies {
  readonly clock: Clock;
  readonly catalog: Catalog;
  readonly checkpointing: Pick<Checkpointing, 'restore'>;
  readonly leadership: Pick<Leadership, 'latest' | 'restoreBegins' | 'restoreEnds'>;
  /** Applies the log entries that were buffered while a snapshot was being restored. */
  readonly apply: (entries: readonly Applied[]) => void;
  /** Called once the databases match the snapshot that ends at `entry`. */
  readonly onRestored: (entry: EntryName, versions: Map<Database, number>) => void;
  /** Called when a snapshot that the log depends on cannot be read. */
  readonly onBadSnapshot: (reason: string) => void;
}

/**
 * Restores the databases from snapshots, one at a time, and buffers the entries that arrive in the
 * meantime.
 */
export class Restorer {
  readonly #deps: RestorerDependencies;
  /**
   * The entries that have arrived during the current restore. A newer snapshot starts a new list.
   */
  #held: (readonly Applied[])[] | undefined;
  readonly #restores = new SerialQueue();

  constructor(deps: RestorerDependencies) {
    this.#deps = deps;
  }

  /**
   * Buffers the entries until the restore has finished. Returns false if no restore is in progress.
   */
  hold(entries: readonly Applied[]): boolean {
    this.#held?.push(entries);
    return this.#held !== undefined;
  }

  async restore(snapshot: Snapshot, checkpoint: HeldCheckpoint | undefined): Promise<void> {
    const { apply, leadership } = this.#deps;
    // Drop any entries buffered for an older snapshot, since this snapshot includes them.
    const held: (readonly Applied[])[] = [];
    this.#held = held;
    leadership.restoreBegins();
    try {
      await this.#restores.run(() => this.#restoreNow(snapshot, checkpoint, held));
    } finally {
      if (this.#held === held) {
        this.#held = undefined;
        leadership.restoreEnds(() => {
          for (const entries of held) apply(entries);
        });
      }
    }
  }

  /**
   * Restores a snapshot, unless a newer one has superseded it. `held` is the list in which entries
   * are buffered for this snapshot. Each new snapshot installs its own list in `#held`, so if the
   * two differ, a newer snapshot has arrived.
   */
  async #restoreNow(
    { data, meta }: Snapshot,
    checkpoint: HeldCheckpoint | undefined,
    held: readonly unknown[],
  ): Promise<void> {
    if (this.#held !== held) return checkpoint?.release();
    const { catalog, checkpointing, clock, leadership, onBadSnapshot, onRestored } = this.#deps;
    catalog.dropParts();
    try {
      const former = [...catalog.replicas.values()];
      const open = (name: string): Database => catalog.obtainForSnapshot(name, meta.index).database;
      const restored = await checkpointing.restore(data, checkpoint, open);
      const [versions, quota] = [
        new Map<Database, number>(),
        new TurnQuota(clock, databasesPerTurn),
      ];
      for (const database of restored) {
        versions.set(database, database.committedVersion);
        await quota.spend(1);
      }
      catalog.replaceBy(restored, meta.index, former);
      onRestored(meta, versions);
    } catch (error) {
      // A newer snapshot has arrived and may have replaced this one's file, so the error does not
      // matter.
      if (this.#held !== held) return;
      // At startup (`leadership.latest` is still undefined), Raft can fall back to another
      // snapshot, so just rethrow. After startup the error is fatal, because Raft has already
      // replaced its log with this snapshot, and the following entries depend on it.
      if (leadership.latest)
        onBadSnapshot(`snapshot of entry ${meta.index} cannot be read: ${error}`);
      throw error;
    }
  }
}
