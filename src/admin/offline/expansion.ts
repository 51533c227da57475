import { join } from 'node:path';
import { assert } from '../../base/assert.ts';
import { UsageError, WireError } from '../../base/errors.ts';
import type { Index } from '../../base/ids.ts';
import {
  decodeCommand,
  encodeCommand,
  isAnnotatedCommand,
  type Page,
  transactionCountOf,
  withTransactionCount,
} from '../../protocol/commands.ts';
import { expandDelta } from '../../protocol/page-delta.ts';
import type { Entry, SnapshotData } from '../../raft/types.ts';
import { restoreDatabases } from '../../replica/snapshot-reader.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import { closedSegmentName } from '../../storage/directory/file-names.ts';
import { crc } from '../../storage/disk/crc.ts';
import { createDurably, type Disk, removeIfPresent } from '../../storage/disk/disk.ts';
import { deltaMarkerName } from '../../storage/log/delta-marker.ts';
import { encodeBatch, encodeSegment } from '../../storage/log/segment.ts';
import { closedSegments } from '../../storage/log/segment-names.ts';
import { isDelta } from '../../vfs/checkpoint/sql-state-format.ts';
import { claimedPageCount } from '../../vfs/page-one.ts';

/** The current contents of those pages of one database on which a delta is based. */
class Bases {
  readonly wanted = new Set<number>();
  readonly pages = new Map<number, Uint8Array>();
  #highest = 0;

  applyRemote(pages: readonly Page[]): void {
    for (const { content, number } of pages) {
      if (!this.wanted.has(number)) continue;
      this.pages.set(number, Buffer.from(content));
      this.#highest = Math.max(this.#highest, number);
    }
    const pageOne = pages.findLast(({ number }) => number === 1);
    const pageCount = pageOne === undefined ? this.#highest : claimedPageCount(pageOne.content);
    if (pageCount >= this.#highest) return;
    for (const number of this.pages.keys()) if (number > pageCount) this.pages.delete(number);
    this.#highest = pageCount;
  }
}

/**
 * Returns the entries that follow a snapshot, with whole pages instead of deltas. They must not
 * include parts.
 * @throws UsageError if a delta does not match
 */
export async function expandEntries(
  snapshot: SnapshotData | undefined,
  entries: readonly Entry[],
): Promise<Entry[]> {
  const databases = new Map<string, Bases>();
  const open = (name: string): Bases => {
    const bases = databases.get(name) ?? new Bases();
    databases.set(name, bases);
    return bases;
  };
  for (const { data } of entries.filter(isDelta)) {
    const command = decodeCommand(data);
    if (command.kind !== 'delta') continue;
    for (const { number } of command.groups.flatMap(({ pages }) => pages)) {
      open(command.name).wanted.add(number);
    }
  }
  if (databases.size === 0) return [...entries];
  if (snapshot !== undefined) await restoreDatabases(snapshot.chunks(), open, nodeClock);
  return entries.map((entry) => {
    try {
      return expandEntry(entry, open);
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      throw new UsageError(
        `entry ${entry.index} of the log cannot be converted (${error.message}): add C servers as new members instead`,
      );
    }
  });
}

function expandEntry(entry: Entry, open: (name: string) => Bases): Entry {
  const command = entry.type === 'command' ? decodeCommand(entry.data) : undefined;
  if (command?.kind === 'frames') open(command.name).applyRemote(command.pages);
  if (command?.kind !== 'delta') return entry;
  const { groups, name, time } = command;
  const bases = open(name);
  const pages = expandDelta(groups, (number) => bases.pages.get(number), crc);
  bases.applyRemote(pages);
  const data = encodeCommand({ kind: 'frames', name, time, truncate: 0, commit: true, pages });
  withTransactionCount(data, transactionCountOf(entry.data), isAnnotatedCommand(entry.data));
  return { ...entry, data };
}

/**
 * Replaces a closed log with `entries`, which are equivalent to all its entries after the snapshot
 * at index `covered`. Segments are replaced one at a time, so a crash leaves a valid log.
 */
export async function rewriteLog(
  disk: Disk,
  directory: string,
  covered: Index,
  entries: readonly Entry[],
): Promise<void> {
  const segments = closedSegments(await disk.list(directory)).sort((a, b) => a.first - b.first);
  const end = Math.max(covered, segments.at(-1)?.last ?? 0);
  assert(entries.length === end - covered, 'no entry is lost');
  for (const { first, last, name } of segments) {
    const from = Math.max(first, covered + 1) as Index;
    const [head, ...rest] = entries.filter(({ index }) => index >= from && index <= last);
    if (head !== undefined) {
      const temporary = join(directory, 'tmp-converted');
      await createDurably(disk, temporary, async (file) => {
        let offset = 0;
        for (const entry of [head, ...rest]) {
          const bytes = entry === head ? encodeSegment([entry]) : encodeBatch([entry]);
          await file.write(bytes, offset);
          offset += bytes.length;
        }
      });
      await disk.rename(temporary, join(directory, closedSegmentName(from, last)));
      await disk.syncDirectory(directory);
    }
    if (from === first) continue;
    await disk.remove(join(directory, name));
    await disk.syncDirectory(directory);
  }
  await removeIfPresent(disk, join(directory, deltaMarkerName));
}
