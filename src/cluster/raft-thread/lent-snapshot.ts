import type { FiledChanges } from '../../pages/checkpoint-port.ts';
import type { EntryName } from '../../protocol/log.ts';
import { bytesOfPart, type SharedPart, sizeOfPart } from '../../pages/page-slice.ts';
import type { SnapshotData } from '../../raft/types.ts';
import type { Channel } from '../../threads/channel.ts';
import { borrowData, type LentData, lendData } from '../../threads/lent-data.ts';
import { Parcel, parcelOfBytes } from '../../threads/parcel.ts';
import type { Address, Lendable } from '../../threads/remote.ts';

/** A snapshot for the other thread, which releases it. See `SnapshotData`. */
export interface LentSnapshot {
  readonly lease: Address<SnapshotSource>;
  readonly sizeBytes: number;
  readonly knowsChanges: boolean;
  readonly places: SnapshotData['places'];
}

/** What to read. Undefined: the whole content. */
type Changes = { readonly since: EntryName | undefined } | undefined;

interface SnapshotSource extends Lendable {
  read(changes: Changes): AsyncIterable<Parcel<Uint8Array | SharedPart>>;
  filed(changes: LentData<FiledChanges>): void;
}

/** How many bytes of a snapshot may be on their way between the threads. */
const creditBytes = 8 * 1024 * 1024;

/** @param ownsChunks nobody else uses the memory of the snapshot's chunks: it moves to the other thread */
export function lendSnapshot(
  channel: Channel,
  data: SnapshotData,
  ownsChunks = false,
): LentSnapshot {
  const lease = channel.lend<SnapshotSource>({
    async *read(changes) {
      const chunks =
        data.sharedParts?.(changes) ??
        (changes === undefined ? data.chunks() : data.changesSince?.(changes.since));
      const isOwn = ownsChunks || changes !== undefined || data.sharedParts !== undefined;
      for await (const chunk of chunks ?? []) {
        if (chunk instanceof Uint8Array) yield parcelOfBytes(chunk, isOwn);
        else yield new Parcel(chunk, sizeOfPart(chunk));
      }
    },
    filed(lent) {
      const changes = borrowData(channel, lent);
      if (data.filed === undefined) changes.release();
      else data.filed(changes);
    },
    release: () => data.release(),
  });
  const { changesSince, places, sizeBytes } = data;
  return { lease, sizeBytes, knowsChanges: changesSince !== undefined, places };
}

/** The snapshot of the other thread. Its chunks arrive as they were sent: none is divided or joined. */
export function borrowSnapshot(channel: Channel, lent: LentSnapshot): SnapshotData {
  const source = channel.remote(lent.lease);
  async function* read(changes: Changes): AsyncGenerator<Uint8Array> {
    for await (const part of source.stream('read', creditBytes, changes)) yield bytesOfPart(part);
  }
  return {
    sizeBytes: lent.sizeBytes,
    chunks: () => read(undefined),
    changesSince: lent.knowsChanges ? (since) => read({ since }) : undefined,
    places: lent.places,
    filed: (changes) => source.tell('filed', lendData(channel, changes)),
    release: source.release,
  };
}
