import { InvalidArgumentError, Option } from 'commander';
import { choice, integer } from '../../operations/settings/setting-kinds.ts';
import { parserOf } from '../shared-options.ts';
import { tableFormats } from './table.ts';

const namedDelimiters: Readonly<Record<string, string>> = {
  '\\t': '\t',
  tab: '\t',
  comma: ',',
  semicolon: ';',
  space: ' ',
};

/** The options of `dqlited import` for a file with rows: see `TableOptions`. */
export function tableOptions(): Option[] {
  const options = [
    new Option('--table <NAME>', 'add the rows to this table; it is created if there is none'),
    new Option('--format <FORMAT>', 'the format of the file')
      .choices(tableFormats)
      .argParser(parserOf(choice(tableFormats))),
    new Option('--encoding <NAME>', 'like utf-8, utf-16le or windows-1250'),
    new Option('--delimiter <CHARACTER>', 'what separates the cells, like ";" or tab').argParser(
      parseDelimiter,
    ),
    new Option('--decimal <MARK>', 'the decimal mark: "." or ","').argParser(
      parserOf(choice(['.', ','])),
    ),
    new Option('--skip <LINES>', 'the number of lines above the header').argParser(
      parserOf(integer('LINES', 0, 1_000_000_000)),
    ),
    new Option('--header', 'the first line has the names of the columns'),
    new Option('--no-header', 'the first line is a row'),
    new Option('--null <TEXT>', 'a cell with this text is NULL, like NA or ""'),
  ];
  return options.map((option) =>
    option.helpGroup('Rows of CSV, TSV, JSON or JSON Lines (what you leave out is detected):'),
  );
}

function parseDelimiter(text: string): string {
  const delimiter = Object.hasOwn(namedDelimiters, text) ? namedDelimiters[text] : text;
  if (delimiter !== undefined && /^[^"\r\n\ufeff]$/u.test(delimiter)) return delimiter;
  throw new InvalidArgumentError('It must be one character other than a quote, or tab.');
}
