import type { SnapshotId } from '../directory/file-names.ts';
import type { ClosedSegment } from '../log/segment-files.ts';

/** A page in a checkpoint. Whoever finds a page with this checksum has the right one. */
export interface StoredPage {
  /** One character for each byte. */
  readonly database: string;
  readonly number: number;
  readonly checksum: number;
}

/** A place on the disk that does not hold what was written there. */
export type Damage = {
  readonly path: string;
  readonly offset: number | undefined;
  readonly what: string;
} & (
  | { readonly kind: 'page'; readonly page: StoredPage }
  /** The part of a checkpoint that says where its pages are. */
  | { readonly kind: 'checkpoint' }
  | { readonly kind: 'snapshot'; readonly id: SnapshotId }
  | { readonly kind: 'segment'; readonly segment: ClosedSegment }
);

/**
 * What a running server has done about a damage. `mended`: the disk holds the right content again. `unneeded`: the server does not
 * need this place any more. `replacing`: a new snapshot takes its place, and is written now.
 */
export type Repaired = 'mended' | 'unneeded' | 'replacing';
