import type { Damage } from '../../storage/scrub/damage.ts';

/** What the thread that reads the data directory is started with. */
export interface ScrubThreadData {
  readonly directory: string;
}

/** From that thread to the main thread. */
export type FromScrubThread =
  | { readonly type: 'damage'; readonly damage: Damage }
  /** All files were read. */
  | { readonly type: 'end'; readonly readBytes: number };
