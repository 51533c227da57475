import type { SnapshotId } from '../directory/file-names.ts';
import { StorageError } from '../errors.ts';
import type { ClosedSegment } from '../log/segment-files.ts';

/**
 * Identifies a page in a checkpoint. If the page is corrupt, any copy whose checksum equals
 * `checksum` can be used to repair it.
 */
export interface StoredPage {
  /** The database name, decoded as Latin-1. */
  readonly database: string;
  readonly number: number;
  readonly checksum: number;
}

/** Identifies the corrupt page that a read of the checkpoint ran into, so that it can be repaired. */
export class DamagedPageError extends StorageError {
  readonly page: StoredPage;

  constructor(path: string, offset: number, page: StoredPage, nextStep: string) {
    const what = `page ${page.number} of the database ${JSON.stringify(page.database)} is damaged`;
    super(path, offset, what, nextStep);
    this.page = page;
  }
}

/** A location on disk that no longer holds what was written there. */
export type Damage = {
  readonly path: string;
  readonly offset: number | undefined;
  readonly what: string;
} & (
  | { readonly kind: 'page'; readonly page: StoredPage }
  /**
   * Corruption in the checkpoint's own metadata (its page tables, directory or root record) rather
   * than in a database page.
   */
  | { readonly kind: 'checkpoint' }
  | { readonly kind: 'snapshot'; readonly id: SnapshotId }
  | { readonly kind: 'segment'; readonly segment: ClosedSegment }
);

/**
 * How a running server has dealt with corruption:
 * - `mended`: the disk holds the correct contents again.
 * - `unneeded`: the server no longer needs this data.
 * - `replacing`: a new snapshot is being written to replace it.
 */
export type Repaired = 'mended' | 'unneeded' | 'replacing';

/** The damage that a startup has found. */
export interface DamageAtStart {
  readonly files: number;
  /** Whether the server runs on a checkpoint with damaged pages, for lack of another copy. */
  readonly hasLostPages: boolean;
}
