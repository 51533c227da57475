import { crc32 } from 'node:zlib';
import type { Index } from '../../base/ids.ts';

/** The page count and checksum of a database. */
export interface DatabaseDigest {
  /** The database name, decoded as Latin-1. */
  readonly name: string;
  readonly pages: number;
  /** CRC-32 of all pages. */
  readonly sum: number;
}

/** The digests of a server's in-memory databases as of a log index. */
export interface ServerDigests {
  readonly index: Index;
  readonly databases: readonly DatabaseDigest[];
}

/** Computes the digest of a database from its pages, supplied in chunks. */
export async function digestOf(
  name: string,
  pages: number,
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): Promise<DatabaseDigest> {
  let sum = 0;
  for await (const chunk of chunks) sum = crc32(chunk, sum);
  return { name, pages, sum };
}

/**
 * Returns the name of a database that differs between the two lists, or undefined if they match.
 */
export function firstDifference(
  some: readonly DatabaseDigest[],
  others: readonly DatabaseDigest[],
): string | undefined {
  // Ignore single-page databases, because a server keeps one page even for a database that has been
  // deleted or is still receiving its first transaction.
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
