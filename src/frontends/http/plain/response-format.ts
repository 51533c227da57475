import { type RowFormat, rowFormats } from '../../../formats/row-printers.ts';
import type { Exchange } from '../exchange.ts';
import { malformed } from '../http-error.ts';

/** The `Content-Type` of each format. */
export const contentTypes: { readonly [Format in RowFormat]: string } = {
  json: 'application/json',
  arrays: 'application/json',
  csv: 'text/csv; charset=utf-8',
  spreadsheet: 'text/csv; charset=utf-8',
  table: 'text/plain; charset=utf-8',
};

/** The formats that `Accept` can select. If a wildcard matches several, the first one wins. */
const offers = [
  { format: 'json', ranges: ['application/json', 'application/*', '*/*'] },
  { format: 'csv', ranges: ['text/csv', 'text/*', '*/*'] },
  { format: 'table', ranges: ['text/plain', 'text/*', '*/*'] },
] as const;

/**
 * Returns the format selected by `?format=`, or else by the `Accept` header.
 * @throws HttpError
 */
export function formatOf({ query, request }: Exchange): RowFormat {
  const wanted = query.get('format')?.toLowerCase();
  if (wanted === undefined) return acceptedFormat(request.headers.accept);
  const format = rowFormats.find((name) => name === wanted);
  if (format !== undefined) return format;
  throw malformed(`"format" is one of ${rowFormats.join(', ')}`);
}

/**
 * Returns the format with the highest weight in an `Accept` header. Ties go to an exact type over a
 * wildcard, and then to the one listed first. If no format is acceptable, the client gets JSON.
 */
function acceptedFormat(header = '*/*'): RowFormat {
  if (header === '*/*' || header === 'application/json') return 'json';
  const listed = header.toLowerCase().split(',').map(parseRange);
  const candidates = offers.flatMap(({ format, ranges }) => {
    // The most specific range decides: `text/csv;q=0, */*` excludes CSV.
    for (const [vagueness, range] of ranges.entries()) {
      const position = listed.findIndex(({ name }) => name === range);
      if (position >= 0)
        return [{ format, vagueness, position, weight: listed[position]?.weight ?? 0 }];
    }
    return [];
  });
  const [best] = candidates
    .filter(({ weight }) => weight > 0)
    .sort((a, b) => b.weight - a.weight || a.vagueness - b.vagueness || a.position - b.position);
  return best?.format ?? 'json';
}

function parseRange(text: string): { readonly name: string; readonly weight: number } {
  const [name = '', ...parameters] = text.split(';').map((field) => field.trim());
  const weight = Number.parseFloat(parameters.find((one) => one.startsWith('q='))?.slice(2) ?? '');
  return { name, weight: Number.isNaN(weight) ? 1 : Math.min(weight, 1) };
}
