/**
 * What a marker stands for: the value in a batch of rows, the name of a table or column, or a
 * literal that occurs only in a statement.
 */
export type MarkerKind = 'row' | 'name' | 'literal';

const kinds: readonly MarkerKind[] = ['row', 'name', 'literal'];
const marker = /zq\d{4}[rnl]\d{5}/g;
const markerInHex = /7a71(?:3\d){4}(?:72|6e|6c)(?:3\d){5}/gi;
const base64 = /[\w+/-]{16,}/g;

export const markerLength = 12;

let serial = 0;

/** Returns a new marker, such as `zq0007r00123`. It is a valid identifier in SQL. */
export function newMarker(lifetimeId: number, kind: MarkerKind): string {
  return `zq${String(lifetimeId).padStart(4, '0')}${kind[0]}${String(++serial).padStart(5, '0')}`;
}

/** Returns the id of the lifetime that made the marker, and the marker's kind and serial number. */
export function partsOf(text: string) {
  const kind = kinds.find(([letter]) => letter === text[6]) as MarkerKind;
  return { lifetimeId: Number(text.slice(2, 6)), kind, serial: Number(text.slice(7)) };
}

/** Finds the markers in an answer, also those in hexadecimal, or in base64 at any alignment. */
export function markersIn(text: string): Set<string> {
  const found = new Set(text.match(marker));
  for (const hex of new Set(text.match(markerInHex))) found.add(String(Buffer.from(hex, 'hex')));
  for (const run of new Set(text.match(base64))) {
    for (const shift of [0, 1, 2, 3]) {
      const decoded = Buffer.from(run.slice(shift), 'base64').toString('latin1');
      for (const one of decoded.match(marker) ?? []) found.add(one);
    }
  }
  return found;
}

/** Returns a text that has all strings and bytes of a decoded answer. */
export function textOf(value: unknown): string {
  if (value instanceof Uint8Array) return Buffer.from(value).toString('latin1');
  if (typeof value !== 'object' || value === null) return String(value);
  return Object.entries(value).flat().map(textOf).join(' ');
}
