import { closeSync, fstatSync, ftruncateSync, readSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { openTemporaryFile, writeTemporary } from './temporary-file.ts';

/** Changes are tracked in blocks of this size, which is SQLite's minimum page size. */
const blockBytes = 512;

/** The state of an `OverlayFile` as plain data, which can be sent to another thread. */
export interface OverlayState {
  /** The descriptor of the user's file. If undefined, all blocks are in the temporary file. */
  readonly original: number | undefined;
  /**
   * The descriptor of the temporary file, which stores modified blocks at their original offsets.
   */
  temporary: number | undefined;
  readonly changedBlocks: Set<number>;
  sizeBytes: number;
}

/** A copy-on-write view of a file. SQLite can write to it without modifying the original. */
export class OverlayFile {
  readonly state: OverlayState;
  /**
   * Set when a read hits a range that is in neither the original nor the overlay, which means that
   * the original is truncated.
   */
  hasGap = false;

  /** @param original a file descriptor, or undefined to start with an empty file */
  static over(original: number | undefined): OverlayFile {
    const sizeBytes = original === undefined ? 0 : fstatSync(original).size;
    return new OverlayFile({ original, temporary: undefined, changedBlocks: new Set(), sizeBytes });
  }

  constructor(state: OverlayState) {
    this.state = state;
  }

  /**
   * Fills `target`, padding it with zeros past the end of the file. Returns the number of bytes
   * read, excluding the padding.
   */
  read(target: Uint8Array, offset: number): number {
    const { changedBlocks, original, sizeBytes, temporary } = this.state;
    const length = Math.max(0, Math.min(target.length, sizeBytes - offset));
    const isChanged = (at: number): boolean =>
      original === undefined || changedBlocks.has(Math.floor((offset + at) / blockBytes));
    for (let from = 0; from < length; ) {
      const changed = isChanged(from);
      let to =
        changedBlocks.size === 0 ? length : from + blockBytes - ((offset + from) % blockBytes);
      while (to < length && isChanged(to) === changed) to += blockBytes;
      const run = target.subarray(from, Math.min(to, length));
      const isWhole = readInto(run, changed ? temporary : original, offset + from);
      this.hasGap ||= !isWhole && !changed;
      from = to;
    }
    target.fill(0, length);
    return length;
  }

  write(bytes: Uint8Array, offset: number): void {
    const { state } = this;
    state.temporary ??= openTemporaryFile();
    const end = offset + bytes.length;
    for (let block = Math.floor(offset / blockBytes); block * blockBytes < end; block++) {
      if (state.original === undefined || state.changedBlocks.has(block)) continue;
      const start = block * blockBytes;
      if (start < offset || start + blockBytes > end) {
        const old = new Uint8Array(blockBytes);
        this.read(old, start);
        writeTemporary(state.temporary, old, start);
      }
      state.changedBlocks.add(block);
    }
    writeTemporary(state.temporary, bytes, offset);
    state.sizeBytes = Math.max(state.sizeBytes, end);
  }

  truncate(sizeBytes: number): void {
    this.state.sizeBytes = sizeBytes;
    if (this.state.temporary !== undefined) ftruncateSync(this.state.temporary, sizeBytes);
  }

  /** Writes the changes to the original, which is at `path`. */
  async saveChanges(path: string): Promise<void> {
    const original = await open(path, 'r+');
    try {
      const bytes = new Uint8Array(blockBytes);
      for (const block of this.state.changedBlocks) {
        const length = this.read(bytes, block * blockBytes);
        await original.write(bytes, 0, length, block * blockBytes);
      }
      await original.truncate(this.state.sizeBytes);
    } finally {
      await original.close();
    }
  }

  close(): void {
    for (const descriptor of [this.state.original, this.state.temporary]) {
      if (descriptor !== undefined) closeSync(descriptor);
    }
  }
}

/** Fills `target` from a file. If the file ends first, zeroes the remainder and returns false. */
function readInto(target: Uint8Array, descriptor: number | undefined, offset: number): boolean {
  let at = 0;
  while (descriptor !== undefined && at < target.length) {
    const count = readSync(descriptor, target, at, target.length - at, offset + at);
    if (count === 0) break;
    at += count;
  }
  target.fill(0, at);
  return at === target.length;
}
