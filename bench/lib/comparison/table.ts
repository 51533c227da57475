import { type CellSummary, type KindSummary, type Spread, titleOf } from './report.ts';

type Row = readonly string[];

/** Formats the report as Markdown tables that are also readable in a terminal. */
export function tablesOf(cells: readonly CellSummary[]): string {
  const sections = [
    ['Throughput (operations per second)', throughput(cells)],
    [
      'Latency of successful operations, and wait (time between successes on a connection)',
      latency(cells),
    ],
    [
      'Writes, errors, and fairness (operations of the slowest connection / of the fastest)',
      fairness(cells),
    ],
    ['CPU time per operation (us), and memory above idle', cost(cells)],
  ] as const;
  return [
    ...sections.map(([title, rows]) => `${title}\n\n${table(rows)}`),
    ...overall(cells).map((line) => `${line}\n`),
  ].join('\n');
}

/** Returns the summary lines that cover all benchmark cases. */
function overall(cells: readonly CellSummary[]): string[] {
  const higher = (figure: (cell: CellSummary) => Spread | undefined): string =>
    cells
      .filter((cell) => (figure(cell)?.median ?? 0) > 1)
      .map(titleOf)
      .join('; ') || 'none';
  const loaded = cells.filter(({ connections }) => connections === 64);
  const memory = Math.max(0, ...loaded.map(({ ours }) => ours?.memoryBytes.max ?? 0));
  return [
    `Cells with a higher p99 than the fastest other: ${higher(({ p99Ratio }) => p99Ratio)}`,
    `Cells with a higher p99 wait than the fastest other: ${higher(({ p99WaitRatio }) => p99WaitRatio)}`,
    ...(memory > 0 ? [`Memory above idle at 64 connections: ${mebibytes(memory)} MiB`] : []),
  ];
}

function throughput(cells: readonly CellSummary[]): Row[] {
  const others = Math.max(0, ...cells.map((cell) => cell.others.length));
  const head = ['cell', 'dqlited', ...Array.from({ length: others }, (_, i) => `other #${i + 1}`)];
  const rows = cells.map((cell) => [
    titleOf(cell),
    cell.ours === undefined ? '-' : number(cell.ours.perSecond.median),
    ...Array.from({ length: others }, (_, i) => namedThroughput(cell.others[i], others)),
    ratio(cell.ratio),
    cell.target === undefined
      ? ''
      : `>= ${cell.target.ratio}${cell.target.noErrors ? ', no errors' : ''}`,
    cell.verdict ?? '',
  ]);
  return [[...head, 'ratio (min-max)', 'goal', ''], ...rows];
}

function namedThroughput(summary: KindSummary | undefined, others: number): string {
  if (summary === undefined) return '-';
  const figure = number(summary.perSecond.median);
  return others > 1 ? `${figure} ${summary.kind}` : figure;
}

function latency(cells: readonly CellSummary[]): Row[] {
  const rows = cells.flatMap((cell) =>
    kindsOf(cell).map((summary) => [
      titleOf(cell),
      summary.kind,
      time(summary.p50Us.median),
      time(summary.p99Us.median),
      time(summary.maxUs.max),
      summary === cell.ours ? ratio(cell.p99Ratio) : '',
      time(summary.p99WaitUs.median),
      summary === cell.ours ? ratio(cell.p99WaitRatio) : '',
    ]),
  );
  return [['cell', 'server', 'p50', 'p99', 'max', 'ratio', 'p99 wait', 'ratio'], ...rows];
}

function fairness(cells: readonly CellSummary[]): Row[] {
  const rows = cells.flatMap((cell) =>
    kindsOf(cell).map((summary) => [
      titleOf(cell),
      summary.kind,
      number(summary.writesPerSecond.median),
      number(summary.errorsPerSecond.median),
      summary.errors.join('; '),
      cell.connections === 1 ? '' : number(summary.fairness.median),
      time(summary.longestWaitUs.max),
    ]),
  );
  const head = ['cell', 'server', 'writes/s', 'errors/s', 'errors', 'fairness', 'longest wait'];
  return [head, ...rows];
}

function cost(cells: readonly CellSummary[]): Row[] {
  const rows = cells.flatMap((cell) =>
    kindsOf(cell).map((summary) => [
      titleOf(cell),
      summary.kind,
      number(summary.leaderUs.median),
      number(summary.followerUs.median),
      number(summary.clientUs.median),
      `${mebibytes(summary.memoryBytes.max)} MiB`,
      `${mebibytes(summary.idleBytes.max)} MiB`,
    ]),
  );
  return [['cell', 'server', 'leader', 'follower', 'client', 'memory', 'idle'], ...rows];
}

function kindsOf(cell: CellSummary): KindSummary[] {
  return cell.ours === undefined ? [...cell.others] : [cell.ours, ...cell.others];
}

/**
 * Formats a Markdown table with aligned columns. The first row is the header, and numbers are
 * right-aligned.
 */
export function table(rows: readonly Row[]): string {
  const [head = []] = rows;
  const widths = head.map((_, i) => Math.max(...rows.map((row) => row[i]?.length ?? 0), 3));
  const pad = (text: string, i: number): string =>
    i > 0 && /^[\d.∞-]/.test(text) ? text.padStart(widths[i] ?? 0) : text.padEnd(widths[i] ?? 0);
  const line = (row: Row): string => `| ${row.map(pad).join(' | ')} |`;
  const rule = `|${widths.map((width) => '-'.repeat(width + 2)).join('|')}|`;
  return `${[line(head), rule, ...rows.slice(1).map(line)].join('\n')}\n`;
}

/** Formats a number with three significant digits, such as 0.123, 12.3 or 12300. */
export function number(value: number): string {
  if (!Number.isFinite(value)) return Number.isNaN(value) ? '-' : '∞';
  if (value === 0) return '0';
  return String(Number(value.toPrecision(3)));
}

function ratio(spread: Spread | undefined): string {
  if (spread === undefined) return '';
  return `${number(spread.median)} (${number(spread.min)}-${number(spread.max)})`;
}

function time(microseconds: number): string {
  return microseconds < 1000 ? `${number(microseconds)} us` : `${number(microseconds / 1000)} ms`;
}

function mebibytes(bytes: number): string {
  return (bytes / 2 ** 20).toFixed(0);
}
