import { unreachable } from '../../base/assert.ts';
import type { Index } from '../../base/ids.ts';
import type { CheckpointKeeper } from '../checkpoint/checkpoint-keeper.ts';
import type { SnapshotFiles } from '../snapshot/snapshot-files.ts';
import type { Damage, Repaired, StoredPage } from './damage.ts';

type RepairedCheckpoint = Pick<CheckpointKeeper, 'pageWith' | 'repairPage' | 'repairTables'>;

/** Repairs the files of a store while it runs. */
export class StoreRepairs {
  /** The next snapshot must have all databases, whatever the checkpoint has. */
  needsSnapshot = false;
  readonly #checkpoint: RepairedCheckpoint;
  readonly #removeLog: (last: Index) => Promise<void>;

  /** @param removeLog removes the closed segments up to an entry */
  constructor(checkpoint: RepairedCheckpoint, removeLog: (last: Index) => Promise<void>) {
    this.#checkpoint = checkpoint;
    this.#removeLog = removeLog;
  }

  /** See `CheckpointKeeper.pageWith`. */
  pageWith(checksum: number): Promise<StoredPage | undefined> {
    return this.#checkpoint.pageWith(checksum);
  }

  /**
   * Repairs what `scrubDirectory` has found. When it returns `replacing`, the store must write a snapshot soon.
   * @param page the right content of a damaged page. Undefined: no server has it
   */
  async repair(files: SnapshotFiles, damage: Damage, page?: Uint8Array): Promise<Repaired> {
    switch (damage.kind) {
      case 'page':
        // The page has changed everywhere since the checkpoint. The next one has its new content.
        return page === undefined ? 'replacing' : this.#checkpoint.repairPage(damage.page, page);
      case 'checkpoint':
        return this.#checkpoint.repairTables();
      case 'snapshot':
        if (!files.distrust(damage.id)) return 'unneeded';
        break;
      case 'segment': {
        const { last } = damage.segment;
        if (last > (files.oldest?.index ?? 0)) break;
        await this.#removeLog(last);
        return 'unneeded';
      }
      default:
        return unreachable(damage);
    }
    this.needsSnapshot = true;
    return 'replacing';
  }
}
