import { type Allocate, encodeCommand, pageBytes } from '../protocol/commands.ts';
import { type ChangedPage, type DeltaCodec, encodeDelta } from '../protocol/page-delta.ts';
import type { CapturedPage } from '../vfs/files/paged-database.ts';
import type { Database } from '../vfs/versions/database.ts';
import type { Version } from '../vfs/versions/version.ts';

/** An entry with more new pages than this is a bulk load, which compression would slow down. */
export const maxNewPages = 32;
/** A delta must be this much smaller than its pages to justify reading the bases on every server. */
export const maxShareOfPages = 3 / 4;

/**
 * Encodes changed pages as a `delta` command. Returns undefined if they should be logged whole.
 * @param before the version that the preceding log entries produce
 * @param transactions the pages of each transaction. No page may appear twice
 */
export function deltaCommand(
  database: Database,
  before: Version,
  transactions: readonly (readonly CapturedPage[])[],
  codec: DeltaCodec,
  allocate: Allocate,
): Buffer | undefined {
  // Servers differ in how they represent a database that is new or deleted, so it is no base.
  if (before.pageCount === 1) return undefined;
  const withBase = ({ checksum, content, number }: CapturedPage): ChangedPage => {
    return { number, content, checksum, base: residentPage(database, number, before) };
  };
  const changed = transactions.map((pages) => pages.map(withBase));
  const pages = changed.flat();
  if (pages.filter(({ base }) => base === undefined).length > maxNewPages) return undefined;
  const groups = encodeDelta(changed, codec);
  const blockBytes = groups.reduce((sum, { block }) => sum + block.length, 0);
  if (blockBytes >= pages.length * pageBytes * maxShareOfPages) return undefined;
  return encodeCommand({ kind: 'delta', name: database.name, time: 0n, groups }, allocate);
}

/** Returns a page if it is intact and in memory. Proposing must not wait for the disk, or evict. */
function residentPage(
  database: Database,
  number: number,
  version: Version,
): Uint8Array | undefined {
  const { memory } = database.store;
  const slot = database.slotOf(number, version);
  if (slot === 0 || memory.slots.frameOf(slot) === 0) return undefined;
  const page = memory.page(slot);
  return memory.checksums?.isIntact(slot, page) === false ? undefined : page;
}
