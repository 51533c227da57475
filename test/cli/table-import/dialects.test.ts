// Plan: long, shared-servers

import { isDeepStrictEqual } from 'node:util';
import t from 'tap';
import { seededRandom } from '../../../src/base/random.ts';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { importerFor } from './importer.ts';

t.setTimeout(600_000);

const { load } = await importerFor(t);

const words = ['tea', 'Müller', 'café au lait', 'a, b', 'x; y', '12"', '"Blue" one', 'p|q', "it's"];
const breaks = ['two\nlines', 'a\r\nb', 'tab\there', 'end\r', '"', '""'];
const titles = [
  ['Account statement'],
  ['Account:', 'Giro'],
  ['Prices, as of May'],
  ['From:', '01.01.2026'],
  [],
];
const footers = [
  ['Closing balance:', '1.300,00 EUR'],
  ['Total', '12'],
  ['Source: our own figures'],
];

/**
 * Generates a random table and writes it in a random dialect. Also returns the flags that describe
 * the file.
 */
function randomFile(random) {
  const pick = (list) => list[random.int(0, list.length - 1)];
  const chance = (percent) => random.int(1, 100) <= percent;
  const some = (max, make) => Array.from({ length: random.int(0, max) }, make);
  const delimiter = pick([',', ';', '\t', '|']);
  const decimal = pick(['.', ',']);
  const thousands = pick(['none', 'none', decimal === '.' ? ',' : '.', "'"]);
  const quoting = pick(['minimal', 'minimal', 'all', ...(delimiter === '\t' ? ['none'] : [])]);
  const spaced = delimiter !== '\t' && chance(15);
  const isPadded = chance(30);
  const grouped = (digits) =>
    thousands === 'none' ? digits : digits.replace(/\B(?=(\d{3})+$)/g, thousands);
  const texts = quoting === 'none' ? [...words, '"Open', '"Open'] : [...words, ...breaks];
  const signed = (isNegative, amount) => (isNegative ? `-${amount}` : amount);
  // Limit some files to integers below a million. Those have at most one thousands separator, which
  // the importer could also read as a decimal point.
  const maxDigits = pick([5, 8]);
  const kinds = {
    integer: () => {
      const size = random.int(1, 10 ** random.int(1, maxDigits));
      const isNegative = chance(30);
      return [BigInt(isNegative ? -size : size), signed(isNegative, grouped(String(size)))];
    },
    real: () => {
      const [whole, cents] = [random.int(0, 10 ** random.int(1, 7)), random.int(10, 99)];
      const isNegative = chance(30);
      const amount = `${grouped(String(whole))}${decimal}${cents}`;
      return [Number(`${isNegative ? '-' : ''}${whole}.${cents}`), signed(isNegative, amount)];
    },
    text: () => Array(2).fill(`${pick(texts)}${pick(['', ' x'])}`),
    date: () => Array(2).fill(`${random.int(10, 28)}.01.2026`),
  };
  const choices = pick([Object.keys(kinds), Object.keys(kinds), ['text', 'integer']]);
  const types = Array.from({ length: random.int(3, 6) }, () => pick(choices));
  const names = types.map((type, i) => `${type} ${'abcdef'[i]}`);
  const cells = Array.from({ length: chance(2) ? 2500 : random.int(2, 12) }, (_, row) =>
    types.map((type, i) => {
      if (row < 2 || i === 0 || !chance(10)) return kinds[type]();
      return [type === 'integer' || type === 'real' ? null : '', ''];
    }),
  );
  const field = (text) => {
    const needsQuotes = quoting === 'all' || /["\r\n]/.test(text) || text.includes(delimiter);
    return needsQuotes && quoting !== 'none' ? `"${text.replaceAll('"', '""')}"` : text;
  };
  const line = (row) =>
    (isPadded ? types.map((_, i) => row[i] ?? '') : row)
      .map(field)
      .join(delimiter + (spaced ? ' ' : ''));
  const above = chance(50) ? some(12, () => pick(titles)) : [];
  const wideFooter = [
    ['Exported by', 'Date', ...types.map((_, i) => `Filter ${'abcdef'[i]}`)],
    ['admin', '2026-01-01', ...types.map(() => 'none')],
  ];
  const hasWideFooter = !isPadded && chance(20);
  const below = hasWideFooter ? [[], ...wideFooter] : chance(40) ? [[], pick(footers)] : [];
  const spread = cells.flatMap((row, i) => (i > 0 && chance(3) ? [[], row] : [row]));
  const body = spread.map((row) => row.map(([, text]) => text));
  const newline = pick(['\n', '\r\n']);
  const text = [...above, names, ...body, ...below].map(line).join(newline) + pick(['', newline]);
  const encoding = pick(['utf-8', 'utf-8', 'utf-16le', 'windows-1252']);
  const mark = encoding === 'utf-16le' || (encoding === 'utf-8' && chance(30)) ? '\ufeff' : '';
  const bytes = Buffer.from(mark + text, encoding === 'windows-1252' ? 'latin1' : encoding);
  const flags = {
    '--delimiter': { delimiter },
    '--decimal': { decimal },
    '--thousands': { thousands },
    '--quote': { quote: quoting === 'none' ? 'none' : '"' },
    '--skip': { skip: above.length },
    '--skip-footer': { skipFooter: below.length },
    '--header': { header: true },
  };
  const rows = cells.map((row) => row.map(([value]) => value));
  // As documented, the importer reads the dot in 12.500 as a decimal point, and keeps 1.250.000 as
  // text, unless the same column shows that dots separate thousands. If an integer column may not,
  // pass the separator explicitly.
  const lacksEvidence =
    thousands === '.' &&
    types.some((type, i) => {
      const dots = new Set(
        cells
          .map((row) => row[i][1])
          .filter(Boolean)
          .map((cell) => cell.split('.').length - 1),
      );
      return type === 'integer' && (dots.has(2) ? dots.size === 1 : dots.has(1));
    });
  const given = {
    ...(lacksEvidence && { thousands }),
    ...(encoding === 'windows-1252' && { encoding }),
  };
  return { bytes, flags, given, hasWideFooter, names, rows, text };
}

t.test(
  'a random table in a random dialect loads exactly, at once or with the flags that the errors name',
  async (t) => {
    const first = testSeed;
    const count = numberSetting('DIALECT_SEEDS', { short: 75, full: 75, nightly: 600 });
    let [ordinary, unaided] = [0, 0];
    for (let seed = first; seed < first + count; seed++) {
      const { bytes, flags, given, hasWideFooter, names, rows, text } = randomFile(
        seededRandom(seed),
      );
      let options = given;
      let result = await load(bytes, options);
      // Count how many files import without flags. Leave out those with a footer wider than the
      // table: it could be a second table, so the importer is right to ask for a flag.
      if (!hasWideFooter) ordinary++;
      if (!hasWideFooter && result.error === undefined) unaided++;
      while (result.error !== undefined) {
        const named = result.error.match(/--[a-z-]+/g) ?? [];
        const more = Object.assign({ ...options }, ...named.map((flag) => flags[flag]));
        if (isDeepStrictEqual(more, options)) break;
        options = more;
        result = await load(bytes, options);
      }
      const lineCount = text.replace(/\n$/, '').split('\n').length;
      const isExact = isDeepStrictEqual([result.names, result.rows], [names, rows]);
      if (!(isExact && result.said.includes(`\n${lineCount} lines: `))) {
        const shown = JSON.stringify([text.slice(0, 600), options, result.error ?? result.said]);
        t.fail(`TEST_SEED=${seed}: ${shown}`, { diagnostic: false });
      }
    }
    // More than half of the files must import without flags. Skip this check for fewer than 100
    // seeds, which are too few for a meaningful ratio.
    t.ok(count < 100 || unaided > 0.5 * ordinary, `${unaided} of ${ordinary} files needed no flag`);
  },
);
