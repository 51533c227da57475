import { pageBytes } from '../../protocol/commands.ts';
import type { EntryName } from '../../protocol/log.ts';
import type { SnapshotData } from '../../raft/types.ts';
import type { Channel } from '../../runtime/rpc/channel.ts';
import { borrowData, type LentData, lendData } from '../../runtime/rpc/lent-data.ts';
import { Parcel, parcelOfBytes } from '../../runtime/rpc/parcel.ts';
import type { Address, Lendable } from '../../runtime/rpc/remote.ts';
import {
  type NewLocations,
  type PinnedState,
  StateSnapshot,
} from '../../vfs/checkpoint/checkpoint-port.ts';
import type { PageSlice } from '../../vfs/checkpoint/page-slice.ts';
import { type Packed, packLocations, unpackLocations } from './packed-locations.ts';

/** A snapshot lent to the other thread, which must release it. */
export type LentSnapshot =
  | { readonly content: Address<RemoteContent>; readonly sizeBytes: number }
  | ({ readonly state: Address<RemoteState> } & StateFacts);

interface RemoteContent extends Lendable {
  chunks(): AsyncIterable<Parcel<Uint8Array>>;
}

/** The methods of a `PinnedState` that the other thread can call. */
interface RemoteState extends Lendable {
  changesSince(earlier: EntryName | undefined): AsyncIterable<Parcel<PageSlice>>;
  placed(locations: LentData<Packed<NewLocations>>): void;
}

type StateFacts = Omit<PinnedState, keyof RemoteState>;

/** The maximum number of snapshot bytes in flight between the threads. */
const creditBytes = 8 * 1024 * 1024;

export function lendSnapshot(channel: Channel, data: SnapshotData): LentSnapshot {
  if (data instanceof StateSnapshot) return lendState(channel, data.state);
  const content = channel.lend<RemoteContent>({
    async *chunks() {
      for await (const chunk of data.chunks()) yield parcelOfBytes(chunk, false);
    },
    release: () => data.release(),
  });
  return { content, sizeBytes: data.sizeBytes };
}

/**
 * Gives the other thread access to a pinned, point-in-time view of the databases. Pages in shared
 * memory are not copied here; the other thread copies them.
 */
function lendState(channel: Channel, pinned: PinnedState): LentSnapshot {
  const state = channel.lend<RemoteState>({
    async *changesSince(earlier) {
      for await (const slice of pinned.changesSince(earlier)) {
        const moves = slice.pages instanceof Uint8Array ? [slice.pages.buffer as ArrayBuffer] : [];
        // Unchanged databases take credit too. Otherwise any number of them could queue up, and the
        // other thread would process them all in one turn.
        const names = slice.unchanged?.length ?? 0;
        yield new Parcel(slice, Math.max(1, slice.numbers.length, names / 8) * pageBytes, moves);
      }
    },
    placed: (locations) => pinned.placed(unpackLocations(borrowData(channel, locations))),
    release: () => pinned.release(),
  });
  const { databaseCount, sizeBytes, wantsLocations } = pinned;
  return { state, databaseCount, sizeBytes, wantsLocations };
}

/** Wraps a snapshot lent by the other thread. Chunk boundaries are preserved. */
export function borrowSnapshot(channel: Channel, lent: LentSnapshot): SnapshotData {
  if ('content' in lent) {
    const content = channel.remote(lent.content);
    const chunks = (): AsyncIterable<Uint8Array> => content.stream('chunks', creditBytes);
    return { sizeBytes: lent.sizeBytes, chunks, release: content.release };
  }
  const state = channel.remote(lent.state);
  return new StateSnapshot({
    ...lent,
    changesSince: (earlier) => state.stream('changesSince', creditBytes, earlier),
    placed: (locations) => state.tell('placed', lendData(channel, packLocations(locations))),
    release: state.release,
  });
}
