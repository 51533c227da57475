import type { Command } from 'commander';
import type { DirectoryReport } from '../../admin/offline/inspection.ts';
import { Failure } from '../../base/errors.ts';
import { type Json, toJson } from '../../base/json.ts';
import { escaped } from '../../base/terminal-text.ts';
import { fieldList, textTable } from '../output/table.ts';
import { print, type Terminal } from '../output/terminal.ts';
import { withJson } from '../shared-options.ts';

/** Adds `dqlited doctor DIR`, which checks a data directory. */
export function addDoctorCommand(program: Command, terminal: Terminal): void {
  const command = program
    .command('doctor')
    .description('look for damage in the data directory of a stopped server')
    .argument('<directory>', 'a data directory of dqlited or C dqlite')
    .addHelpText(
      'after',
      `
The directory is not modified. The exit code is 1 if a server would refuse to start with this directory.

Example:
  dqlited doctor /var/lib/dqlited`,
    );
  withJson(command).action(async (directory: string, options: { json?: boolean }) => {
    const { inspectDataDirectory } = await import('../../admin/offline/inspection.ts');
    const report = await inspectDataDirectory(directory);
    await print(terminal, options.json ? `${toJson(reportJson(report))}\n` : reportText(report));
    if (!report.startable) {
      throw new Failure(
        `a server would refuse to start with ${report.directory} on its own: see the errors. If its log, snapshot or vote is damaged and the other members have a leader, it fetches the data from them`,
      );
    }
  });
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
