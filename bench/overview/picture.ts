import { advantageOver, type Results, roundsOf, short } from './page.ts';
import { type Question, questions } from './questions.ts';

const WIDTH = 900;
const LEFT = 270;
const RIGHT = 70;
const TOP = 84;
const BAR = 13;
const GAP = 12;
const BOTTOM = 30;
/** A colour-blind-friendly palette for a white background. */
const colours = ['#8a6bb1', '#d1885a', '#4a86c5', '#5a9e6f'];

/**
 * Returns an SVG bar chart of the factor by which dqlited (the first of `results.servers`)
 * outperforms each other server, on a logarithmic scale.
 */
export function pictureOf(results: Results): string {
  const [ours = '', ...others] = results.servers;
  const groups = questions.flatMap((question) => {
    const bars = others.flatMap((other, i) => {
      const ratio = advantageOver(other, question, results);
      return ratio === undefined ? [] : [{ ratio, colour: colours[i] ?? '#000' }];
    });
    return bars.length === 0 ? [] : [{ question, bars }];
  });
  const ends = groups.flatMap(({ bars }) => bars.flatMap(({ ratio }) => [ratio.min, ratio.max]));
  const low = Math.floor(Math.log10(Math.min(0.5, ...ends)));
  const high = Math.ceil(Math.log10(Math.max(2, ...ends)));
  const scale = (value: number): number =>
    round(LEFT + ((Math.log10(value) - low) / (high - low)) * (WIDTH - LEFT - RIGHT));
  let top = TOP;
  const rows = groups.flatMap((group) => {
    const drawn = groupOf(group, top, scale);
    top += group.bars.length * BAR + GAP;
    return drawn;
  });
  const height = top + BOTTOM;
  const title = `How many times better ${ours} is than other servers`;
  const under = `three servers on one machine, medians and spread of ${roundsOf(results)} paired rounds; left of 1 the other server is better`;
  return `${[
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${height}" font-family="sans-serif" font-size="13">`,
    `<title>${title}</title>`,
    `<rect width="${WIDTH}" height="${height}" fill="#fff"/>`,
    text(12, 24, title, 'font-size="17" font-weight="bold"'),
    text(12, 44, under, 'fill="#555"'),
    ...legend(others),
    ...axis({ low, high }, scale, height),
    ...rows,
    '</svg>',
  ].join('\n')}\n`;
}

type Scale = (value: number) => number;

interface Group {
  readonly question: Question;
  readonly bars: readonly {
    readonly ratio: { readonly median: number; readonly min: number; readonly max: number };
    readonly colour: string;
  }[];
}

function groupOf({ question, bars }: Group, top: number, scale: Scale): string[] {
  const middle = top + (bars.length * BAR) / 2;
  const rows = bars.flatMap(({ ratio, colour }, i) => {
    const y = top + i * BAR;
    const [from, to] = [scale(1), scale(ratio.median)].sort((a, b) => a - b) as [number, number];
    const right = Math.max(to, scale(ratio.max)) + 6;
    return [
      `<rect x="${from}" y="${y + 1}" width="${round(to - from)}" height="${BAR - 3}" fill="${colour}"/>`,
      `<line x1="${scale(ratio.min)}" y1="${y + 6}" x2="${scale(ratio.max)}" y2="${y + 6}" stroke="#222"/>`,
      text(right, y + 10, short(ratio.median), 'font-size="11"'),
    ];
  });
  return [text(LEFT - 14, middle + 4, question.title, 'text-anchor="end"'), ...rows];
}

function legend(others: readonly string[]): string[] {
  let x = 12;
  return others.flatMap((other, i) => {
    const at = x;
    x += 36 + other.length * 7;
    return [
      `<rect x="${at}" y="56" width="11" height="11" fill="${colours[i]}"/>`,
      text(at + 16, 66, other, ''),
    ];
  });
}

function axis({ low, high }: { low: number; high: number }, scale: Scale, height: number) {
  return Array.from({ length: high - low + 1 }, (_, i) => 10 ** (low + i)).flatMap((power) => {
    const x = scale(power);
    return [
      `<line x1="${x}" y1="${TOP - 6}" x2="${x}" y2="${height - BOTTOM + 2}" stroke="${power === 1 ? '#333' : '#ddd'}"/>`,
      text(x, height - 10, short(power), 'text-anchor="middle" fill="#555"'),
    ];
  });
}

function text(x: number, y: number, content: string, attributes: string): string {
  const escaped = content.replaceAll('&', '&amp;').replaceAll('<', '&lt;');
  return `<text x="${x}" y="${y}" ${attributes}>${escaped}</text>`;
}

function round(value: number): number {
  return Math.round(value * 10) / 10;
}
