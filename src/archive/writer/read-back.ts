import type { Index } from '../../base/ids.ts';
import { sleep } from '../../base/sleep.ts';
import type { Chain } from '../format/chain.ts';
import { readAttempts } from '../format/get-object.ts';
import type { LogName, MarkName, SnapshotName } from '../format/names.ts';
import { Damage, isEncrypted, Unreadable } from '../format/packing.ts';
import type { Timeline } from '../format/timeline.ts';
import type { ArchiveWriterDependencies } from './writer-dependencies.ts';

/** A smaller object counts as this size, so that the rate limit also bounds the request rate. */
const minObjectBytes = 64 * 1024;
const retryMs = 200;

export interface ReadBackListener {
  /** Throws to end the reading. */
  throwIfCancelled(): void;
  /** Called after a damaged object has been set aside. */
  setAside(what: string): void;
  /** Called for an object that the store does not hand out. It stays where it is. */
  unreadable(object: LogName | SnapshotName | MarkName, what: string): void;
  /** Called for each intact object that is not encrypted. */
  unencrypted(): void;
}

/**
 * Reads every object of a timeline, one at a time and at a limited rate, and sets the damaged ones
 * aside. Corruption thereby turns into absence, which a listing reveals to every reader.
 */
export class ReadBack {
  readonly #deps: ArchiveWriterDependencies;
  readonly #timeline: Timeline;
  readonly #listener: ReadBackListener;
  #lastRead: { readonly bytes: number; readonly isEncrypted: boolean } | undefined;

  /** @param timeline must not be used for anything else in the meantime */
  constructor(deps: ArchiveWriterDependencies, timeline: Timeline, listener: ReadBackListener) {
    this.#deps = deps;
    this.#timeline = timeline;
    this.#listener = listener;
    timeline.onRead = (bytes) => {
      this.#lastRead = { bytes: bytes.length, isEncrypted: isEncrypted(bytes) };
    };
  }

  /** Starts with what the newest state needs. Objects that are added meanwhile are left out. */
  async run(snapshots: readonly SnapshotName[]): Promise<void> {
    const timeline = this.#timeline;
    const marks = await timeline.digestMarks();
    const pieces: LogName[] = [];
    for await (const piece of timeline.log(0 as Index)) pieces.push(piece);
    for (const snapshot of [...snapshots.toReversed(), undefined]) {
      const after = snapshot?.index ?? (0 as Index);
      const chain = snapshot && (await this.#readSnapshot(snapshot));
      const following = pieces.splice(pieces.findLastIndex(({ last }) => last <= after) + 1);
      await this.#readLog(following, { last: after, chain });
      // A piece that spans the snapshot must also continue the piece before it.
      pieces.push(...following.filter(({ first }) => first <= after));
      for (const mark of marks.splice(marks.findLastIndex(({ index }) => index < after) + 1)) {
        await this.#read(mark, () => timeline.readDigests(mark));
      }
    }
  }

  /** Returns the snapshot's running hash. */
  async #readSnapshot(snapshot: SnapshotName): Promise<Chain | undefined> {
    const timeline = this.#timeline;
    const manifest = await this.#read(snapshot, () => timeline.describeSnapshot(snapshot));
    for (let number = 1; number <= (manifest?.parts ?? 0); number++) {
      const read = () => timeline.readPart(snapshot, number, manifest?.digests).then(() => true);
      if ((await this.#read(snapshot, read)) === undefined) break;
    }
    return manifest?.chain;
  }

  async #readLog(
    pieces: readonly LogName[],
    start: { readonly last: Index; readonly chain: Chain | undefined },
  ): Promise<void> {
    let previous = start;
    for (const piece of pieces) {
      const expected = piece.first === previous.last + 1 ? previous.chain : undefined;
      const found = await this.#read(piece, async () => {
        const hashes = (await this.#timeline.readLog(piece))?.chain;
        if (hashes === undefined || hashes.before === (expected ?? hashes.before)) return hashes;
        throw new Damage(`log entry ${piece.first}`, 'it belongs to another history');
      });
      previous = { last: piece.last, chain: found?.after };
    }
  }

  /** Returns undefined if the object is damaged, unreadable or gone. */
  async #read<T>(
    object: LogName | SnapshotName | MarkName,
    read: () => Promise<T>,
  ): Promise<T | undefined> {
    const { clock, wallClockMs } = this.#deps;
    let failure: unknown;
    for (let attempt = 0; attempt < readAttempts; attempt++) {
      await this.#pace();
      this.#listener.throwIfCancelled();
      try {
        const result = await read();
        if (this.#lastRead?.isEncrypted === false) this.#listener.unencrypted();
        return result;
      } catch (error) {
        failure = error;
        if (error instanceof Unreadable) break;
      }
      await sleep(clock, retryMs);
    }
    if (failure instanceof Unreadable) {
      this.#listener.unreadable(object, failure.message);
      return undefined;
    }
    if (!(await this.#timeline.isDamage(failure))) throw failure;
    if (await this.#timeline.setAside(object, wallClockMs())) {
      this.#listener.setAside((failure as Error).message);
    }
    return undefined;
  }

  #pace(): Promise<void> {
    const bytes = Math.max(minObjectBytes, this.#lastRead?.bytes ?? 0);
    this.#lastRead = undefined;
    return sleep(this.#deps.clock, (1000 * bytes) / this.#deps.verifyBytesPerSecond);
  }
}
