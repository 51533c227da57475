import { counted } from '../../base/trace.ts';
import type { LineRange } from './csv-records.ts';

/** Why lines were skipped. */
export type SkipReason = 'title' | 'empty' | 'footer' | '--skip' | '--skip-footer';

/** The report lists at most this many ranges per reason, which bounds its memory. */
const maxRanges = 1000;
/** The report quotes at most this many lines of a title or footer, truncated to this length. */
const maxExcerptLines = 10;
const maxExcerptLength = 100;

interface Skipped {
  count: number;
  /** The number of lines covered by `ranges`. */
  listed: number;
  readonly ranges: [first: number, last: number][];
  excerpt?: readonly string[];
}

/** Records whether each line of a file was the header, part of a row, or skipped. */
export class LineAccount {
  headerLines = 0;
  rowLines = 0;
  rows = 0;
  readonly #skipped = new Map<SkipReason, Skipped>();

  /** Lines must be given in ascending order for each reason. An empty range is ignored. */
  skip(reason: SkipReason, first: number, last: number): void {
    const count = last - first + 1;
    if (count <= 0) return;
    const skipped = this.#skipped.get(reason) ?? { count: 0, listed: 0, ranges: [] };
    this.#skipped.set(reason, skipped);
    skipped.count += count;
    const previous = skipped.ranges.at(-1);
    if (previous?.[1] === first - 1) previous[1] = last;
    else if (skipped.ranges.length < maxRanges) skipped.ranges.push([first, last]);
    else return;
    skipped.listed += count;
  }

  /**
   * Reads the first lines of the title and the footer, so that the user can see what was skipped.
   */
  async addExcerpts(read: (range: LineRange) => Promise<string[]>): Promise<void> {
    for (const [reason, skipped] of this.#skipped) {
      if (reason === 'empty') continue;
      const [first = 0] = skipped.ranges[0] ?? [];
      const [, end = 0] = skipped.ranges.at(-1) ?? [];
      const last = Math.min(end, first + maxExcerptLines - 1);
      const excerpt = (await read({ first, last })).flatMap((text, i) => {
        const cut = text.length > maxExcerptLength ? `${text.slice(0, maxExcerptLength)}…` : text;
        return /[^\s,;|]/.test(text) ? `  ${first + i}: ${cut}` : [];
      });
      skipped.excerpt = last < end ? [...excerpt, '  …'] : excerpt;
    }
  }

  /** Lists the skipped lines, followed by totals for the whole file. */
  report(): string[] {
    let skippedLines = 0;
    const lines = [...this.#skipped].flatMap(
      ([reason, { count, excerpt = [], listed, ranges }]) => {
        skippedLines += count;
        const numbers = ranges.map(([first, last]) =>
          first === last ? first : `${first}-${last}`,
        );
        const more = count > listed ? ` and ${count - listed} more` : '';
        return [
          `skipped ${count === 1 ? 'line' : 'lines'} ${numbers.join(', ')}${more} (${reason})`,
          ...excerpt,
        ];
      },
    );
    const total = counted(this.headerLines + this.rowLines + skippedLines, 'line');
    const rows = `${this.rowLines} in ${counted(this.rows, 'row')}`;
    return [
      ...lines,
      `${total}: ${this.headerLines} in the header, ${rows}, ${skippedLines} skipped`,
    ];
  }
}
