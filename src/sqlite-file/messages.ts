import type { ForeignIndex } from '../admin/rebuilt-copy.ts';
import type { OverlayState } from './overlay-file.ts';
import type { Violation } from './violation.ts';

/** Asks the worker thread to validate a file. It takes the next one after `sound` or `refused`. */
export interface ExaminationData {
  /** The absolute path of the file, with symlinks resolved. */
  readonly path: string;
  /** The path as the user typed it. */
  readonly name: string;
  /**
   * Whether the integrity check only counts index entries, instead of comparing them with the rows.
   */
  readonly isQuick: boolean;
  /** Whether to continue if the schema needs a feature that the servers lack. */
  readonly force: boolean;
}

/** The file in the form that a server accepts. The receiver must close it. */
export interface ExaminedImage {
  readonly overlay: OverlayState;
  readonly pageCount: number;
  readonly foreignIndexes: readonly ForeignIndex[];
  readonly notes: readonly string[];
}

/**
 * The messages that the validating worker thread sends:
 * - `ask`: a request for the server's `SqlFeatures`, which the parent sends back, or `undefined`.
 * - `image`: the file in the form that a server accepts, sent as early as possible.
 * - `sound`: the integrity check has passed, apart from the rows that `violations` warns of.
 * - `refused`: the file was rejected. No message follows this one.
 */
export type FromExamination =
  | { readonly type: 'image'; readonly image: ExaminedImage }
  | { readonly type: 'ask' }
  | { readonly type: 'sound'; readonly violations: readonly Violation[] }
  | { readonly type: 'refused'; readonly message: string; readonly isUsage: boolean };
