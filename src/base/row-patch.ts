/**
 * A run of rows in the next result of a live query: either literal rows, or a range copied from the
 * previous result.
 */
export type PatchPiece<Row> =
  { readonly rows: readonly Row[] } | { readonly from: number; readonly count: number };

/** Applies a patch to the previous result without modifying it, and returns the new result. */
export function applyPatch<Row>(
  previous: readonly Row[],
  patch: readonly PatchPiece<Row>[],
): Row[] {
  return patch.flatMap((piece) =>
    'rows' in piece ? piece.rows : previous.slice(piece.from, piece.from + piece.count),
  );
}
