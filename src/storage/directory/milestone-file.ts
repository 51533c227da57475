import { join } from 'node:path';
import { type Milestones, mergeMilestones, type Start } from '../../protocol/milestones.ts';
import { type Disk, readWhole, removeIfPresent, renameOrRemove, writeWhole } from '../disk/disk.ts';
import { decodeChecked, encodeChecked } from './checked-json.ts';

export const milestonesName = 'milestones';
const format = 1;

/** The facts by which a data directory recognizes outdated copies of itself and of other members. */
export interface MilestoneRecord {
  /** The decimal id of the server that wrote the record. */
  readonly server: string;
  /** Describes the machine on which the members last reached that server. */
  readonly host?: string | undefined;
  /** Release 0.6.0 neither writes nor updates this. */
  readonly lineage?: readonly Start[] | undefined;
  readonly members: Milestones;
  /** Set from the discovery that the directory is outdated until the server's admission. */
  readonly isOutdated?: true | undefined;
}

/** Stores a server's `MilestoneRecord`. */
export class MilestoneFile {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #trailers: readonly string[];

  /** @param trailers the results of `milestoneTrailer` that were stored with the commit note */
  constructor(disk: Disk, directory: string, trailers: readonly string[]) {
    this.#disk = disk;
    this.#directory = directory;
    this.#trailers = trailers;
  }

  /** Combines the intact parts of the file and the trailers. Another id's record is ignored. */
  async read(server: string): Promise<MilestoneRecord> {
    const text = await readWhole(this.#disk, join(this.#directory, milestonesName)).catch(() => '');
    const record = decodeChecked<MilestoneRecord>(format, String(text));
    if (record !== undefined && record.server !== server) return { server, members: {} };
    const noted = this.#trailers.map((trailer) => decodeChecked<Milestones>(format, trailer));
    // Only the file vouches for the directory's own starts.
    const { [server]: _, ...others } = mergeMilestones(...noted);
    const { host, isOutdated, lineage } = record ?? {};
    return { server, host, lineage, members: mergeMilestones(record?.members, others), isOutdated };
  }

  /** Durably replaces the record. */
  async write(record: MilestoneRecord): Promise<void> {
    const temporary = join(this.#directory, `tmp-${milestonesName}`);
    await removeIfPresent(this.#disk, temporary);
    await writeWhole(this.#disk, temporary, encodeChecked(format, record));
    await renameOrRemove(this.#disk, temporary, join(this.#directory, milestonesName));
    await this.#disk.syncDirectory(this.#directory);
  }
}

/** Encodes milestones for the end of the commit note, where they cost no sync. */
export function milestoneTrailer(members: Milestones): Buffer {
  return encodeChecked(format, members);
}
