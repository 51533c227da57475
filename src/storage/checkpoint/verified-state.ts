import { pageBytes } from '../../protocol/commands.ts';
import type { PinnedState } from '../../vfs/checkpoint/checkpoint-port.ts';
import { bytesOfSlice } from '../../vfs/checkpoint/page-slice.ts';

/**
 * Returns a view of a state whose pages are copies, checked against the checksums that they got
 * when they were committed. A page that was damaged in memory therefore never reaches the disk.
 * @param damaged returns the error to throw for such a page
 */
export function verifiedState(
  state: PinnedState,
  checksum: (page: Uint8Array) => number,
  damaged: (database: string, page: number) => Error,
): PinnedState {
  return {
    ...state,
    async *changesSince(earlier) {
      for await (const slice of state.changesSince(earlier)) {
        const pages = bytesOfSlice(slice);
        const checksums = slice.numbers.map((number, at) => {
          const found = checksum(pages.subarray(at * pageBytes, (at + 1) * pageBytes)) >>> 0;
          if (found !== (slice.checksums?.[at] || found)) throw damaged(slice.name, number);
          return found;
        });
        yield { ...slice, pages, checksums };
      }
    },
  };
}
