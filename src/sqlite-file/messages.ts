import type { MissingFeature } from './missing-features.ts';
import type { OverlayState } from './overlay-file.ts';

/** What the thread examines. */
export interface ExaminationData {
  /** Absolute, and without links. */
  readonly path: string;
  /** The path as the user has typed it. */
  readonly name: string;
  /** See `ExaminedFile.check`. */
  readonly isQuick: boolean;
  /** The examination goes on when the schema needs something that servers lack. */
  readonly force: boolean;
}

/** The file as a server takes it. The receiver closes it. */
export interface ExaminedImage {
  readonly overlay: OverlayState;
  readonly pageCount: number;
  readonly missing: readonly MissingFeature[];
  readonly conversions: readonly string[];
}

/** The thread sends `image` as early as it can, and `sound` when the check has passed. After `refused` nothing follows. */
export type FromExamination =
  | { readonly type: 'image'; readonly image: ExaminedImage }
  | { readonly type: 'sound' }
  | { readonly type: 'refused'; readonly message: string; readonly isUsage: boolean };
