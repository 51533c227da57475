import { readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { parseFileName } from '../../src/storage/directory/file-names.ts';
import { NodeDisk } from '../../src/storage/disk/node-disk.ts';
import { SnapshotReader } from '../../src/storage/snapshot/snapshot-reader.ts';

/**
 * Returns, for each marker of 24 random characters, the files below a directory that hold either half of
 * it. Snapshots are decompressed. A delta needs no decompression, because LZ4 stores random text as
 * it is unless the page had it before. The scan starts over if a file vanishes meanwhile.
 */
export async function filesWithMarkers(
  directory: string,
  markers: readonly string[],
): Promise<string[][]> {
  const found = markers.map((): string[] => []);
  try {
    for (const entry of readdirSync(directory, { recursive: true, withFileTypes: true })) {
      if (!entry.isFile()) continue;
      const bytes = await contentOf(join(entry.parentPath, entry.name));
      for (const [at, marker] of markers.entries()) {
        const halves = [marker.slice(0, 12), marker.slice(12)];
        if (halves.some((half) => bytes.includes(half)))
          found[at].push(`${basename(entry.parentPath)}/${entry.name}`);
      }
    }
  } catch (error) {
    if ((error.code ?? error.cause?.code) !== 'ENOENT') throw error;
    return filesWithMarkers(directory, markers);
  }
  return found;
}

async function contentOf(path: string): Promise<Buffer> {
  if (parseFileName(basename(path)).kind !== 'snapshot') return readFileSync(path);
  const reader = await SnapshotReader.open(new NodeDisk(), path);
  const chunks = [];
  try {
    for await (const chunk of reader.chunks()) chunks.push(Buffer.from(chunk));
  } finally {
    await reader.close();
  }
  return Buffer.concat(chunks);
}
