import type { ReadableFile } from './disk.ts';

/**
 * Fills `targets` in order, starting at `offset`. Resolves to the number of bytes read, which is
 * only short at the end of the file.
 */
export async function readScattered(
  file: ReadableFile,
  targets: readonly Uint8Array[],
  offset: number,
): Promise<number> {
  const wanted = targets.reduce((sum, { length }) => sum + length, 0);
  if ((await file.readTogether?.(targets, offset)) === wanted) return wanted;
  let filled = 0;
  for (const target of targets) {
    const count = await file.read(target, offset + filled);
    filled += count;
    if (count < target.length) break;
  }
  return filled;
}
