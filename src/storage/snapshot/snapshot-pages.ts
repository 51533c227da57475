import { loadHashing } from '../../base/hashing.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { wordBytes } from '../../protocol/words.ts';
import type { OwnPages } from '../../raft/ports.ts';
import type { Disk, ReadableFile } from '../disk/disk.ts';
import {
  blockLength,
  decodeBlock,
  decodeFrameHeader,
  frameBlockBytes,
  frameHeaderBytes,
} from './lz4-frame.ts';

/** The location of a database's pages within a snapshot's uncompressed contents. */
interface PagesLocation {
  readonly at: number;
  readonly pageCount: number;
}

/**
 * Reads individual pages from a snapshot file, which may be incomplete. An unreadable page is
 * returned as undefined. Nothing is verified, so the caller must check the pages before it uses
 * them.
 */
export class SnapshotPages implements OwnPages {
  readonly #file: ReadableFile;
  /** The file offsets of the blocks located so far. */
  readonly #blocks = [frameHeaderBytes];
  readonly #databases = new Map<string, PagesLocation>();
  /**
   * The offset of the first database that is not in `#databases` yet, or undefined if there are no
   * more.
   */
  #nextDatabase: number | undefined = 2 * wordBytes;
  /** The most recently read block. */
  #last: { readonly number: number; readonly content: Buffer } | undefined;

  private constructor(file: ReadableFile) {
    this.#file = file;
  }

  /**
   * Opens a snapshot file for reading individual pages. Returns undefined if the file does not
   * exist, or if its LZ4 blocks cannot be decoded independently of one another.
   * @param isDamaged whether to assume our own frame options if the header is invalid
   */
  static async open(
    disk: Disk,
    path: string,
    isDamaged = false,
  ): Promise<SnapshotPages | undefined> {
    let file: ReadableFile;
    try {
      file = await disk.openForReading(path);
    } catch {
      return undefined;
    }
    const start = Buffer.alloc(frameHeaderBytes);
    await file.read(start, 0).catch(() => 0);
    // This server writes the LZ4 frame header last. If the header is all zeros, the file is
    // therefore one of our own unfinished files, and is known to use our frame options.
    const header = start.some((byte) => byte !== 0)
      ? decodeFrameHeader(await loadHashing(), start)
      : ownStyle;
    const isReadable =
      typeof header === 'object' &&
      header.sizeBytes === frameHeaderBytes &&
      header.maxBlockBytes === frameBlockBytes &&
      !(header.linkedBlocks || header.blockChecksums);
    if (isReadable || (isDamaged && typeof header === 'string')) return new SnapshotPages(file);
    await file.close();
    return undefined;
  }

  async read(
    database: string,
    numbers: readonly number[],
  ): Promise<readonly (Uint8Array | undefined)[]> {
    const location = await this.#find(database);
    const pages: (Uint8Array | undefined)[] = [];
    for (const number of numbers) {
      const isThere = location !== undefined && number <= location.pageCount;
      const at = (location?.at ?? 0) + (number - 1) * pageBytes;
      pages.push(isThere ? await this.#content(at, pageBytes) : undefined);
    }
    return pages;
  }

  /** Lists the databases with their page counts, except those whose header is damaged. */
  async databases(): Promise<Map<string, number>> {
    const found = new Map<string, number>();
    while (this.#nextDatabase !== undefined) {
      this.#nextDatabase = await this.#readHead(this.#nextDatabase);
    }
    for (const [name, { at, pageCount }] of this.#databases) {
      // SQLite's header repeats the page count.
      const declared = await this.#content(at + 28, 4);
      if (pageCount > 0 && declared?.readUInt32BE() === pageCount) found.set(name, pageCount);
    }
    return found;
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  async #find(name: string): Promise<PagesLocation | undefined> {
    while (!this.#databases.has(name) && this.#nextDatabase !== undefined) {
      this.#nextDatabase = await this.#readHead(this.#nextDatabase);
    }
    return this.#databases.get(name);
  }

  /**
   * Reads a database's header (see protocol/snapshot-content.ts), and returns the offset at which
   * the database ends.
   */
  async #readHead(from: number): Promise<number | undefined> {
    let name = '';
    for (let at = from; ; ) {
      const word = await this.#content(at, wordBytes);
      if (word === undefined) return undefined;
      at += wordBytes;
      const end = word.indexOf(0);
      name += word.toString('latin1', 0, end < 0 ? wordBytes : end);
      if (end < 0) continue;
      const sizes = await this.#content(at, 2 * wordBytes);
      if (sizes === undefined) return undefined;
      const pagesAt = at + 2 * wordBytes;
      const imageBytes = Number(sizes.readBigUInt64LE(0));
      this.#databases.set(name, { at: pagesAt, pageCount: Math.floor(imageBytes / pageBytes) });
      return pagesAt + imageBytes + Number(sizes.readBigUInt64LE(wordBytes));
    }
  }

  /** Reads `length` bytes of the uncompressed contents. `length` must be less than a block. */
  async #content(at: number, length: number): Promise<Buffer | undefined> {
    const number = Math.floor(at / frameBlockBytes);
    const from = at % frameBlockBytes;
    const first = await this.#block(number);
    const piece = first?.subarray(from, from + length);
    if (piece === undefined || piece.length === length) return piece;
    const rest = (await this.#block(number + 1))?.subarray(0, length - piece.length);
    const all = rest && Buffer.concat([piece, rest]);
    return all?.length === length ? all : undefined;
  }

  async #block(number: number): Promise<Buffer | undefined> {
    if (this.#last?.number === number) return this.#last.content;
    const at = await this.#blockOffsetOf(number);
    const word = at === undefined ? 0 : await this.#lengthWord(at);
    if (at === undefined || word === 0) return undefined;
    const bytes = Buffer.allocUnsafe(blockLength(word));
    try {
      if ((await this.#file.read(bytes, at + 4)) < bytes.length) return undefined;
      const content = decodeBlock(word, bytes);
      this.#last = { number, content };
      return content;
    } catch {
      return undefined;
    }
  }

  /**
   * Returns the file offset of the LZ4 block with this number, found by following the blocks'
   * length fields from the start of the file. Returns undefined if there is no such block.
   */
  async #blockOffsetOf(number: number): Promise<number | undefined> {
    while (this.#blocks.length <= number) {
      const last = this.#blocks.at(-1) ?? frameHeaderBytes;
      const word = await this.#lengthWord(last);
      if (word === 0) return undefined;
      this.#blocks.push(last + 4 + blockLength(word));
    }
    return this.#blocks[number];
  }

  /**
   * Reads the 4-byte length field that starts an LZ4 block, or returns 0 if there is no block at
   * this offset.
   */
  async #lengthWord(at: number): Promise<number> {
    const bytes = Buffer.alloc(4);
    const read = await this.#file.read(bytes, at).catch(() => 0);
    const word = read < 4 ? 0 : bytes.readUInt32LE(0);
    return blockLength(word) > frameBlockBytes ? 0 : word;
  }
}

const ownStyle = {
  sizeBytes: frameHeaderBytes,
  maxBlockBytes: frameBlockBytes,
  linkedBlocks: false,
  blockChecksums: false,
};
