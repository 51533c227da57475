import { type Evictable, type LiveMemory, LiveShare } from './live-memory.ts';
import type { Pacer } from './pacer.ts';
import type { Result } from './result-line.ts';
import { patchBetween, patchWorkBytes } from './result-patch.ts';

/** A line for subscribers. Retain its share for as long as you use it. */
export interface Update {
  readonly line: Buffer;
  /** Identifies the result that a subscriber has after this line. */
  readonly digest: string;
  readonly share: LiveShare;
}

/** A subscriber, as the cache needs it. */
export interface Recipient {
  readonly takesPatches: boolean;
  /** Identifies the result that it was sent last. */
  readonly digest: string | undefined;
}

/** The memory of a kept patch beside its bytes. */
const PATCH_OVERHEAD_BYTES = 512;

/**
 * Keeps the latest result of one query, and the patches that lead to it from the results that its
 * subscribers have. When memory is short, all of it may be evicted. The query then has to run again
 * for a subscriber that lacks the result, and the next change is sent in full.
 */
export class ResultCache implements Evictable {
  readonly #memory: LiveMemory;
  readonly #pacer: Pacer;
  readonly #recipients: ReadonlySet<Recipient>;
  #result: (Result & Update) | undefined;
  /** By the digest of the result that each applies to, the oldest first. Each leads to a later entry, or to the result. */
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

  /** Returns the next line for a subscriber that lacks the latest result, unless that was evicted. */
  nextFor({ digest, takesPatches }: Recipient): Update | undefined {
    const patch = takesPatches && digest !== undefined ? this.#patches.get(digest) : undefined;
    return patch ?? this.#result;
  }

  /** Prepares the patch for `put`, if anybody wants one and there is room. The caller has to release its share. */
  async patchTo(result: Result): Promise<Update | undefined> {
    const before = this.#result;
    if (before === undefined || before.digest === result.digest) return undefined;
    if (this.#patchBases().size === 0) return undefined;
    const share = new LiveShare(this.#memory);
    let line: Buffer | undefined;
    before.share.retain();
    try {
      const hasRoom = share.resize(patchWorkBytes(before, result) + PATCH_OVERHEAD_BYTES);
      if (hasRoom) line = await this.#pacer.finish(patchBetween(before, result));
    } finally {
      before.share.release();
      share.resize(line === undefined ? 0 : line.length + PATCH_OVERHEAD_BYTES);
    }
    return line && { line, digest: result.digest, share };
  }

  /** Makes `result` the latest one, and retains the shares of whatever it keeps. */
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

  /** Older patches stay while a slow subscriber needs them, and they are cheaper than the full result. */
  #addPatch(base: string, patch: Update, resultBytes: number): void {
    // A result may come back. Its newer patch then skips the detour.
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

  /** The digests of the results that readers of patches have. */
  #patchBases(): Set<string> {
    const digests = new Set<string>();
    for (const { digest, takesPatches } of this.#recipients) {
      if (takesPatches && digest !== undefined) digests.add(digest);
    }
    return digests;
  }
}
