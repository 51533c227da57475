import { type Command, Option } from 'commander';
import type { DirectoryReport } from '../../admin/offline/inspection.ts';
import type { Salvage, SalvagedDatabase } from '../../admin/offline/salvage.ts';
import { Failure } from '../../base/errors.ts';
import { type Json, toJson } from '../../base/json.ts';
import { shellWord } from '../../base/shell-word.ts';
import { escaped } from '../../base/terminal-text.ts';
import {
  archiveAccessOf,
  locationOption,
  type OwnArchiveOptions,
  withAccess,
} from '../archive-options.ts';
import { newestKeyText } from '../output/key-text.ts';
import { fieldList, textTable } from '../output/table.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import { withJson } from '../shared-options.ts';

interface DoctorOptions extends OwnArchiveOptions {
  readonly json?: boolean;
  readonly salvage?: string;
  readonly acceptLoss?: boolean;
}

/** Adds `dqlited doctor DIR`, which checks a data directory. */
export function addDoctorCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('doctor')
    .description('look for damage in the data directory of a stopped server')
    .argument('<directory>', 'a data directory of dqlited or C dqlite')
    .option(
      '--salvage <OUT>',
      'write every database that can be assembled as an SQLite file in the new directory OUT',
    )
    .addOption(
      new Option('--accept-loss', 'clear the warning that the server has lost data').conflicts(
        'salvage',
      ),
    )
    .addOption(
      locationOption(
        '--backup-to <DIR|URL>',
        "the server's archive (default: the directory in which the server last saw it)",
      ),
    )
    .addHelpText(
      'after',
      `
Only --accept-loss modifies the directory. The exit code is 1 if a server would refuse to start with this
directory or, with --salvage, if no database could be written. The command does not contact other members, so
even after exit code 1, the server may be able to start by fetching the data from them. For a cluster's only voter,
the command also reports whether the backups can repair the damage.

Examples:
  dqlited doctor /var/lib/dqlited
  dqlited doctor /var/lib/dqlited --salvage salvaged`,
    );
  withJson(withAccess(command)).action(async (directory: string, options: DoctorOptions) => {
    if (options.salvage !== undefined) {
      const { salvage } = await import('../../admin/offline/salvage.ts');
      const salvaged = await salvage(directory, options.salvage);
      await print(terminal, options.json ? `${toJson(salvaged)}\n` : salvageText(salvaged));
      if (salvaged.databases.length > 0) return;
      throw new Failure(`no database could be assembled from ${directory}`);
    }
    const { acceptLoss, inspectDataDirectory } = await import('../../admin/offline/inspection.ts');
    if (options.acceptLoss) {
      const accepted = await acceptLoss(directory);
      if (options.json) return print(terminal, `${toJson({ accepted })}\n`);
      for (const loss of accepted) say(terminal, `accepted: ${escaped(loss)}`);
      if (accepted.length === 0) say(terminal, `no loss is recorded in ${directory}`);
      return;
    }
    const { openOwnArchive } = await import('../../admin/offline/own-archive.ts');
    const archive = await openOwnArchive(directory, archiveAccessOf(options, terminal));
    const report = await inspectDataDirectory(directory, undefined, archive);
    await print(terminal, options.json ? `${toJson(reportJson(report))}\n` : reportText(report));
    const encryption = archive && (await newestKeyText(archive).catch(() => undefined));
    if (encryption !== undefined) say(terminal, `the archive is ${encryption}`);
    if (!report.startable) {
      const alone = archive ? '' : ' If it has an archive, name that with --backup-to.';
      const hope = report.isAlone
        ? alone
        : ' It can still fetch the data from the other members, if they have a leader.';
      throw new Failure(
        `a server would refuse to start with ${report.directory} on its own: see the errors.${hope} To get out what is readable: dqlited doctor ${shellWord(directory)} --salvage OUT`,
      );
    }
  });
}

function salvageText({ databases, hasAllDatabases, index, reachedIndex, timeMs }: Salvage): string {
  const rows = databases.map((database) => [
    escaped(database.name),
    escaped(database.path),
    String(database.index),
    stateText(database),
  ]);
  const time =
    timeMs === undefined ? '' : `, with everything up to ${new Date(timeMs).toISOString()}`;
  const lines = [`the log is applied up to entry ${index}${time}`];
  if (index < reachedIndex) {
    lines.push(
      `warning: it had reached at least entry ${reachedIndex}, so later writes are missing`,
    );
  }
  if (!hasAllDatabases) lines.push('warning: there may have been other databases');
  for (const { incompleteTables, lostPages, name, path, unverifiedPages } of databases) {
    const warn = (text: string): number => lines.push(`warning: ${escaped(`${name}: ${text}`)}`);
    if (lostPages > 0) warn('lost pages hold an older state of the database, or zeros');
    if (unverifiedPages > 0)
      warn('some values may be wrong, because pages come from a damaged snapshot');
    if (incompleteTables.length === 0) continue;
    warn(`incomplete tables and indexes: ${incompleteTables.join(', ')}`);
    lines.push(
      `  to save the readable rows: dqlited import damaged ${escaped(shellWord(path))} --skip-check && dqlited sql damaged .dump > rows.sql`,
    );
  }
  const table =
    rows.length === 0 ? '' : `${textTable(['DATABASE', 'FILE', 'AT ENTRY', 'STATE'], rows)}\n`;
  return `${table}${lines.join('\n')}\n`;
}

