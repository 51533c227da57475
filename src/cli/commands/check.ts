import type { Command } from 'commander';
import type { AppendTimes, DiskReport } from '../../admin/offline/check-directory.ts';
import { toJson } from '../../base/json.ts';
import { time } from '../../settings/setting-kinds.ts';
import { fieldList, textTable } from '../output/table.ts';
import { print, type Terminal } from '../output/terminal.ts';
import { parserOf, withJson } from '../shared-options.ts';
import { addCheckBackupCommand } from './check-backup.ts';

interface CheckDiskOptions {
  readonly json?: boolean;
  readonly seconds: number;
}

const defaultSeconds = 6;
const maxSeconds = 600;
/** The width of the longest histogram bar, in characters. */
const barWidth = 40;

/**
 * Adds `dqlited check` and its subcommand `check disk DIR`, which measures how fast the log can be
 * written to a directory.
 */
export function addCheckCommands(program: Command, terminal: Terminal): void {
  const check = program
    .command('check')
    .description('test a disk or an archive location before using it');
  addCheckBackupCommand(check, terminal);
  const command = check
    .command('disk')
    .description('measure how fast a server can write its log to a directory')
    .argument('<directory>', 'an existing directory, for example the --data-dir of a server')
    .option(
      '--seconds <N>',
      'the total duration of the measurement',
      parserOf(time('SECONDS', 1, maxSeconds)),
      defaultSeconds,
    )
    .addHelpText(
      'after',
      `
Writes 8 MiB to a temporary file and then removes it. The exit code is 1 if the directory is not writable.

Example:
  dqlited check disk /var/lib/dqlited --json`,
    );
  withJson(command).action(async (directory: string, options: CheckDiskOptions) => {
    const { checkDirectory } = await import('../../admin/offline/check-directory.ts');
    const report = await checkDirectory(directory, options.seconds);
    await print(terminal, options.json ? `${toJson(reportJson(report))}\n` : reportText(report));
  });
}

function reportText(report: DiskReport): string {
  const { backends, directIo, directory } = report;
  const ring = backends.find(({ backend }) => backend === 'io_uring');
  const fields = fieldList([
    ['directory', directory],
    [
      'direct I/O',
      directIo ? 'yes' : 'no: the log is written through the page cache (just as safe)',
    ],
    ['device', report.needsFlush ? 'needs a flush after each append' : 'needs no flush'],
    ['io_uring', ring?.obstacle === undefined ? 'yes' : `no: ${ring.obstacle}`],
    ['expect', expectation(report)],
  ]);
  const rows = backends.flatMap(({ backend, obstacle, appends }) =>
    obstacle === undefined
      ? appends.map((times) => [backend, ...cells(times)])
      : [[backend, `does not work: ${obstacle}`]],
  );
  const header = ['BACK END', 'APPEND', 'P50', 'P99', 'MAX', 'PER SECOND', 'COUNT'];
  return `${fields}\n${textTable(header, rows)}\n${histogramText(report)}`;
}

function cells({ sizeBytes, p50Us, p99Us, maxUs, perSecond, count }: AppendTimes): string[] {
  const size = `${sizeBytes / 1024} KiB`;
  return [size, `${p50Us} us`, `${p99Us} us`, `${maxUs} us`, String(perSecond), String(count)];
}

/**
 * Estimates the transactions per second with the fastest backend. A single client waits for one
 * append per transaction, whereas the transactions of many clients are batched into large appends.
 */
function expectation({ backends }: DiskReport): string {
  const best = backends.find(({ obstacle }) => obstacle === undefined);
  const [page, group] = best?.appends ?? [];
  if (best === undefined || page === undefined || group === undefined) return 'no back end works';
  const pages = Math.round((group.perSecond * group.sizeBytes) / page.sizeBytes);
  return `up to ${page.perSecond} small transactions a second from one client, ${pages} from many (with ${best.backend})`;
}

/**
 * Renders a histogram of the latency of single-page log appends. It lists counts for every disk
 * backend, but draws bars only for the best backend.
 */
function histogramText({ backends }: DiskReport): string {
  const measured = backends.flatMap(({ backend, appends: [page] }) =>
    page === undefined ? [] : [{ backend, counts: countsOf(page) }],
  );
  const best = measured[0];
  if (best === undefined) return '';
  const bounds = [...new Set(measured.flatMap(({ counts }) => [...counts.keys()]))];
  const max = Math.max(...best.counts.values());
  const rows = bounds
    .sort((a, b) => a - b)
    .map((upToUs) => [
      `<= ${upToUs} us`,
      ...measured.map(({ counts }) => String(counts.get(upToUs) ?? 0)),
      '#'.repeat(Math.ceil(((best.counts.get(upToUs) ?? 0) * barWidth) / max)),
    ]);
  const names = measured.map(({ backend }) => backend);
  return textTable(['4 KiB', ...names, `of ${best.backend}`], rows);
}

function countsOf({ histogram }: AppendTimes): Map<number, number> {
  return new Map(histogram.map(({ upToUs, count }) => [upToUs, count]));
}

function reportJson(report: DiskReport): Parameters<typeof toJson>[0] {
  return {
    directory: report.directory,
    directIo: report.directIo,
    needsFlush: report.needsFlush,
    backends: report.backends.map(({ backend, obstacle, appends }) => ({
      backend,
      obstacle,
      appends: appends.map(({ histogram, ...times }) => ({
        ...times,
        histogram: histogram.map((bucket) => ({ ...bucket })),
      })),
    })),
  };
}
