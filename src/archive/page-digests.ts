import { crc32 } from 'node:zlib';
import type { Index } from '../base/ids.ts';

/** The count and a digest of the pages of a database. */
export interface DatabaseDigest {
  /** It has one character for each byte. */
  readonly name: string;
  readonly pages: number;
  /** CRC-32 of all pages. */
  readonly sum: number;
}

/** The databases of a server after an entry of the log, as they were in its memory. */
export interface ServerDigests {
  readonly index: Index;
  readonly databases: readonly DatabaseDigest[];
}

/** The digest of a database whose pages come in chunks. */
export async function digestOf(
  name: string,
  pages: number,
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): Promise<DatabaseDigest> {
  let sum = 0;
  for await (const chunk of chunks) sum = crc32(chunk, sum);
  return { name, pages, sum };
}

/** The name of a database that is not the same in both lists. Undefined: all are. */
export function firstDifference(
  some: readonly DatabaseDigest[],
  others: readonly DatabaseDigest[],
): string | undefined {
  // A server has one page for a database that is deleted, or whose first transaction is not complete.
  const [these, those] = [some, others].map(
    (list) =>
      new Map(
        list
          .filter(({ pages }) => pages > 1)
          .map(({ name, pages, sum }) => [name, `${pages} ${sum}`]),
      ),
  );
  return [...some, ...others].find(({ name }) => these?.get(name) !== those?.get(name))?.name;
}
