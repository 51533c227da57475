const kinds = [
  '/log/0',
  '/log/0',
  '/parts/',
  '/snapshots/',
  '/digests/',
  '/timeline(-copy)?$',
  '/writer',
];

/** Picks an object. Rare kinds and recent objects get more than their share. */
export function pickObject({ int }, names: readonly string[]): string {
  const kind = new RegExp(kinds[int(0, kinds.length - 1)]);
  const ofKind = names.filter((name) => kind.test(name));
  const candidates = (ofKind.length > 0 ? ofKind : names).slice(int(0, 1) === 0 ? 0 : -3);
  return candidates[int(0, candidates.length - 1)];
}

/** Returns the bytes truncated or with one bit flipped, or undefined to delete the object. */
export function damaged({ int }, whole: Buffer | undefined): Buffer | undefined {
  if (!whole?.length) return undefined;
  const bytes = Buffer.from(whole);
  const at = int(0, bytes.length - 1);
  bytes[at] ^= 1 << int(0, 7);
  return [bytes, bytes.subarray(0, at), undefined][int(0, 2)];
}
