import type { Parcel } from '../../runtime/rpc/parcel.ts';
import { service } from '../../runtime/rpc/remote.ts';
import type { Damage } from '../../storage/scrub/damage.ts';

/** The interface of the thread that scans the data directory. */
export const scrubService = service<{
  /**
   * Scans all files and streams the corrupt locations. The stream's flow control limit is counted
   * in locations rather than bytes.
   */
  damages(directory: string): AsyncIterable<Parcel<Damage>>;
  readBytes(): number;
}>('scrub');
