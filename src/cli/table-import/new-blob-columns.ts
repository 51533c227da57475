import { UsageError } from '../../base/errors.ts';
import { namedBlobIn } from './declared-column.ts';
import { type FileTable, MisleadingSample, type Row, type TableOptions } from './table.ts';

type Encoding = Parameters<typeof namedBlobIn>[1];

/** What the values of a new column show about it. */
interface Evidence {
  readonly name: string;
  /** Whether every value is valid in the encoding. */
  isValid: boolean;
  isEmpty: boolean;
  /** Whether a value ends in `=`, which tells base64 from words such as John. */
  isPadded: boolean;
}

/**
 * Applies `--blobs` to a table that is yet to be created, and so has no declared types that say
 * which columns are meant. This reads the whole file.
 * @throws UsageError if the values do not say so either
 */
export async function withBlobColumns(
  table: FileTable,
  { blobs }: TableOptions,
): Promise<FileTable> {
  if (blobs === undefined || blobs === 'text') return table;
  const columns = await evidenceOf(table, blobs);
  const valid = columns.filter(({ isEmpty, isValid }) => isValid && !isEmpty);
  // An empty column may be the one that is meant.
  const isOnly = valid.length === 1 && !columns.some(({ isEmpty }) => isEmpty);
  const chosen = isOnly ? valid : valid.filter(({ isPadded }) => isPadded);
  const ambiguous = valid.filter((one) => !chosen.includes(one)).map(({ name }) => name);
  const problem = `the values in ${ambiguous.join(', ')} may be ${blobs} or plain text`;
  const remedy = 'create the table first, and declare the columns with blobs as BLOB';
  if (chosen.length === 0 && ambiguous.length > 0) throw new UsageError(`${problem}: ${remedy}`);
  const warnings = ambiguous.length > 0 ? [`${problem}, and were stored as text: ${remedy}`] : [];
  if (valid.length === 0) warnings.push(`--blobs had no effect, because no column holds ${blobs}`);
  const isBlob = columns.map((one) => chosen.includes(one));
  const decoded = (row: Row): Row =>
    row.map((value, at) => {
      if (!isBlob[at] || value?.type !== 'text') return value;
      const blob = namedBlobIn(String(value.value), blobs);
      if (blob === undefined) throw new MisleadingSample();
      return blob;
    });
  return {
    columns: table.columns.map((one, at) => (isBlob[at] ? { ...one, type: 'BLOB' } : one)),
    findings: [...table.findings, ...chosen.map(({ name }) => `${blobs} in ${name}`)],
    firstConvertedIn: (line) => table.firstConvertedIn(line),
    report: () => [...table.report(), ...warnings],
    async *chunks() {
      for await (const chunk of table.chunks()) yield { ...chunk, rows: chunk.rows.map(decoded) };
    },
  };
}

async function evidenceOf(table: FileTable, encoding: Encoding): Promise<Evidence[]> {
  const columns = table.columns.map(({ name }) => ({
    name,
    isValid: true,
    isEmpty: true,
    isPadded: false,
  }));
  for await (const { rows } of table.chunks()) {
    for (const row of rows) {
      for (const [at, column] of columns.entries()) {
        const value = row[at];
        if (!column.isValid || value === undefined || value.type === 'null') continue;
        const text = value.type === 'text' ? String(value.value) : undefined;
        column.isValid = text !== undefined && namedBlobIn(text, encoding) !== undefined;
        column.isEmpty &&= text === '';
        column.isPadded ||= text?.endsWith('=') === true;
      }
    }
  }
  return columns;
}
