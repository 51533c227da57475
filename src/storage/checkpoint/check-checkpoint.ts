import type { SnapshotMeta } from '../../raft/types.ts';
import { crc } from '../disk/crc.ts';
import type { Disk } from '../disk/disk.ts';
import { Blocks } from './blocks.ts';
import { rootBlocks } from './format.ts';
import { GenerationReader } from './generation-reader.ts';
import { loadGeneration } from './load-generation.ts';

/**
 * Verifies a checkpoint file without modifying it. Returns the metadata of the checkpoint, which
 * identifies the last log entry that it includes, or undefined if the file does not hold a
 * checkpoint yet.
 *
 * @throws StorageError if the file is corrupt
 */
export async function checkCheckpoint(disk: Disk, path: string): Promise<SnapshotMeta | undefined> {
  const file = await disk.openForReading(path);
  try {
    const from = { path, file, checksum: disk.crc ?? crc };
    const generation = await loadGeneration(from, new Blocks(rootBlocks));
    const reader = new GenerationReader({ ...from, generation, release: () => {} });
    for (const database of reader.databases) {
      for await (const _ of reader.pagesInFileOrder(database));
    }
    return generation.meta;
  } finally {
    await file.close();
  }
}
