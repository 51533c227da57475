import { ByteStream } from '../../protocol/byte-stream.ts';
import { pageBytes } from '../../protocol/commands.ts';
import {
  headOf,
  headOfDatabase,
  readHead,
  readHeadOfDatabase,
} from '../../protocol/snapshot-content.ts';
import { deletedDatabasePage } from '../../vfs/page-one.ts';

/** Where a database lies in the contents of a snapshot. Its name is decoded as Latin-1. */
export type Place = readonly [name: string, offset: number, imageBytes: number, walBytes: number];

const deletedPage = deletedDatabasePage();

/** Encodes the header that precedes the pages at a place. */
export function headOfPlace([name, , imageBytes, walBytes]: Place): Buffer {
  return headOfDatabase({ name, pageCount: imageBytes / pageBytes }, walBytes);
}

/**
 * Passes on the contents of a snapshot, and calls `keeps` for each database that exists. One that is
 * not kept, or that an erasure has blanked, becomes the single page of a deleted database.
 */
export async function* keptDatabases(
  chunks: AsyncIterable<Uint8Array>,
  keeps: (place: Place) => boolean,
): AsyncGenerator<Buffer> {
  const stream = new ByteStream(chunks);
  try {
    const count = await readHead(stream);
    yield headOf(count);
    for (let i = 0, offset = headOf(count).length; i < count; i++) {
      const { imageBytes, name, walBytes } = await readHeadOfDatabase(stream);
      const head = headOfPlace([name, 0, imageBytes, walBytes]);
      const place: Place = [name, offset + head.length, imageBytes, walBytes];
      offset += head.length + imageBytes + walBytes;
      const pageOne = await stream.take(Math.min(pageBytes, imageBytes));
      const isDeleted = pageOne.equals(deletedPage);
      const isKept = isDeleted && walBytes === 0 ? imageBytes === pageBytes : keeps(place);
      if (isKept) yield* [head, pageOne];
      else yield* [headOfDatabase({ name, pageCount: 1 }), deletedPage];
      for (let left = imageBytes + walBytes - pageOne.length; left > 0; ) {
        const bytes = await stream.takeSome(left);
        left -= bytes.length;
        if (isKept) yield bytes;
      }
    }
  } finally {
    await stream.close();
  }
}

/** Passes on the contents of a snapshot, and adds the place of each database to `places`. */
export function notingPlaces(
  chunks: AsyncIterable<Uint8Array>,
  places: Place[],
): AsyncGenerator<Buffer> {
  return keptDatabases(chunks, (place) => places.push(place) > 0);
}

/**
 * Overwrites a database in a part of a snapshot: with the page of a deleted database, and then zeros.
 * @param partOffset where the part begins
 */
export function blank(
  part: Buffer,
  partOffset: number,
  [, offset, imageBytes, walBytes]: Place,
): void {
  const start = offset - partOffset;
  part.fill(0, Math.max(0, start), Math.min(part.length, start + imageBytes + walBytes));
  if (imageBytes > 0 && start > -pageBytes)
    deletedPage.copy(part, Math.max(0, start), Math.max(0, -start));
}
