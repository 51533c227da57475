import { type CellSummary, titleOf } from './report.ts';
import { number } from './table.ts';

const title = 'Throughput of dqlited, divided by that of the faster C version';
const width = 900;
const left = 190;
const right = 150;
const topMargin = 56;
const rowHeight = 26;
const bar = 14;
const bottom = 34;
const endless = 1e6;

/**
 * Returns an SVG bar chart, on a logarithmic scale, of dqlited's throughput relative to C dqlite's
 * in each benchmark case. Each bar also shows the range over the rounds and the performance target.
 */
export function pictureOf(cells: readonly CellSummary[], subtitle: string): string {
  const drawn = cells.filter(({ ratio }) => ratio !== undefined && Number.isFinite(ratio.median));
  const values = drawn.flatMap(({ ratio, target }) => [
    ratio?.min ?? 1,
    Math.min(ratio?.max ?? 1, endless),
    target?.ratio ?? 1,
  ]);
  const low = Math.floor(Math.log10(Math.min(0.5, ...values.filter((value) => value > 0))));
  const high = Math.ceil(Math.log10(Math.max(2, ...values)));
  const scale = (value: number): number => {
    const part = (Math.log10(value) - low) / (high - low);
    return left + Math.min(1, Math.max(0, part)) * (width - left - right);
  };
  const height = topMargin + drawn.length * rowHeight + bottom;
  const parts = [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" font-family="sans-serif" font-size="13">`,
    `<rect width="${width}" height="${height}" fill="#fff"/>`,
    `<title>${title}</title>`,
    text(12, 22, title, 'font-size="16"'),
    text(12, 42, subtitle, 'fill="#555"'),
    ...axis(low, high, scale, height),
    ...drawn.flatMap((cell, i) => row(cell, topMargin + i * rowHeight, scale)),
    '</svg>',
  ];
  return `${parts.join('\n')}\n`;
}

type Scale = (value: number) => number;

function axis(low: number, high: number, scale: Scale, height: number): string[] {
  const powers = Array.from({ length: high - low + 1 }, (_, i) => 10 ** (low + i));
  return powers.flatMap((power) => {
    const x = round(scale(power));
    const stroke = power === 1 ? '#333' : '#ddd';
    return [
      `<line x1="${x}" y1="${topMargin - 4}" x2="${x}" y2="${height - bottom + 4}" stroke="${stroke}"/>`,
      text(
        x,
        height - 12,
        String(Number(power.toPrecision(1))),
        'text-anchor="middle" fill="#555"',
      ),
    ];
  });
}

function row(cell: CellSummary, top: number, scale: Scale): string[] {
  const { ratio, target, verdict } = cell;
  if (ratio === undefined) return [];
  const [from, to] = [scale(1), scale(ratio.median)].sort((a, b) => a - b) as [number, number];
  const [min, max] = [round(scale(ratio.min)), round(scale(ratio.max))];
  const middle = top + rowHeight / 2;
  const colour = verdict === 'missed' ? '#d1885a' : '#4a86c5';
  const parts = [
    text(left - 10, middle + 4, titleOf(cell), 'text-anchor="end"'),
    `<rect x="${round(from)}" y="${middle - bar / 2}" width="${round(to - from)}" height="${bar}" fill="${colour}"/>`,
    `<line x1="${min}" y1="${middle}" x2="${max}" y2="${middle}" stroke="#222"/>`,
    text(width - right + 12, middle + 4, `${number(ratio.median)} x`, 'font-weight="bold"'),
  ];
  if (target === undefined) return parts;
  const x = round(scale(target.ratio));
  return [
    ...parts,
    `<line x1="${x}" y1="${middle - 11}" x2="${x}" y2="${middle + 11}" stroke="#b00" stroke-width="2"/>`,
    text(width - right + 72, middle + 4, `goal ${target.ratio}`, 'fill="#b00"'),
  ];
}

function text(x: number, y: number, content: string, attributes: string): string {
  const escaped = content.replaceAll('&', '&amp;').replaceAll('<', '&lt;');
  return `<text x="${x}" y="${y}" ${attributes}>${escaped}</text>`;
}

function round(value: number): number {
  return Math.round(value * 10) / 10;
}
