import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { archivedEndAfterCrash } from '../../../../src/admin/offline/archived-end.ts';
import { rebuild } from '../../../../src/admin/offline/rebuild.ts';
import type { Archive } from '../../../../src/archive/format/archive.ts';
import { needsRestart } from '../../../../src/base/errors.ts';
import { nullLogger } from '../../../../src/base/logger.ts';
import { hasOtherVoters } from '../../../../src/cluster/members/identity/lost-state.ts';
import { prepareSelfRepair } from '../../../../src/cluster/members/integrity/self-repair.ts';
import { ownPage } from '../../../../src/cluster/scrub/lost-pages.ts';
import { loadInto } from '../../../../src/raft/load.ts';
import type { Entry, SnapshotMeta } from '../../../../src/raft/types.ts';
import { SqlStateMachine } from '../../../../src/replica/state-machine.ts';
import { StartFailure } from '../../../../src/runtime/process/start-failure.ts';
import { isDamage } from '../../../../src/server/repair-files.ts';
import { openPageFile } from '../../../../src/storage/checkpoint/open-page-file.ts';
import {
  encodeCommitNote,
  readCommitNote,
  writeCommitNote,
} from '../../../../src/storage/directory/commit-note.ts';
import { DataDirectory } from '../../../../src/storage/directory/directory.ts';
import { crc } from '../../../../src/storage/disk/crc.ts';
import type { Disk } from '../../../../src/storage/disk/disk.ts';
import { garblingUnreadable } from '../../../../src/storage/disk/read-errors.ts';
import { isStorageError } from '../../../../src/storage/errors.ts';
import { deltaCodec } from '../../../../src/storage/log/delta-codec.ts';
import type { DiskRaftStore } from '../../../../src/storage/raft-store.ts';
import { scrubDirectory } from '../../../../src/storage/scrub/scrub-directory.ts';
import { LostPageError } from '../../../../src/vfs/backing/page-source.ts';
import { sqlStateFormat } from '../../../../src/vfs/checkpoint/sql-state-format.ts';
import { PageStore } from '../../../../src/vfs/page-store.ts';
import { append, steppingClock, storeOn, vote } from '../../../storage/store-support.ts';
import { establishIdentity } from '../../../support/identity.ts';
import type { LocalCluster } from './local-cluster.ts';

export interface Place {
  readonly disk: Disk;
  readonly directory: string;
  /** Connects to the leader of the other members, if there are any. */
  readonly dial?;
  readonly archive?: Archive;
}

/** The settings of a server that is started with neither --id nor --address. */
const config = { address: '127.0.0.1:1', origins: { address: 'default' } };

/** Taking the lock would cost more than a whole run. */
function unlocked(path: string): DataDirectory {
  return new DataDirectory(path, undefined);
}

/** A store and a state machine, wired as in a server, but without threads or clients. */
export class LocalServer {
  readonly store: DiskRaftStore;
  readonly machine: SqlStateMachine;
  readonly #place: Place;
  /** The last entry applied, and the members. */
  meta: SnapshotMeta;
  awaitsAdmission = false;
  /** Set once the server has asked to be restarted. */
  damage: unknown;
  #term = 0;

  /** Starts on a directory that has no log yet. */
  static create(place: Place): Promise<LocalServer> {
    return new LocalServer(place, {}).#load();
  }

  /** Goes through the same steps as `Daemon.start`. Resolves to the error if the server refuses. */
  static async start(place: Place, verifiesAll = false): Promise<LocalServer | Error> {
    const first = await LocalServer.#attempt(place, { onLoss: 'refuse', verifiesAll });
    if (!isStorageError(first)) return first;
    const { dial, disk } = place;
    const directory = unlocked(place.directory);
    const isRebuilt = await rebuild(place, first.message).catch((error) => {
      if (!isDamage(error)) throw error;
    });
    const identity = await directory.identity();
    if (!isRebuilt && dial && identity) {
      const deps = { config, dial, directory, disk, identity, logger: nullLogger };
      await prepareSelfRepair(deps, first.message);
    }
    return LocalServer.#attempt(place, { onLoss: 'record', verifiesAll });
  }

