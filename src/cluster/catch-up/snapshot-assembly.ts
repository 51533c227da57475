import { WireError } from '../../base/errors.ts';
import { pageBytes } from '../../protocol/commands.ts';
import {
  type EndSnapshot,
  type LackingPages,
  type OfferSnapshot,
  type PageContents,
  type PageHashes,
  pageHashBytes,
  pagesInChunk,
} from '../../protocol/snapshot-messages.ts';
import type { OwnPages } from '../../raft/ports.ts';
import { startChecksum } from './content-checksum.ts';
import { Inbox } from './inbox.ts';
import { pageHash } from './page-hash.ts';

/**
 * Whether an incoming snapshot may be assembled from pages that are already on the local disk. One
 * such flag is shared by all incoming snapshots, and is cleared if an assembled snapshot has a
 * wrong checksum.
 */
export interface OwnPagesUse {
  allowed: boolean;
}

/** A chunk whose pages have been looked up locally. */
interface FoundChunk {
  readonly chunk: number;
  readonly before: Uint8Array;
  /** The chunk's pages, with holes for those that are missing locally. */
  readonly pages: Buffer;
  /** The positions of the missing pages within the chunk. */
  readonly lacking: readonly number[];
}

/**
 * The maximum number of 256 KiB chunks queued for the disk. Beyond that, responses to the leader
 * are held back as backpressure.
 */
const maxQueuedChunks = 16;

/**
 * Assembles a snapshot from pages on the local disk and the missing pages sent by the leader. A
 * local page is only used if it matches the leader's hash.
 */
export class SnapshotAssembly {
  /** The number of pages taken from the local disk. */
  ownPages = 0;
  /** The number of pages received from the leader. */
  receivedPages = 0;
  readonly #offer: OfferSnapshot;
  readonly #respond: (response: LackingPages) => void;
  readonly #use: OwnPagesUse;
  readonly #hashes = new Inbox<PageHashes>();
  readonly #found = new Inbox<FoundChunk>();
  readonly #contents = new Inbox<PageContents>();
  readonly #whole = new Inbox<AsyncIterable<Uint8Array>>();
  #checksum: bigint | undefined;

  /** @param answer sends a response to the leader */
  constructor(
    offer: OfferSnapshot,
    response: (response: LackingPages) => void,
    use: OwnPagesUse = { allowed: true },
  ) {
    this.#offer = offer;
    this.#respond = response;
    this.#use = use;
  }

  /** Handles one of the messages that the leader sends after offering the snapshot. */
  receive(message: PageHashes | PageContents | EndSnapshot): void {
    if (message.kind === 'pageHashes') this.#hashes.push(message);
    else if (message.kind === 'pageContents') this.#contents.push(message);
    else {
      this.#checksum = message.checksum;
      this.#hashes.end();
      this.#contents.end();
    }
  }

  /**
   * Accepts the full snapshot contents, which the leader sends if this server has no pages at all.
   */
  receiveWhole(content: AsyncIterable<Uint8Array>): void {
    this.#whole.push(content);
  }

  /** Aborts the transfer. Readers of the contents fail with `error`. */
  fail(error: Error): void {
    this.#hashes.fail(error);
    this.#found.fail(error);
    this.#contents.fail(error);
    this.#whole.fail(error);
  }

  /**
   * Streams the snapshot's contents. `own` lists the places on the local disk to search for
   * reusable pages, in order of preference.
   * @throws WireError if the leader's messages are inconsistent
   */
  async *content(own: readonly OwnPages[]): AsyncGenerator<Uint8Array> {
    const isWhole = own.length === 0 || !this.#use.allowed;
    const { offer, term } = this.#offer;
    this.#respond({ kind: 'lackingPages', term, offer, chunk: 0, lacking: isWhole ? 1n : 0n });
    if (isWhole) {
      const whole = await this.#whole.next();
      if (whole !== undefined) yield* whole;
      return;
    }
    const looking = this.#lookForAll(own);
    const checksum = await startChecksum();
    let sizeBytes = 0;
    try {
      for (;;) {
        const found = await this.#found.next();
        if (found === undefined) break;
        await this.#fill(found);
        for (const bytes of [found.before, found.pages]) {
          checksum.update(bytes);
          sizeBytes += bytes.length;
          if (sizeBytes > this.#offer.dataSize) throw new WireError('a snapshot is too long');
          if (bytes.length > 0) yield bytes;
        }
      }
    } finally {
      // Wait for the page lookups to stop. They read from the local files in `own`, which the
      // caller closes as soon as this generator returns.
      this.fail(new Error('the snapshot is no longer being read'));
      await looking;
    }
    if (sizeBytes !== this.#offer.dataSize) throw new WireError('a snapshot is too short');
    if (checksum.digest() === this.#checksum) return;
    this.#use.allowed = false;
    throw new Error('a snapshot has a wrong checksum: the next one will be requested in full');
  }

  /** Looks up each chunk's pages locally, and tells the leader which are missing. */
  async #lookForAll(own: readonly OwnPages[]): Promise<void> {
    try {
      for (;;) {
        const hashes = await this.#hashes.next();
        if (hashes === undefined) break;
        const found = await this.#lookFor(hashes, own);
        await this.#found.shorterThan(maxQueuedChunks);
        if (found.pages.length > 0) this.#respondTo(found);
        this.#found.push(found);
      }
      this.#found.end();
    } catch (error) {
      this.fail(error as Error);
    }
  }

  async #lookFor(message: PageHashes, own: readonly OwnPages[]): Promise<FoundChunk> {
    const { before, database, first, hashes, chunk } = message;
    const count = hashes.length / pageHashBytes;
    if (!Number.isInteger(count) || count > pagesInChunk)
      throw new WireError('a malformed list of page hashes');
    const pages = Buffer.allocUnsafe(count * pageBytes);
    let lacking = Array.from({ length: count }, (_, i) => i);
    for (const location of own) {
      if (lacking.length === 0) break;
      const contents = await location.read(
        database,
        lacking.map((i) => first + i),
      );
      lacking = lacking.filter((i, at) => {
        const content = contents[at];
        if (content === undefined || !hasHash(content, hashes, i)) return true;
        pages.set(content, i * pageBytes);
        return false;
      });
    }
    this.ownPages += count - lacking.length;
    return { chunk, before, pages, lacking };
  }

  #respondTo({ lacking, chunk }: FoundChunk): void {
    let bits = 0n;
    for (const i of lacking) bits |= 1n << BigInt(i);
    const { offer, term } = this.#offer;
    this.#respond({ kind: 'lackingPages', term, offer, chunk, lacking: bits });
  }

  /** Waits for a chunk's missing pages and fills them in. */
  async #fill({ lacking, pages, chunk }: FoundChunk): Promise<void> {
    if (lacking.length === 0) return;
    const message = await this.#contents.next();
    if (message?.chunk !== chunk || message.contents.length !== lacking.length * pageBytes) {
      throw new WireError('received pages that do not match the request');
    }
    for (const [at, i] of lacking.entries()) {
      pages.set(message.contents.subarray(at * pageBytes, (at + 1) * pageBytes), i * pageBytes);
    }
    this.receivedPages += lacking.length;
  }
}

function hasHash(page: Uint8Array, hashes: Uint8Array, at: number): boolean {
  return pageHash(page).equals(hashes.subarray(at * pageHashBytes, (at + 1) * pageHashBytes));
}
