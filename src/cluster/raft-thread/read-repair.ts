import { basename } from 'node:path';
import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import type { SnapshotData } from '../../raft/types.ts';
import { parseFileName } from '../../storage/directory/file-names.ts';
import { StorageError } from '../../storage/errors.ts';
import { type Damage, DamagedPageError } from '../../storage/scrub/damage.ts';

/** Readers retry within a second, but a replacement may take long, or fail on a full disk. */
const repeatMs = 10_000;

export interface ReadRepairDependencies {
  /** Repairs one location, as if the scrub had found it. */
  readonly repair: (damage: Damage) => Promise<unknown>;
  /** Requests a snapshot, even if the log has not grown. */
  readonly replaceSnapshot: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Repairs the local files that cannot be read for the archive or for a follower, without waiting for
 * the next scrub.
 */
export class ReadRepair {
  readonly #deps: ReadRepairDependencies;
  #lastMessage: string | undefined;
  #repeatAt = 0;

  constructor(deps: ReadRepairDependencies) {
    this.#deps = deps;
  }

  /** Starts a repair if `error` means that a file is corrupt or missing. Always rejects. */
  readonly failed = async (error: NodeJS.ErrnoException): Promise<never> => {
    const isCorrupt = error instanceof StorageError;
    if (!isCorrupt && error.code !== 'ENOENT' && error.code !== 'EIO') throw error;
    const { clock, logger, repair, replaceSnapshot } = this.#deps;
    const what = isCorrupt ? `${error.path}: ${error.what}` : error.message;
    if (error.message !== this.#lastMessage || clock.now() >= this.#repeatAt) {
      this.#lastMessage = error.message;
      this.#repeatAt = clock.now() + repeatMs;
      logger.warn({ what }, 'replacing a local file that cannot be read');
      const damage = damageOf(error);
      if (damage === undefined) replaceSnapshot();
      else await repair(damage);
    }
    throw new Error(`the server is replacing an unreadable file in its data directory (${what})`);
  };

  /** Wraps a snapshot, because most corruption shows only when the contents are read. */
  watch(data: SnapshotData): SnapshotData {
    const { failed } = this;
    return {
      sizeBytes: data.sizeBytes,
      async *chunks() {
        try {
          yield* data.chunks();
        } catch (error) {
          await failed(error as Error);
        }
      },
      release: () => data.release(),
    };
  }
}

function damageOf(error: NodeJS.ErrnoException): Damage | undefined {
  const location = { path: error.path ?? '', offset: undefined, what: error.message };
  if (error instanceof DamagedPageError) return { ...location, kind: 'page', page: error.page };
  const file = parseFileName(basename(location.path));
  return file.kind === 'snapshot' ? { ...location, kind: 'snapshot', id: file.id } : undefined;
}
