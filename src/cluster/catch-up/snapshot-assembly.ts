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

/** Whether pages of this server's own disk are used. Shared by all snapshots that arrive. */
export interface OwnPagesUse {
  allowed: boolean;
}

/** A chunk whose pages this server has looked for. */
interface FoundChunk {
  readonly chunk: number;
  readonly before: Uint8Array;
  /** The pages, with gaps for those that it lacks. */
  readonly pages: Buffer;
  /** The places of the gaps. */
  readonly lacking: readonly number[];
}

/** The most chunks, of 256 KiB each, that wait for the disk. Then the next answers wait, too. */
const mostFound = 16;

/**
 * Puts a snapshot together: from the pages that this server has on its own disk, and from those that the leader sends because this
 * server lacks them. A page of its own is used only if it has the hash that the leader has sent.
 */
export class SnapshotAssembly {
  /** Pages that came from this server's own disk. */
  ownPages = 0;
  /** Pages that the leader has sent. */
  receivedPages = 0;
  readonly #offer: OfferSnapshot;
  readonly #answer: (answer: LackingPages) => void;
  readonly #use: OwnPagesUse;
  readonly #hashes = new Inbox<PageHashes>();
  readonly #found = new Inbox<FoundChunk>();
  readonly #contents = new Inbox<PageContents>();
  readonly #whole = new Inbox<AsyncIterable<Uint8Array>>();
  #checksum: bigint | undefined;

  /** @param answer sends an answer to the leader */
  constructor(
    offer: OfferSnapshot,
    answer: (answer: LackingPages) => void,
    use: OwnPagesUse = { allowed: true },
  ) {
    this.#offer = offer;
    this.#answer = answer;
    this.#use = use;
  }

  /** Takes a message that follows the offer. */
  receive(message: PageHashes | PageContents | EndSnapshot): void {
    if (message.kind === 'pageHashes') this.#hashes.push(message);
    else if (message.kind === 'pageContents') this.#contents.push(message);
    else {
      this.#checksum = message.checksum;
      this.#hashes.end();
      this.#contents.end();
    }
  }

  /** Takes the whole content. The leader sends it if this server has no pages at all. */
  receiveWhole(content: AsyncIterable<Uint8Array>): void {
    this.#whole.push(content);
  }

  /** The rest of the snapshot will not arrive. Who reads the content gets `error`. */
  fail(error: Error): void {
    this.#hashes.fail(error);
    this.#found.fail(error);
    this.#contents.fail(error);
    this.#whole.fail(error);
  }

  /**
   * The content of the snapshot. `own` has the places where this server has pages, the best one first.
   * @throws WireError when the messages do not fit together
   */
  async *content(own: readonly OwnPages[]): AsyncGenerator<Uint8Array> {
    const isWhole = own.length === 0 || !this.#use.allowed;
    const { offer, term } = this.#offer;
    this.#answer({ kind: 'lackingPages', term, offer, chunk: 0, lacking: isWhole ? 1n : 0n });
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
      // The caller closes the files of `own` when this has ended.
      this.fail(new Error('the snapshot is not read any more'));
      await looking;
    }
    if (sizeBytes !== this.#offer.dataSize) throw new WireError('a snapshot is too short');
    if (checksum.digest() === this.#checksum) return;
    this.#use.allowed = false;
    throw new Error('a snapshot has a wrong checksum. The next one will come whole');
  }

  /** Answers the leader, chunk by chunk. */
  async #lookForAll(own: readonly OwnPages[]): Promise<void> {
    try {
      for (;;) {
        const hashes = await this.#hashes.next();
        if (hashes === undefined) break;
        const found = await this.#lookFor(hashes, own);
        await this.#found.shorterThan(mostFound);
        if (found.pages.length > 0) this.#answerFor(found);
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
      throw new WireError('a wrong list of pages');
    const pages = Buffer.allocUnsafe(count * pageBytes);
    let lacking = Array.from({ length: count }, (_, i) => i);
    for (const place of own) {
      if (lacking.length === 0) break;
      const contents = await place.read(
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

  #answerFor({ lacking, chunk }: FoundChunk): void {
    let bits = 0n;
    for (const i of lacking) bits |= 1n << BigInt(i);
    const { offer, term } = this.#offer;
    this.#answer({ kind: 'lackingPages', term, offer, chunk, lacking: bits });
  }

  /** Waits for the pages that this server lacks. */
  async #fill({ lacking, pages, chunk }: FoundChunk): Promise<void> {
    if (lacking.length === 0) return;
    const message = await this.#contents.next();
    if (message?.chunk !== chunk || message.contents.length !== lacking.length * pageBytes) {
      throw new WireError('other pages than this server lacks');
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
