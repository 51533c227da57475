import { join } from 'node:path';
import { checkpointName } from '../directory/file-names.ts';
import { crc } from '../disk/crc.ts';
import type { Disk } from '../disk/disk.ts';
import { garblingUnreadable } from '../disk/read-errors.ts';
import { StorageError } from '../errors.ts';
import type { Damage, StoredPage } from '../scrub/damage.ts';
import { CheckpointScrub } from '../scrub/scrub-checkpoint.ts';
import { Blocks } from './blocks.ts';
import { rootBlocks } from './format.ts';
import type { Generation } from './generation.ts';
import { loadGeneration } from './load-generation.ts';

/** The state of a checkpoint file. */
export interface CheckedCheckpoint {
  /** Undefined if there is no file, or its pages cannot be located. */
  readonly generation: Generation | undefined;
  readonly damages: readonly Damage[];
  readonly damagedPages: readonly StoredPage[];
}

/** Verifies all of a data directory's checkpoint, without modifying it. */
export async function checkCheckpoint(given: Disk, directory: string): Promise<CheckedCheckpoint> {
  const disk = garblingUnreadable(given);
  const path = join(directory, checkpointName);
  if (!(await disk.list(directory)).includes(checkpointName)) {
    return { generation: undefined, damages: [], damagedPages: [] };
  }
  const damages: Damage[] = [];
  for await (const damage of new CheckpointScrub(disk, path).damages()) damages.push(damage);
  const damagedPages = damages.flatMap((one) => (one.kind === 'page' ? [one.page] : []));
  const file = await disk.openForReading(path);
  try {
    const from = { path, file, checksum: disk.crc ?? crc };
    return {
      generation: await loadGeneration(from, new Blocks(rootBlocks)),
      damages,
      damagedPages,
    };
  } catch (error) {
    if (!(error instanceof StorageError)) throw error;
    return { generation: undefined, damages, damagedPages };
  } finally {
    await file.close();
  }
}
