/** A run of rows in the next result of a live query: either new rows, or rows of the previous result. */
export type PatchPiece<Row> =
  { readonly rows: readonly Row[] } | { readonly from: number; readonly count: number };

/**
 * Asks for `format=patch` in a way that release 0.2.0 accepts too. That release reads only the
 * first value and sends every result in full, which a reader of patches has to handle anyway.
 */
export const patchFormatQuery = 'format=typed&format=patch';

/** Returns the result that `patch` makes of the previous one, which is left unchanged. */
export function applyPatch<Row>(
  previous: readonly Row[],
  patch: readonly PatchPiece<Row>[],
): Row[] {
  return patch.flatMap((piece) =>
    'rows' in piece ? piece.rows : previous.slice(piece.from, piece.from + piece.count),
  );
}
