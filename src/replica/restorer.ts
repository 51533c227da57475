import { SerialQueue } from '../base/serial-queue.ts';
import type { HeldCheckpoint } from '../pages/checkpoint-port.ts';
import type { EntryName } from '../protocol/log.ts';
import type { Applied } from '../raft/events.ts';
import type { Snapshot } from '../raft/types.ts';
import type { Database } from '../vfs/versions/database.ts';
import type { Catalog } from './catalog.ts';
import type { Checkpointing } from './checkpointing.ts';
import type { Leadership } from './leadership.ts';

/** The dependencies of `Restorer`. */
export interface RestorerDependencies {
  readonly catalog: Catalog;
  readonly checkpointing: Pick<Checkpointing, 'restore'>;
  readonly leadership: Pick<Leadership, 'latest' | 'restoreBegins' | 'restoreEnds'>;
  /** Applies entries that have waited. */
  readonly apply: (entries: readonly Applied[]) => void;
  /** Called when the databases are those of the snapshot that ends with `entry`. */
  readonly onRestored: (entry: EntryName, databases: ReadonlySet<Database>) => void;
  /** Called when a snapshot cannot be read that the log cannot do without. */
  readonly onBadSnapshot: (reason: string) => void;
}

/** Replaces the databases by snapshots, one at a time, and keeps the entries that come meanwhile. */
export class Restorer {
  readonly #deps: RestorerDependencies;
  /** The entries that have arrived while a snapshot is being restored. A newer snapshot begins a new list. */
  #held: (readonly Applied[])[] | undefined;
  readonly #restores = new SerialQueue();

  constructor(deps: RestorerDependencies) {
    this.#deps = deps;
  }

  /** Keeps the entries until the snapshot is restored. Returns false if none is being restored. */
  hold(entries: readonly Applied[]): boolean {
    this.#held?.push(entries);
    return this.#held !== undefined;
  }

  async restore(snapshot: Snapshot, checkpoint: HeldCheckpoint | undefined): Promise<void> {
    const { apply, leadership } = this.#deps;
    // Drop the entries that wait for an older snapshot: this snapshot includes them.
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

  /** Restores a snapshot, unless a newer one has arrived: then `#held` is another list than `held`. */
  async #restoreNow(
    { data, meta }: Snapshot,
    checkpoint: HeldCheckpoint | undefined,
    held: readonly unknown[],
  ): Promise<void> {
    if (this.#held !== held) return checkpoint?.release();
    const { catalog, checkpointing, leadership, onBadSnapshot, onRestored } = this.#deps;
    catalog.dropParts();
    try {
      const open = (name: string): Database => catalog.obtain(name, true).database;
      const restored = await checkpointing.restore(data, checkpoint, open);
      catalog.replaceBy(restored, meta.index);
      onRestored(meta, restored);
    } catch (error) {
      // A newer snapshot has arrived. Its file may have replaced that of this one: the error does not matter.
      if (this.#held !== held) return;
      // At a start Raft may find another snapshot. Later it has replaced the log by this one, and entries cannot do without it.
      if (leadership.latest)
        onBadSnapshot(`snapshot of entry ${meta.index} cannot be read: ${error}`);
      throw error;
    }
  }
}
