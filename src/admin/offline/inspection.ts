import { resolve } from 'node:path';
import { UsageError } from '../../base/errors.ts';
import { type FeedReport, inspectFeeds } from '../../changes/feed/inspect.ts';
import { NodeDisk } from '../../storage/disk/node-disk.ts';
import {
  inspectDirectory,
  type DirectoryReport as LogReport,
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
    return { ...report, feeds, findings: [...report.findings, ...findings] };
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code !== 'ENOENT' && code !== 'ENOTDIR') throw error;
    throw new UsageError(`there is no directory ${directory}: name the --data-dir of a server`);
  }
}
