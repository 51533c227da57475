/**
 * Decodes a statement's SQL, truncating it at a character boundary if it is longer than `maxBytes`.
 */
export function shortened(sql: Uint8Array, maxBytes: number): string {
  if (sql.length <= maxBytes) return new TextDecoder().decode(sql);
  // With `stream`, the decoder drops an incomplete character at the end.
  return `${new TextDecoder().decode(sql.subarray(0, maxBytes), { stream: true })}…`;
}
