import { resolve } from 'node:path';
import { UsageError } from '../../base/errors.ts';
import { type FeedReport, inspectFeeds } from '../../changes/feed/inspect.ts';
import { readCluster, readFoundingFile } from '../../storage/directory/app-files.ts';
import { NodeDisk } from '../../storage/disk/node-disk.ts';
import type { Finding } from '../../storage/recovery/findings.ts';
import {
  inspectDirectory,
  type DirectoryReport as LogReport,
  parsedOrFinding,
} from '../../storage/recovery/inspect.ts';

/** The contents of a data directory, and any problems found in it. */
export interface DirectoryReport extends LogReport {
  readonly feeds: readonly FeedReport[];
}

/**
 * Reads all files in a data directory, and reports their contents and any corruption. Nothing is
 * modified.
 * @throws UsageError if the directory doesn't exist
 */
export async function inspectDataDirectory(directory: string): Promise<DirectoryReport> {
  try {
    const report = await inspectDirectory(new NodeDisk(), resolve(directory));
    const { feeds, findings } = await inspectFeeds(report.directory);
    // These keep a server from starting, but must not keep `recover` from working.
    const malformed: Finding[] = [];
    await parsedOrFinding(readCluster, report.directory, malformed);
    await parsedOrFinding(readFoundingFile, report.directory, malformed);
    return {
      ...report,
      feeds,
      findings: [...report.findings, ...malformed, ...findings],
      startable: report.startable && malformed.length === 0,
    };
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code !== 'ENOENT' && code !== 'ENOTDIR') throw error;
    throw new UsageError(`there is no directory ${directory}: name the --data-dir of a server`);
  }
}