  static async #attempt(place: Place, options): Promise<LocalServer | Error> {
    const { archive, disk } = place;
    const directory = unlocked(place.directory);
    let server: LocalServer | undefined;
    try {
      const identity = await establishIdentity(config, directory, disk, async () => {});
      const isMember = await hasOtherVoters(directory, identity);
      await directory.founding();
      const open = async () => archive;
      const end = !isMember && (await archivedEndAfterCrash(disk, directory.path, open));
      if (end) await writeCommitNote(directory.path, end);
      server = new LocalServer(place, { ...options, hasOtherVoters: isMember });
      return await server.#load();
    } catch (error) {
      await server?.stop().catch(() => {});
      if (isDamage(error) || error instanceof StartFailure) return error;
      throw error;
    }
  }

  /** Starts a member again on files that `start` has accepted, and has it follow the leader. */
  static async join(place: Place, cluster: LocalCluster): Promise<LocalServer> {
    const server = new LocalServer(place, { hasOtherVoters: true, verifiesAll: true });
    const { machine, store } = server;
    let restored: Promise<void> | undefined;
    const member = {
      store,
      machine: {
        apply: (entries) => machine.apply(entries),
        transition: (transition) => machine.transition(transition),
        restore: (snapshot) => {
          restored = machine.restore(snapshot, store.holdCheckpoint(snapshot.data));
          return restored;
        },
      },
      options: { committedBefore: readCommitNote(place.directory) },
      onApplied: ({ index, term }) => {
        server.meta = { index, term };
      },
    };
    await cluster.catchUp(member, () => server.damage !== undefined);
    await restored;
    return server;
  }

  private constructor(place: Place, options) {
    const { directory, disk } = place;
    this.#place = place;
    const onDamage = (error: unknown) => {
      if (!needsRestart(error)) throw error;
      if (!this.store.damageAtStart.hasLostPages) this.damage = error;
    };
    this.store = storeOn(disk, directory, {
      trailingEntries: 4,
      segmentBytes: 16 * 1024,
      spareSegments: 1,
      checkpointFromBytes: 0,
      keepsAppendNote: true,
      onDamagedMemory: onDamage,
      ...options,
    });
    this.machine = new SqlStateMachine({
      clock: steppingClock(),
      store: new PageStore({}, { pageChecksum: crc }),
      limits: { maxDatabases: 9, maxSpeculativeTransactions: 9, maxSpeculativePages: 99 },
      deltaCodec: deltaCodec(crc),
      openPageFile: (path) => openPageFile(disk, directory, path, onDamage),
      onStopped: () => {},
    });
  }

  async #load(): Promise<this> {
    const { machine, store } = this;
    const restore = (snapshot) => machine.restore(snapshot, store.holdCheckpoint(snapshot.data));
    const loaded = await loadInto({ restore }, store, sqlStateFormat);
    this.meta = loaded.snapshot;
    this.awaitsAdmission = loaded.awaitsAdmission === true;
    this.#term = loaded.vote.term;
    for (const entry of loaded.entries)
      if (entry.index > (this.meta?.index ?? 0)) this.#apply(entry);
    return this;
  }

  async write(entry: Entry): Promise<void> {
    while (this.#term < entry.term) await this.store.persist(vote(++this.#term));
    await this.store.persist(append(entry));
    this.#apply(entry);
    for (const [name, bytes] of encodeCommitNote(entry))
      writeFileSync(join(this.#place.directory, name), bytes);
  }

  #apply(entry: Entry): void {
    this.machine.apply([{ entry, ticket: undefined }]);
    this.meta = { ...this.meta, index: entry.index, term: entry.term };
  }

  /** Takes a snapshot, and waits for any full one that this starts. A failure is not fatal. */
  async snapshot(): Promise<void> {
    const data = this.machine.takeSnapshot();
    await this.store.writeSnapshot({ meta: this.meta, data }).catch(() => {});
    data.release();
    await this.untilIdle();
  }

  async untilIdle(): Promise<void> {
    while (this.store.isWritingSnapshot) await new Promise(setImmediate);
  }

  /** Scrubs the files and repairs them. Returns the number of damaged places. */
  async scrub(): Promise<number> {
    const { directory, disk } = this.#place;
    const damages = await this.store.missingFiles();
    for await (const one of scrubDirectory(garblingUnreadable(disk), directory)) damages.push(one);
    let needsSnapshot = false;
    for (const damage of damages) {
      const page = damage.kind === 'page' ? ownPage(this.machine, damage.page) : undefined;
      if ((await this.store.repair(damage, page)) === 'replacing') needsSnapshot = true;
    }
    if (needsSnapshot) await this.snapshot();
    return damages.length;
  }

  /** As `Daemon.saveDatabases` does before a restart. */
  async save(): Promise<void> {
    if (this.machine.stopped !== undefined) return;
    await this.store.repair({ kind: 'checkpoint', path: '', offset: undefined, what: '' });
    await this.snapshot();
  }

  /** Returns the file of each database that can be read in full. */
  read(): Map<string, Buffer> {
    const files = new Map<string, Buffer>();
    for (const [name, { database }] of this.machine.stopped ? [] : this.machine.replicas) {
      const { committed } = database;
      const pageAt = (_, at: number) =>
        Buffer.from(database.page(at + 1, committed) ?? Buffer.alloc(4096));
      try {
        files.set(name, Buffer.concat(Array.from({ length: committed.pageCount }, pageAt)));
      } catch (error) {
        if (!(error instanceof LostPageError)) throw error;
      }
    }
    return files;
  }

  stop(): Promise<void> {
    return this.store.close();
  }
}
