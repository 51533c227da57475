import { type Evictable, type LiveMemory, LiveShare } from './live-memory.ts';
import type { Pacer } from './pacer.ts';
import type { Result } from './result-line.ts';
import { patchBetween, patchWorkBytes } from './result-patch.ts';

/** A line to send to subscribers. Retain `share` for as long as the line is in use. */
export interface Update {
  readonly line: Buffer;
  /** The digest of the result that a subscriber has after receiving this line. */
  readonly digest: string;
  readonly share: LiveShare;
}

/** The part of a subscriber's state that the cache needs. */
export interface Recipient {
  readonly takesPatches: boolean;
  /** The digest of the last result sent to the subscriber. */
  readonly digest: string | undefined;
}

/** The memory overhead of a cached patch, in addition to its contents. */
const patchOverheadBytes = 512;

/**
 * Caches a query's latest result, and the patches that bring its subscribers up to date. Under
 * memory pressure, the entire cache may be evicted. The query must then rerun for any subscriber
 * that lacks the result, and the next change is sent in full.
 */
export class ResultCache implements Evictable {
  readonly #memory: LiveMemory;
  readonly #pacer: Pacer;
  readonly #recipients: ReadonlySet<Recipient>;
  #result: (Result & Update) | undefined;
  /**
   * The cached patches, oldest first, keyed by the digest of the result that each applies to. They
   * form a chain: each produces either the input of a later patch or the latest result.
   */
  readonly #patches = new Map<string, Update>();
  #patchBytes = 0;

  constructor(memory: LiveMemory, pacer: Pacer, recipients: ReadonlySet<Recipient>) {
    this.#memory = memory;
    this.#pacer = pacer;
    this.#recipients = recipients;
  }

  get evictionGain(): number {
    const share = this.#result?.share;
    if (share === undefined || share.hasOtherUsers) return 0;
    return (share.bytes + this.#patchBytes) / Math.max(1, this.#recipients.size);
  }

  /**
   * Returns the next line for a subscriber that is not up to date, or undefined if the result was
   * evicted.
   */
  nextFor({ digest, takesPatches }: Recipient): Update | undefined {
    const patch = takesPatches && digest !== undefined ? this.#patches.get(digest) : undefined;
    return patch ?? this.#result;
  }

  /**
   * Computes the patch to pass to `put`, if any subscriber accepts patches and there is enough
   * memory. The caller must release the patch's memory share.
   */
  async patchTo(result: Result): Promise<Update | undefined> {
    const before = this.#result;
    if (before === undefined || before.digest === result.digest) return undefined;
    if (this.#patchBases().size === 0) return undefined;
    const share = new LiveShare(this.#memory);
    let line: Buffer | undefined;
    before.share.retain();
    try {
      const hasRoom = share.resize(patchWorkBytes(before, result) + patchOverheadBytes);
      if (hasRoom) line = await this.#pacer.finish(patchBetween(before, result));
    } finally {
      before.share.release();
      share.resize(line === undefined ? 0 : line.length + patchOverheadBytes);
    }
    return line && { line, digest: result.digest, share };
  }

  /**
   * Stores `result` as the latest result, and retains the memory shares of everything that is
   * cached.
   */
  put(result: Result & Update, patch: Update | undefined): void {
    const before = this.#result;
    if (before?.digest === result.digest) return;
    if (before === undefined || patch === undefined) this.evict();
    else {
      before.share.release();
      this.#addPatch(before.digest, patch, result.line.length);
    }
    result.share.retain();
    this.#result = result;
    this.#memory.evictables.add(this);
  }

  evict(): void {
    this.#memory.evictables.delete(this);
    this.#result?.share.release();
    this.#result = undefined;
    for (const base of this.#patches.keys()) this.#dropPatch(base);
  }

  /**
   * Adds the patch that applies to the result with digest `base`. Older patches are kept only while
   * a slow subscriber still needs them, and only as long as their total size does not exceed that
   * of the full result.
   */
  #addPatch(base: string, patch: Update, resultBytes: number): void {
    // A query's result can return to an earlier value, so the cache may already hold a patch that
    // applies to this same result. Replace it with the new patch, which skips the results in
    // between.
    this.#dropPatch(base);
    patch.share.retain();
    this.#patches.set(base, patch);
    this.#patchBytes += patch.share.bytes;
    const needed = this.#patchBases();
    for (const oldest of this.#patches.keys()) {
      if (oldest === base || (needed.has(oldest) && this.#patchBytes <= resultBytes)) return;
      this.#dropPatch(oldest);
    }
  }

  #dropPatch(base: string): void {
    const share = this.#patches.get(base)?.share;
    this.#patches.delete(base);
    this.#patchBytes -= share?.bytes ?? 0;
    share?.release();
  }

  /** Returns the digests of the results held by subscribers that accept patches. */
  #patchBases(): Set<string> {
    const digests = new Set<string>();
    for (const { digest, takesPatches } of this.#recipients) {
      if (takesPatches && digest !== undefined) digests.add(digest);
    }
    return digests;
  }
}
