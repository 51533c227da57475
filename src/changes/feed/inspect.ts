import { join } from 'node:path';
import { textOfName } from '../../protocol/kinds.ts';
import { changesDirectoryName } from '../../storage/directory/file-names.ts';
import type { Finding } from '../../storage/recovery/findings.ts';
import { indexName, readIndex } from './directory-index.ts';
import { DamagedFeedError, decodeRecords } from './record.ts';
import { readRecords } from './segment.ts';

/** A summary of one database's feed in a data directory. */
export interface FeedReport {
  readonly database: string;
  /**
   * The feed holds the commits whose log index is greater than `from` and at most `to`. Commits
   * after `to` are recovered from the Raft log on startup.
   */
  readonly from: number;
  readonly to: number;
  readonly bytes: number;
}

const nextStep =
  'The server gets these changes from another server. If none has them, readers with older cursors get status 410';

/** Verifies all feed files in a data directory without modifying anything. */
export async function inspectFeeds(
  directory: string,
): Promise<{ feeds: FeedReport[]; findings: Finding[] }> {
  const dir = join(directory, changesDirectoryName);
  const findings: Finding[] = [];
  const note = (error: unknown, path: string, offset?: number): undefined => {
    // A missing file is not an error, because it may have expired. An expired file remains listed
    // in index.json until the next snapshot.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return;
    if (!(error instanceof DamagedFeedError)) throw error;
    findings.push({ severity: 'warning', path, offset, what: error.message, nextStep });
  };
  const stored = await readIndex(dir).catch((error) => note(error, join(dir, indexName)));
  const feeds: FeedReport[] = [];
  for (const { database, floor, segments } of stored?.feeds ?? []) {
    let bytes = 0;
    for (const segment of segments) {
      const path = join(dir, String(segment.file));
      let offset = 0;
      try {
        while (offset < segment.bytes) {
          const records = await readRecords(path, offset, segment.bytes);
          decodeRecords(records);
          offset += records.length;
        }
      } catch (error) {
        note(error, path, offset);
      }
      bytes += offset;
    }
    const [from, to] = [segments[0]?.from ?? floor, segments.at(-1)?.to ?? floor];
    feeds.push({ database: textOfName(database), from, to, bytes });
  }
  return { feeds, findings };
}
