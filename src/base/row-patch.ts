/**
 * A run of rows in the next result of a live query: either literal rows, or a range copied from the
 * previous result.
 */
export type PatchPiece<Row> =
  { readonly rows: readonly Row[] } | { readonly from: number; readonly count: number };

/**
 * The query string with which a client asks for the results of a live query as patches against the
 * previous result. `format` appears twice for compatibility with release 0.2.0, which has no patch
 * format and reads only the first value. Such a server sends every result in full, which the client
 * must be able to handle anyway.
 */
export const patchFormatQuery = 'format=typed&format=patch';

/** Applies a patch to the previous result without modifying it, and returns the new result. */
export function applyPatch<Row>(
  previous: readonly Row[],
  patch: readonly PatchPiece<Row>[],
): Row[] {
  return patch.flatMap((piece) =>
    'rows' in piece ? piece.rows : previous.slice(piece.from, piece.from + piece.count),
  );
}
