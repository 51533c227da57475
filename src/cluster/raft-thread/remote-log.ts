import type { MessagePort } from 'node:worker_threads';
import type { Index } from '../../base/ids.ts';
import type { CommittedRange } from '../../raft/committed-log.ts';
import type { Driver } from '../../raft/driver.ts';
import type { Snapshot, SnapshotMeta } from '../../raft/types.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import { Channel } from '../../runtime/rpc/channel.ts';
import { Parcel } from '../../runtime/rpc/parcel.ts';
import { type Remote, service } from '../../runtime/rpc/remote.ts';
import type { DiskRaftStore } from '../../storage/raft-store.ts';
import { borrowSnapshot, type LentSnapshot, lendSnapshot } from './lent-snapshot.ts';
import { type PackedEntries, packEntries, unpackEntries } from './packed-entries.ts';
import type { ReadRepair } from './read-repair.ts';
import { RetainedLog } from './retained-log.ts';

/**
 * The calls that the Raft thread serves for readers of its log. The methods of the same names in
 * `RemoteLog` document them.
 */
interface LogService {
  read(from: Index, maxBytes: number): Promise<Parcel<PackedRange>>;
  openSnapshot(): Promise<{ readonly meta: SnapshotMeta; readonly data: LentSnapshot } | undefined>;
  wantSnapshot(): void;
  retainFrom(index: Index): void;
}

type PackedRange = Omit<CommittedRange, 'entries'> & {
  readonly entries: PackedEntries | undefined;
};

const logService = service<LogService>('log');

/**
 * Lets another thread read the committed log and the snapshots until the port is closed. This costs
 * nothing while there are no requests.
 */
export function serveLog(
  port: MessagePort,
  driver: Driver,
  store: DiskRaftStore,
  repair: ReadRepair,
): void {
  const retained = new RetainedLog(driver, store);
  const channel = new Channel(port, nodeClock);
  port.on('close', () => channel.close(new Error('the reader of the log has ended')));
  channel.serve(logService, {
    async read(from, maxBytes) {
      const range = await driver.committed(from, maxBytes).catch(repair.failed);
      if (range === undefined) throw new Error('this server is still loading its log');
      const entries = range.entries ?? (await retained.read(from, maxBytes).catch(repair.failed));
      // The reader can get past an unreadable entry only with a snapshot that covers it.
      if (entries === undefined && from > 0 && from > (driver.status()?.snapshotIndex ?? from)) {
        driver.wantSnapshot();
      }
      const applied = entries?.map((entry) => ({ entry, ticket: undefined }));
      const packed = applied && packEntries(applied);
      return new Parcel(
        { ...range, entries: packed?.value },
        packed?.sizeBytes ?? 0,
        packed?.moves,
      );
    },
    wantSnapshot: () => driver.wantSnapshot(),
    retainFrom: (index) => store.retainForReader(index),
    async openSnapshot() {
      const snapshot = await driver.openSnapshot().catch(repair.failed);
      return (
        snapshot && {
          meta: snapshot.meta,
          data: lendSnapshot(channel, repair.watch(snapshot.data)),
        }
      );
    },
  });
}

/** The client side of `serveLog`. */
export class RemoteLog {
  /** The commit index as of the latest read. */
  commitIndex = 0;
  readonly #channel: Channel;
  readonly #log: Remote<LogService>;

  constructor(port: MessagePort) {
    this.#channel = new Channel(port, nodeClock);
    this.#log = this.#channel.remote(logService);
  }

  /**
   * Reads committed entries starting at `from` (see `committedFrom`). Rejects if Raft has not
   * started yet.
   */
  async read(from: Index, maxBytes: number): Promise<CommittedRange> {
    const { entries, ...range } = await this.#log.call('read', from, maxBytes);
    this.commitIndex = range.commitIndex;
    return { ...range, entries: entries && unpackEntries(entries).map(({ entry }) => entry) };
  }

  /** Requests a snapshot ahead of schedule. */
  wantSnapshot(): void {
    this.#log.tell('wantSnapshot');
  }

  /** Reports that the reader has no more use for the entries before `index`. */
  retainFrom(index: Index): void {
    this.#log.tell('retainFrom', index);
  }

  /**
   * Opens the latest snapshot on disk, or returns undefined if there is none. The caller must
   * release it.
   */
  async openSnapshot(): Promise<Snapshot | undefined> {
    const snapshot = await this.#log.call('openSnapshot');
    return snapshot && { meta: snapshot.meta, data: borrowSnapshot(this.#channel, snapshot.data) };
  }
}
