import { resolve } from 'node:path';
import type { Archive } from '../../archive/format/archive.ts';
import { UsageError } from '../../base/errors.ts';
import { nullLogger } from '../../base/logger.ts';
import { type FeedReport, inspectFeeds } from '../../changes/feed/inspect.ts';
import { readCluster, readFoundingFile, readIdentity } from '../../storage/directory/app-files.ts';
import { acceptLosses, readLosses } from '../../storage/directory/losses.ts';
import type { Disk } from '../../storage/disk/disk.ts';
import { NodeDisk } from '../../storage/disk/node-disk.ts';
import {
  type Finding,
  keepFiles,
  onlyCopyAdvice,
  rejoinAdvice,
} from '../../storage/recovery/findings.ts';
import {
  inspectDirectory,
  type DirectoryReport as LogReport,
  parsedOrFinding,
} from '../../storage/recovery/inspect.ts';
import { archivedEndAfterCrash } from './archived-end.ts';
import { type RebuildOptions, tryRebuild } from './rebuild.ts';

/** The contents of a data directory, and any problems found in it. */
export interface DirectoryReport extends LogReport {
  readonly feeds: readonly FeedReport[];
}

/**
 * Reads all files in a data directory, and reports their contents and any corruption. Nothing is
 * modified.
 * @param archive the archive that a start would have
 * @throws UsageError if the directory doesn't exist
 */
export function inspectDataDirectory(
  directory: string,
  disk: Disk = new NodeDisk(),
  archive?: Archive,
): Promise<DirectoryReport> {
  return ifDirectory(directory, async (path) => {
    const own = await inspectDirectory(disk, path);
    // The archive of a running server moves on while its files are read.
    const mayAsk = own.isAlone && own.inUseBy === undefined;
    const end = mayAsk ? await archivedEndAfterCrash(disk, path, async () => archive) : undefined;
    const archivedEnd = end && end.index > own.lastIndex ? end : undefined;
    const inspected = archivedEnd ? await inspectDirectory(disk, path, archivedEnd) : own;
    const { feeds, findings } = await inspectFeeds(path);
    // These keep a server from starting, but must not keep `recover` from working.
    const malformed: Finding[] = [];
    await parsedOrFinding(readCluster, path, malformed);
    await parsedOrFinding(readFoundingFile, path, malformed);
    // A start takes a missing identity from the log, and any voter's gives the same verdict.
    const voter = inspected.configuration?.value.servers.find(({ role }) => role === 'voter');
    const identity = await readIdentity(path).then(
      (own) => own ?? voter,
      () => undefined,
    );
    const mayRebuild = malformed.length === 0 && identity !== undefined && !inspected.hasWrongId;
    const sources = { disk, directory: path, identity, archive, archivedEnd };
    const report = mayRebuild ? await afterRebuild(inspected, sources) : inspected;
    const advice = report.isAlone ? onlyCopyAdvice : rejoinAdvice;
    const advised = report.findings.map((finding) => ({
      ...finding,
      nextStep: finding.nextStep.replace(keepFiles, advice),
    }));
    const recorded = readLosses(path).map((what): Finding => {
      const nextStep =
        'ACKNOWLEDGED DATA WAS LOST. The server reports that until you run this command with --accept-loss';
      return { severity: 'warning', path, offset: undefined, what, nextStep };
    });
    return {
      ...report,
      feeds,
      findings: [...advised, ...recorded, ...malformed, ...findings],
      startable: report.startable && malformed.length === 0,
    };
  });
}

/** Ends the condition that a server has lost data, whether or not it is running. Returns the losses. */
export function acceptLoss(directory: string): Promise<string[]> {
  return ifDirectory(directory, (path) => acceptLosses(new NodeDisk(), path));
}

/** A server that cannot use its files as they are tries to rebuild them, so do a dry run of that. */
async function afterRebuild(report: LogReport, sources: RebuildOptions): Promise<LogReport> {
  if (report.startable && report.losses.length === 0) return report;
  const problems: Finding[] = [];
  function warn({ err }: { readonly err?: unknown }, what: string): void {
    const nextStep = err instanceof Error ? err.message : String(err);
    problems.push({
      severity: 'warning',
      path: report.directory,
      offset: undefined,
      what,
      nextStep,
    });
  }
  const rebuilt = await tryRebuild({ ...sources, logger: { ...nullLogger, warn } });
  if (rebuilt === undefined) return { ...report, findings: [...report.findings, ...problems] };
  const { loss, usesArchive } = rebuilt;
  const complete = usesArchive
    ? 'The archive has what the files lack: with its --backup-to, the server rebuilds the data, and sets the files aside'
    : 'The files still hold all the data: the server rebuilds it, and sets them aside';
  const nextStep =
    loss === undefined
      ? complete
      : `The server rebuilds its data, and sets the files aside. ACKNOWLEDGED DATA IS LOST unless the archive has it: ${loss}`;
  const findings = report.findings.map(
    ({ severity, path, offset, what }): Finding => ({
      severity: severity === 'note' ? severity : 'warning',
      path,
      offset,
      what,
      nextStep,
    }),
  );
  const losses = loss === undefined ? [] : [loss];
  return { ...report, findings: [...findings, ...problems], startable: true, losses };
}

/** @throws UsageError if `use` finds that the directory does not exist */
export async function ifDirectory<T>(
  directory: string,
  use: (path: string) => Promise<T>,
): Promise<T> {
  try {
    return await use(resolve(directory));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code !== 'ENOENT' && code !== 'ENOTDIR') throw error;
    throw new UsageError(`there is no directory ${directory}: name the --data-dir of a server`);
  }
}
