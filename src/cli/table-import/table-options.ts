import { InvalidArgumentError, Option } from 'commander';
import { choice, integer } from '../../settings/setting-kinds.ts';
import { parserOf } from '../shared-options.ts';
import { blobEncodings, type ThousandsMark, tableFormats, thousandsMarks } from './table.ts';

const namedDelimiters: Readonly<Record<string, string>> = {
  '\\t': '\t',
  tab: '\t',
  comma: ',',
  semicolon: ';',
  space: ' ',
};

/** Returns the `dqlited import` options for loading rows into a table. See `TableOptions`. */
export function tableOptions(): Option[] {
  const options = [
    new Option('--table <NAME>', 'load the rows into this table, creating it if necessary'),
    new Option('--format <FORMAT>', 'the format of the file')
      .choices(tableFormats)
      .argParser(parserOf(choice(tableFormats))),
    new Option(
      '--encoding <NAME>',
      'the character encoding, such as utf-8, utf-16le or windows-1250',
    ),
    new Option('--delimiter <CHARACTER>', 'the cell delimiter, such as ";", tab or none').argParser(
      parseDelimiter,
    ),
    new Option('--quote <CHARACTER>', 'the quote character, or "none"').argParser(parseQuote),
    new Option('--quoted-text', 'a quoted cell, such as "12", makes a new column TEXT'),
    new Option('--spaced', 'drop the space after each delimiter'),
    new Option('--no-spaced', 'a space after a delimiter is part of the cell'),
    new Option('--decimal <MARK>', 'the decimal mark: "." or ","').argParser(
      parserOf(choice(['.', ','])),
    ),
    new Option(
      '--thousands <MARK>',
      `the thousands separator: ".", ",", "'", space or none`,
    ).argParser(parseThousands),
    new Option('--skip <LINES>', 'the number of lines above the header').argParser(
      parserOf(integer('LINES', 0, 1_000_000_000)),
    ),
    new Option('--skip-footer <LINES>', 'the number of lines below the last row').argParser(
      parserOf(integer('LINES', 0, 1_000_000_000)),
    ),
    new Option('--header', 'the first line holds the column names'),
    new Option('--no-header', 'the first line is a row'),
    new Option('--null <TEXT>', 'the text that represents NULL, such as NA or ""'),
    new Option('--blobs <ENCODING>', 'the encoding of the values for a BLOB column')
      .choices(blobEncodings)
      .argParser(parserOf(choice(blobEncodings))),
    new Option('--no-convert', 'store booleans like t and encoded blobs as written'),
    new Option('--dry-run', 'show the dialect, the column types and the first rows; load nothing'),
  ];
  return options.map((option) =>
    option.helpGroup('CSV, TSV, JSON and JSON Lines options (detected automatically if omitted):'),
  );
}

function parseQuote(text: string): string {
  if (text === '' || text.toLowerCase() === 'none') return 'none';
  if (text.length === 1 && text.trim() !== '') return text;
  throw new InvalidArgumentError('It must be one character, or none.');
}

function parseThousands(text: string): ThousandsMark {
  const name = text === '' ? 'none' : text.replace(/^\s$/, 'space').replace('’', "'").toLowerCase();
  const mark = thousandsMarks.find((one) => one === name);
  if (mark !== undefined) return mark;
  throw new InvalidArgumentError(`It must be ".", ",", "'", space or none.`);
}

function parseDelimiter(text: string): string {
  if (text === 'none') return text;
  const delimiter = Object.hasOwn(namedDelimiters, text) ? namedDelimiters[text] : text;
  if (delimiter !== undefined && /^[^"\r\n\ufeff]$/u.test(delimiter)) return delimiter;
  throw new InvalidArgumentError('It must be one character other than a quote, or tab or none.');
}
