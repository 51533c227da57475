import type { Damage } from '../../storage/scrub/damage.ts';
import type { Parcel } from '../../threads/parcel.ts';
import { service } from '../../threads/remote.ts';

/** The thread that reads the data directory. */
export const scrubService = service<{
  /** Reads all files. Each damaged place takes 1 of the stream's credit. */
  damages(directory: string): AsyncIterable<Parcel<Damage>>;
  readBytes(): number;
}>('scrub');
