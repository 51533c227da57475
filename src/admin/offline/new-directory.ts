import type { DatabaseFiles } from '../../archive/restore/database-files.ts';
import { UsageError } from '../../base/errors.ts';
import type { Index, Term } from '../../base/ids.ts';
import { nullLogger } from '../../base/logger.ts';
import { openRaftStore } from '../../cluster/consensus/raft-storage.ts';
import { descendantName } from '../../protocol/cluster-lineage.ts';
import { headOf, headOfDatabase } from '../../protocol/snapshot-content.ts';
import type { Persist } from '../../raft/events.ts';
import type { Entry, SnapshotMeta, Vote } from '../../raft/types.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import { generatedServerId, isFresh, newClusterName } from '../../storage/directory/bootstrap.ts';
import { DataDirectory } from '../../storage/directory/directory.ts';
import { NodeDisk } from '../../storage/disk/node-disk.ts';

/** @throws UsageError if the directory already holds data */
export async function mustBeFresh(directory: string): Promise<void> {
  if (await isFresh(new NodeDisk(), directory)) return;
  throw new UsageError(`${directory} holds the data of a server: choose an empty directory`);
}

/**
 * Initializes the data directory of a new single-server cluster that contains these databases. Each
 * file is deleted once it has been copied, so that only one database at a time is stored twice.
 * @param archive the name of the archive that they come from
 */
export async function fillDataDirectory(
  path: string,
  address: string,
  databases: DatabaseFiles,
  archive: string,
): Promise<void> {
  const directory = await DataDirectory.open(path);
  try {
    await mustBeFresh(directory.path);
    const id = generatedServerId(address, process.hrtime.bigint());
    const servers = [{ id, address, role: 'voter' }] as const;
    await directory.writeIdentity({ id, address });
    await directory.writeFounding({
      cluster: descendantName(newClusterName(), archive),
      founders: [],
    });
    await directory.writeCluster(servers);
    await directory.markJoining(false);
    const index = 1 as Index;
    const term = 1 as Term;
    const meta = { index, term, configuration: { servers }, configurationIndex: index };
    // Write the snapshot with the databases last. Until it exists, the directory is still
    // considered empty, so an interrupted restore leaves no half-initialized server.
    await writeStore(directory.path, {
      meta,
      content: contentOf(databases.existing),
      vote: { term, votedFor: undefined },
    });
  } finally {
    await directory.close();
  }
}

/** The contents of a new store. */
interface StoreContents {
  readonly meta: SnapshotMeta;
  readonly content: AsyncIterable<Uint8Array>;
  readonly vote: Vote;
  /** The entries after the snapshot. */
  readonly entries?: AsyncIterable<Entry>;
}

/** Writes a vote, a snapshot and a log into a directory that has none. */
export async function writeStore(
  directory: string,
  { content, entries, meta, vote }: StoreContents,
): Promise<void> {
  const options = { directory, disk: 'node', trailingEntries: 0, autoRecovery: false } as const;
  const store = openRaftStore(options, nodeClock, nullLogger);
  const persist = (write: Partial<Persist>): Promise<void> =>
    store.persist({
      write: 1,
      vote: undefined,
      snapshot: undefined,
      truncateFrom: undefined,
      append: [],
      // biome-ignore lint/suspicious/noThenProperty: the interface has this name, and no code awaits this object
      then: [],
      ...write,
    });
  try {
    await store.load();
    // The vote is written twice, so that both of its files exist, and can replace older ones.
    await persist({ vote });
    await persist({ vote, snapshot: await store.receiveSnapshot(meta, content) });
    let append: Entry[] = [];
    for await (const entry of entries ?? []) {
      if (append.push(entry) < entriesAtOnce) continue;
      await persist({ append });
      append = [];
    }
    await persist({ append });
  } finally {
    await store.close();
  }
}

const entriesAtOnce = 64;

/** A database in a temporary file. */
interface StoredFile {
  readonly pageCount: number;
  chunks(): Iterable<Uint8Array>;
  remove(): void;
}

/** Yields the contents of a snapshot of these databases, and deletes each file once it is copied. */
export async function* contentOf(
  databases: ReadonlyMap<string, StoredFile>,
): AsyncGenerator<Uint8Array> {
  yield headOf(databases.size);
  for (const [name, file] of databases) {
    yield headOfDatabase({ name, pageCount: file.pageCount });
    yield* file.chunks();
    file.remove();
  }
}
