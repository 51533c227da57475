import type { Command } from 'commander';
import type { Verification, VerifyRequest } from '../../admin/offline/verification.ts';
import { pendingErasures } from '../../archive/erasure/erasure-pass.ts';
import { findArchives } from '../../archive/format/find-archive.ts';
import { holderOf } from '../../archive/format/holder.ts';
import { numberOf, textOf } from '../../archive/format/names.ts';
import { unlessInaccessible } from '../../archive/format/packing.ts';
import { reasonFor } from '../../archive/format/timeline.ts';
import { keysOf } from '../../archive/format/timeline-keys.ts';
import { unfinishedWarning } from '../../archive/format/unfinished-timeline.ts';
import { restorableRanges } from '../../archive/restore/periods.ts';
import { Failure, UsageError } from '../../base/errors.ts';
import { toJson } from '../../base/json.ts';
import { escaped } from '../../base/terminal-text.ts';
import { encryptionText, noKey, unknownKey } from '../../protocol/backup.ts';
import {
  type ArchiveOptions,
  archiveLocationOf,
  timelineOption,
  withArchive,
} from '../archive-options.ts';
import { type ArchiveKeys, keyRemarks, unusedKeyRemarks } from '../output/key-text.ts';
import { textTable } from '../output/table.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import { withJson } from '../shared-options.ts';
import { addEraseCommand } from './backup-erase.ts';
import { addSnapshotCommand } from './backup-snapshot.ts';

interface VerifyOptions extends ArchiveOptions {
  readonly all?: boolean;
  readonly quickCheck?: boolean;
  readonly timeline?: number;
}

/** Adds `dqlited backup` and its subcommands. */
export function addBackupCommands(program: Command, terminal: Terminal): void {
  const backup = program
    .command('backup')
    .description('inspect and verify the archive of a cluster, add a snapshot, or erase databases');
  const list = backup
    .command('list')
    .description('list the time ranges available for point-in-time restore')
    .addHelpText('after', '\nExample:\n  dqlited backup list --from s3://bucket/path');
  withJson(withArchive(list)).action((options: ArchiveOptions & { readonly json?: boolean }) =>
    printPeriods(options, terminal),
  );
  const verify = backup
    .command('verify')
    .description('verify the archive by restoring it into a temporary directory')
    .option('--all', 'check every timeline and every snapshot, not only the newest ones')
    .option('--quick-check', 'skip checking indexes against their tables')
    .addOption(timelineOption('the newest'))
    .addHelpText(
      'after',
      `
Restores the newest state, compares it with the checksums that a server has stored in the archive, and runs
SQLite's integrity check. It also compares the newest snapshot with a replay of the log. Temporary files go to TMPDIR.

Example:
  dqlited backup verify --from s3://bucket/path`,
    );
  withArchive(verify).action(async (options: VerifyOptions) => {
    const { verifyArchive } = await import('../../admin/offline/verification.ts');
    const damage = await import('../../sqlite-file/find-damage.ts');
    const isQuick = options.quickCheck === true;
    const findDamage: VerifyRequest['findDamage'] = (path, more) =>
      damage.findDamage(path, { ...more, isQuick });
    const { all = false, cluster, timeline } = options;
    const location = archiveLocationOf(options, terminal);
    let problem: string | undefined;
    for await (const found of verifyArchive({ location, cluster, timeline, all, findDamage })) {
      for (const line of verificationLines(found, isQuick)) say(terminal, line);
      problem ??= problemAtEnd(found);
    }
    if (!all) say(terminal, 'earlier restore points were not checked: --all reads them too');
    if (problem !== undefined) throw new Failure(problem);
  });
  addSnapshotCommand(backup, terminal);
  addEraseCommand(backup, terminal);
}