function stateText({ lostPages, pageCount, unverifiedPages }: SalvagedDatabase): string {
  const flaws = Object.entries({ lost: lostPages, unverified: unverifiedPages })
    .filter(([, count]) => count > 0)
    .map(([state, count]) => `${count} of ${pageCount} pages ${state}`);
  return flaws.join(', ') || 'intact';
}

function reportText(report: DirectoryReport): string {
  const { identity, configuration } = report;
  const parts = [
    fieldList([
      ['directory', report.directory],
      ['in use by', report.inUseBy],
      ['server', identity === undefined ? 'unknown' : `${identity.id} at ${identity.address}`],
      ['term', report.term === undefined ? 'damaged' : String(report.term)],
      ['voted for', report.votedFor === undefined ? 'none' : String(report.votedFor)],
      ['log', logText(report)],
      ['checkpoint', report.checkpoint && `of entry ${report.checkpoint.index}`],
      ['members', configuration && `from log entry ${configuration.index}:`],
    ]),
  ];
  if (configuration !== undefined) {
    const rows = configuration.value.servers.map(({ id, address, role }) => [
      String(id),
      address,
      role,
    ]);
    parts.push(textTable(['ID', 'ADDRESS', 'ROLE'], rows));
  }
  if (report.segments.length > 0) parts.push(segmentTable(report));
  if (report.snapshots.length > 0) parts.push(snapshotTable(report));
  if (report.feeds.length > 0) parts.push(feedTable(report));
  parts.push(findingsText(report));
  return parts.join('\n');
}

function logText({ firstIndex, lastIndex, lastTerm }: DirectoryReport): string {
  if (firstIndex === undefined) return lastIndex === 0 ? 'empty' : `empty after entry ${lastIndex}`;
  return `entries ${firstIndex} to ${lastIndex}, the last of term ${lastTerm}`;
}

function segmentTable({ segments }: DirectoryReport): string {
  const rows = segments.map(({ name, entries, batches, usedBytes, fileBytes, end }) => [
    name,
    entries === undefined ? '-' : `${entries.first}-${entries.last}`,
    String(batches),
    `${usedBytes} of ${fileBytes}`,
    end,
  ]);
  return textTable(['SEGMENT', 'ENTRIES', 'BATCHES', 'BYTES', 'ENDS'], rows);
}

function snapshotTable({ snapshots }: DirectoryReport): string {
  const rows = snapshots.map(({ path, meta, fileBytes, compressed, damage }) => [
    path.slice(path.lastIndexOf('/') + 1),
    meta === undefined ? '-' : String(meta.index),
    meta === undefined ? '-' : String(meta.term),
    String(fileBytes),
    compressed === true ? 'lz4' : 'plain',
    damage?.what ?? 'whole',
  ]);
  return textTable(['SNAPSHOT', 'INDEX', 'TERM', 'BYTES', 'FORM', 'STATE'], rows);
}

function feedTable({ feeds }: DirectoryReport): string {
  const rows = feeds.map(({ database, from, to, bytes }) => [
    escaped(database),
    String(from),
    String(to),
    String(bytes),
  ]);
  return textTable(['CHANGE FEED', 'AFTER ENTRY', 'UP TO', 'BYTES'], rows);
}

function findingsText({ findings }: DirectoryReport): string {
  if (findings.length === 0) return 'no problems found\n';
  return findings
    .map(({ severity, path, offset, what, nextStep }) => {
      const location = offset === undefined ? path : `${path} at byte ${offset}`;
      return `${severity}: ${escaped(location)}: ${escaped(what)}\n  ${escaped(nextStep)}\n`;
    })
    .join('');
}

function reportJson(report: DirectoryReport): Json {
  const { checkpoint, configuration, feeds, findings, identity, segments, snapshots, ...plain } =
    report;
  return {
    ...plain,
    identity: identity && { ...identity },
    checkpoint: checkpoint && { ...checkpoint },
    configuration: configuration && {
      index: configuration.index,
      servers: configuration.value.servers.map((server) => ({ ...server })),
    },
    segments: segments.map(({ entries, ...rest }) => ({
      ...rest,
      entries: entries && { ...entries },
    })),
    snapshots: snapshots.map(({ path, meta, fileBytes, contentBytes, compressed, damage }) => ({
      path,
      index: meta?.index,
      term: meta?.term,
      fileBytes,
      contentBytes,
      compressed,
      damage: damage?.what,
    })),
    feeds: feeds.map((feed) => ({ ...feed })),
    findings: findings.map(({ severity, path, offset, what, nextStep }) => ({
      severity,
      path,
      offset,
      what,
      nextStep,
    })),
  };
}
