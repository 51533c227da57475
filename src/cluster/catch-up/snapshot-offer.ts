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

/** The dependencies of `SnapshotOffer`. */
export interface SnapshotOfferDependencies {
  readonly header: InstallSnapshotHeader;
  /** Another number than that of earlier offers to the same follower. */
  readonly offer: number;
  readonly data: SnapshotData;
  readonly clock: Clock;
  /** How long the follower may take for an answer. */
  readonly answerTimeoutMs: number;
  /** Sends a message. Resolves when it has left. */
  readonly write: (message: SnapshotMessage) => Promise<void>;
}

/** The most chunks, of 256 KiB each, that the leader holds until the follower has answered. More are only needed where an answer takes very long. */
const mostWaiting = 64;

/**
 * Sends a snapshot to a follower, but only the pages that the follower lacks. It tells the hashes of some pages, the follower
 * answers which of them it does not have, and these are sent. Meanwhile the hashes of the next pages are on their way.
 */
export class SnapshotOffer {
  /** The size of the pages that the follower lacked. */
  lackedBytes = 0;
  readonly #deps: SnapshotOfferDependencies;
  readonly #answers = new Inbox<LackingPages>();
  /** The pages that the follower has not answered yet, by the number of their chunk. */
  readonly #waiting = new Map<number, Buffer>();

  constructor(deps: SnapshotOfferDependencies) {
    this.#deps = deps;
  }

  /** The follower has answered. */
  answered(answer: LackingPages): void {
    if (answer.offer === this.#deps.offer) this.#answers.push(answer);
  }

  /** The connection has ended. */
  fail(error: Error): void {
    this.#answers.fail(error);
  }

  /**
   * Sends everything. Returns false if the follower has no pages at all, and wants the snapshot whole: that is faster. Rejects when the
   * follower does not answer, or when the snapshot cannot be read.
   */
  async send(): Promise<boolean> {
    const { data, header, offer, write } = this.#deps;
    const { term } = header;
    await write({ ...header, kind: 'offerSnapshot', offer });
    const { lacking } = await this.#nextAnswer();
    if (lacking !== 0n) return false;
    const checksum = await startChecksum();
    let chunk = 0;
    for await (const next of chunksOf(data.chunks())) {
      while (this.#answers.length > 0 || this.#waiting.size >= mostWaiting) await this.#serve();
      checksum.update(next.before);
      checksum.update(next.pages);
      if (next.pages.length > 0) this.#waiting.set(chunk, next.pages);
      const { before, database, first } = next;
      const hashes = hashesOf(next);
      await write({ kind: 'pageHashes', term, chunk, before, database, first, hashes });
      chunk++;
      // Heartbeats must not wait for the hashes of many chunks.
      await new Promise<void>((resolve) => this.#deps.clock.nextTurn(resolve));
    }
    while (this.#waiting.size > 0) await this.#serve();
    await write({ kind: 'endSnapshot', term, checksum: checksum.digest() });
    return true;
  }

  /** Waits for the next answer, and sends what it asks for. */
  async #serve(): Promise<void> {
    const { chunk, lacking } = await this.#nextAnswer();
    const pages = this.#waiting.get(chunk);
    if (pages === undefined) throw new WireError('an answer about pages that were not offered');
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

  async #nextAnswer(): Promise<LackingPages> {
    const { answerTimeoutMs, clock } = this.#deps;
    const timer = clock.after(answerTimeoutMs, () => {
      this.fail(new Error(`no answer about the pages of a snapshot for ${answerTimeoutMs} ms`));
    });
    try {
      const answer = await this.#answers.next();
      if (answer === undefined) throw new Error('no answer');
      return answer;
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
