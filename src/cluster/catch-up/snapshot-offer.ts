import type { Clock } from '../../base/clock.ts';
import { WireError } from '../../base/errors.ts';
import { pageBytes } from '../../protocol/commands.ts';
import type {
  InstallSnapshotHeader,
  LackingPages,
  SnapshotMessage,
} from '../../protocol/snapshot-messages.ts';
import type { SnapshotData } from '../../raft/types.ts';
import { startChecksum } from './content-checksum.ts';
import { Inbox } from './inbox.ts';
import { pageHash } from './page-hash.ts';
import { chunksOf, type SnapshotChunk } from './snapshot-chunks.ts';

export interface SnapshotOfferDependencies {
  readonly header: InstallSnapshotHeader;
  /** An id that distinguishes this snapshot transfer from earlier ones to the same follower. */
  readonly offer: number;
  readonly data: SnapshotData;
  readonly clock: Clock;
  /** The timeout for each response from the follower. */
  readonly responseTimeoutMs: number;
  /** Sends a message, and resolves once it has been written. */
  readonly write: (message: SnapshotMessage) => Promise<void>;
}

/**
 * The maximum number of 256 KiB chunks that the leader buffers while it waits for the follower's
 * responses. A larger window would only help if responses were very slow.
 */
const maxBufferedChunks = 64;

/**
 * Sends a follower only those pages of a snapshot that it is missing. The leader sends the hashes
 * of a chunk of pages, the follower replies with the ones that it does not have, and the leader
 * sends those. The exchange is pipelined, so the next chunks' hashes are already in flight.
 */
export class SnapshotOffer {
  /** The total size of the pages that the follower was missing. */
  lackedBytes = 0;
  readonly #deps: SnapshotOfferDependencies;
  readonly #responses = new Inbox<LackingPages>();
  /** The pages awaiting the follower's response, keyed by chunk number. */
  readonly #waiting = new Map<number, Buffer>();

  constructor(deps: SnapshotOfferDependencies) {
    this.#deps = deps;
  }

  /** Handles a response from the follower. */
  responded(response: LackingPages): void {
    if (response.offer === this.#deps.offer) this.#responses.push(response);
  }

  /** Aborts the transfer because the connection has closed. */
  fail(error: Error): void {
    this.#responses.fail(error);
  }

  /**
   * Runs the transfer. Returns false if the follower has no pages at all and asks for the full
   * snapshot, which is faster in that case. Rejects if the follower does not respond or the
   * snapshot cannot be read.
   */
  async send(): Promise<boolean> {
    const { data, header, offer, write } = this.#deps;
    const { term } = header;
    await write({ ...header, kind: 'offerSnapshot', offer });
    const { lacking } = await this.#nextResponse();
    if (lacking !== 0n) return false;
    const checksum = await startChecksum();
    let chunk = 0;
    for await (const next of chunksOf(data.chunks())) {
      while (this.#responses.length > 0 || this.#waiting.size >= maxBufferedChunks)
        await this.#serve();
      checksum.update(next.before);
      checksum.update(next.pages);
      if (next.pages.length > 0) this.#waiting.set(chunk, next.pages);
      const { before, database, first } = next;
      const hashes = hashesOf(next);
      await write({ kind: 'pageHashes', term, chunk, before, database, first, hashes });
      chunk++;
      // Yield to the event loop, so that hashing many chunks does not delay heartbeats.
      await new Promise<void>((resolve) => this.#deps.clock.nextTurn(resolve));
    }
    while (this.#waiting.size > 0) await this.#serve();
    await write({ kind: 'endSnapshot', term, checksum: checksum.digest() });
    return true;
  }

  /** Waits for the next response, and sends the pages that it requests. */
  async #serve(): Promise<void> {
    const { chunk, lacking } = await this.#nextResponse();
    const pages = this.#waiting.get(chunk);
    if (pages === undefined)
      throw new WireError('received a response about pages that were not offered');
    this.#waiting.delete(chunk);
    if (lacking === 0n) return;
    const contents = Buffer.concat(
      Array.from({ length: pages.length / pageBytes }, (_, i) => i)
        .filter((i) => (lacking >> BigInt(i)) & 1n)
        .map((i) => pages.subarray(i * pageBytes, (i + 1) * pageBytes)),
    );
    this.lackedBytes += contents.length;
    await this.#deps.write({
      kind: 'pageContents',
      term: this.#deps.header.term,
      chunk,
      contents,
    });
  }

  async #nextResponse(): Promise<LackingPages> {
    const { responseTimeoutMs, clock } = this.#deps;
    const timer = clock.after(responseTimeoutMs, () => {
      this.fail(new Error(`no response about the pages of a snapshot for ${responseTimeoutMs} ms`));
    });
    try {
      const response = await this.#responses.next();
      if (response === undefined) throw new Error('no response');
      return response;
    } finally {
      timer.cancel();
    }
  }
}

function hashesOf({ pages }: SnapshotChunk): Buffer {
  const hashes: Buffer[] = [];
  for (let at = 0; at < pages.length; at += pageBytes) {
    hashes.push(pageHash(pages.subarray(at, at + pageBytes)));
  }
  return Buffer.concat(hashes);
}