async function printPeriods(
  options: ArchiveOptions & { readonly json?: boolean },
  terminal: Terminal,
): Promise<void> {
  const archives = (await findArchives(archiveLocationOf(options, terminal))).filter(
    ({ cluster }) => options.cluster === undefined || cluster === options.cluster,
  );
  if (archives.length === 0) throw new UsageError(`there is no archive in ${options.from}`);
  const rows = [];
  const remarks = [];
  const keys: ArchiveKeys[] = [];
  for (const archive of archives) {
    const timelines = await keysOf(archive, await archive.timelines());
    keys.push({ archive, timelines });
    const ranges = await restorableRanges(archive);
    const erasing = await pendingErasures(archive);
    if (erasing.length > 0) {
      remarks.push(
        `the erasure of ${escaped(erasing.join(', '))} is pending in cluster ${archive.cluster}: a running cluster finishes it, and so does \`dqlited backup erase\``,
      );
    }
    if (ranges.length === 0) remarks.push(`no time can be restored for cluster ${archive.cluster}`);
    for (const { cause, fromMs, snapshots, timeline, untilMs } of ranges) {
      const [from, until] = [textOf(fromMs), textOf(untilMs)];
      const key = timelines.findLast((one) => one.timeline === timeline)?.key ?? unknownKey;
      const row = { cluster: archive.cluster, from, until, snapshots, timeline, cause, key };
      rows.push({ ...row, ...(erasing.length > 0 && { erasing }) });
    }
    const { completeMs, idleUntilMs } = (await holderOf(archive)) ?? {};
    if (idleUntilMs !== undefined && ranges.at(-1)?.untilMs === completeMs) {
      remarks.push(
        `cluster ${archive.cluster} was idle at the end of its last range: a restore accepts times up to ${textOf(Math.min(idleUntilMs, Date.now()))}, with a warning`,
      );
    }
    for (const one of await archive.timelines()) {
      const [timeline, start] = [numberOf(one.name), await one.start().catch(unlessInaccessible)];
      if (start !== undefined && start.cause !== 'first') {
        remarks.push(`timeline ${timeline} began at ${textOf(start.beganMs)}: ${reasonFor(start)}`);
      }
      for (const { fromMs, toMs } of await one.jumps()) {
        remarks.push(
          `in timeline ${timeline} the clock jumped from ${textOf(fromMs)} to ${textOf(toMs)}`,
        );
      }
    }
    remarks.push(...(await keyRemarks({ archive, timelines })));
  }
  remarks.push(...unusedKeyRemarks(keys));
  if (options.json) {
    await print(terminal, `${toJson(rows)}\n`);
    return;
  }
  const cells = rows.map(({ cluster, from, key, snapshots, timeline, until }) => [
    cluster,
    from,
    until,
    String(snapshots),
    String(timeline),
    key,
  ]);
  await print(
    terminal,
    textTable(['CLUSTER', 'FROM', 'UNTIL', 'SNAPSHOTS', 'TIMELINE', 'KEY'], cells),
  );
  for (const remark of remarks) say(terminal, remark);
}

function verificationLines(found: Verification, isQuick: boolean): string[] {
  const { alone, compared, comparedMs, databases, periods, timeline, timeMs, unfinished } = found;
  const names = databases.map(({ name, pages }) => `${name} (${pages} pages)`).join(', ');
  const newest = timeMs === undefined ? '' : ` of ${textOf(timeMs)}`;
  return [
    `the newest state${newest} in timeline ${timeline} can be restored: ${names || 'no databases'}`,
    `timeline ${timeline} is ${encryptionText(found.key ?? noKey)}`,
    `the databases pass SQLite's ${isQuick ? 'quick' : 'integrity'} check${found.unchecked.length > 0 ? ', except for these parts, which only "PRAGMA integrity_check" on a server can check' : ''}`,
    ...found.unchecked.map((part) => `skipped ${part}`),
    ...found.violations,
    comparedMs === undefined
      ? 'no server has recorded digests of its databases since the newest snapshot'
      : `the pages match the digests that a server recorded at ${textOf(comparedMs)}`,
    ...(compared > 0 ? [`${count(compared)} the same as the log that leads to it`] : []),
    ...(alone > 0 ? [`${count(alone)} not compared, because no readable log leads to it`] : []),
    ...periods.flatMap(({ untilMs }, i) => gapWarning(untilMs, periods[i + 1]?.fromMs)),
    ...(unfinished ? [unfinishedWarning(unfinished, timeMs)] : []),
  ];
}

/** A restore only warns of these problems, because it must recover whatever is left. */
function problemAtEnd(found: Verification): string | undefined {
  const { isEndUnconfirmed, timeMs = 0, unfinished } = found;
  if (unfinished && unfinished.lastWriteMs > timeMs) return 'the latest writes cannot be restored';
  if (!isEndUnconfirmed) return undefined;
  return 'the object "writer" is missing or corrupt, so the end of the log may be missing too: if this is a copy of the archive, check that it is complete';
}

function gapWarning(fromMs: number, untilMs: number | undefined): string[] {
  if (untilMs === undefined) return [];
  return [`warning: the times between ${textOf(fromMs)} and ${textOf(untilMs)} cannot be restored`];
}

function count(snapshots: number): string {
  return snapshots === 1 ? '1 snapshot is' : `${snapshots} snapshots are`;
}
