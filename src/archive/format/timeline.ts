import { Failure } from '../../base/errors.ts';
import type { Index } from '../../base/ids.ts';
import { unknownKey } from '../../protocol/backup.ts';
import { headOf } from '../../protocol/snapshot-content.ts';
import type { ObjectStore, StoredObject } from '../store/object-store.ts';
import { type Chain, chainAfter } from './chain.ts';
import { type Erasure, ErasureFilter, type StoredErasure } from './erasure.ts';
import { getObject } from './get-object.ts';
import { type Keyring, keyFingerprint } from './keyring.ts';
import { decodeRun, encodeRun, type Run } from './log-run.ts';
import * as names from './names.ts';
import {
  type ArchiveKey,
  Damage,
  isEncrypted,
  MissingObject,
  pack,
  Undecryptable,
  Unreadable,
  unlessUnreadable,
} from './packing.ts';
import type { ServerDigests } from './page-digests.ts';
import type { PieceSummary } from './piece-summary.ts';
import { readAhead } from './read-ahead.ts';
import { blocksOfPart, packedParts, partBytes, partsOf } from './snapshot-parts.ts';
import { headOfPlace, keptDatabases, notingPlaces, type Place } from './snapshot-places.ts';

/**
 * The maximum number of entries in one archived log object (a piece). Pieces are listed by their
 * first index, so this bounds how far before a given entry a listing must start in order to find
 * the piece that holds the entry.
 */
export const maxEntriesOfPiece = 65_536;

/**
 * A listing can miss pieces while they are being merged, so an entry counts as missing only if this
 * many listings in a row lack it.
 */
export const listingsToConfirm = 3;

/** The number of parts to download concurrently. Each is held in memory. */
const partsAtOnce = 2;

/** Unpacks and checks a downloaded part. Putting that off halves the memory of the parts read ahead. */
type PackedPart = () => Promise<readonly Buffer[]>;

const erasuresAtOnce = 16;

/** How many objects of each kind are tried in order to tell a wrong key from corruption. */
const keySamples = 4;

/** Identifies the last transaction in a snapshot, and thereby the history that led to it. */
export interface Anchor {
  readonly index: Index;
  /** The SHA-256 of the entry's payload, in hexadecimal. */
  readonly digest: string;
}

/**
 * The JSON manifest of a snapshot. Format 1 lacks `index`, `chain` and `digests`. Format 3 only says
 * that parts may have been blanked.
 */
export interface SnapshotManifest {
  readonly format: 1 | 2 | 3;
  readonly parts: number;
  readonly sizeBytes: number;
  readonly index?: Index;
  /** The running hash of the entries up to `index` (see chain.ts), in hexadecimal. */
  readonly chain?: string;
  /** XXH64 of each part, in hexadecimal. */
  readonly digests?: readonly string[];
  /** Absent if the writer did not have that entry, or ran a release before 0.4.0. */
  readonly anchor?: Anchor | undefined;
  /** The databases that exist. Releases before 0.9.0 omit this. */
  readonly places?: readonly Place[];
}

/** The databases that a reader of a snapshot needs. It may get the others too. */
export interface Selection {
  wants(name: string): boolean;
  /** Called for each database that exists, but is left out. */
  onSkipped(name: string): void;
}

/** The reasons for starting a timeline. */
const timelineCauses = {
  first: 'the archive was empty',
  upgrade: 'all members support the format with digests',
  gap: 'the previous timeline is missing entries that the archiving server could not supply',
  diverged:
    "the cluster's history has diverged, for example because it was recovered, or its directories were restored from a copy",
} as const;

export type TimelineCause = keyof typeof timelineCauses;

/** The JSON contents of the `timeline` object. */
export interface TimelineStart {
  readonly cause: TimelineCause;
  /** What was wrong with the previous timeline, if this one replaces it because of damage. */
  readonly damage?: string | undefined;
  /** Set if the timeline only changes the key. The cause is then `upgrade`, which all releases know. */
  readonly hasNewKey?: true | undefined;
  readonly beganMs: number;
  /** A restore to this time or earlier uses the previous timeline. */
  readonly currentFromMs: number;
  /** The previous timeline, and how far it is known to reach. */
  readonly previous: {
    readonly timeline: names.TimelineName;
    readonly index: Index;
    readonly completeMs: number;
    /** See `Holder`. */
    readonly idleUntilMs?: number | undefined;
  };
}

/** Explains why a timeline was started. */
export function reasonFor({ cause, damage, hasNewKey }: TimelineStart): string {
  if (hasNewKey) return 'all members have a new encryption key';
  return damage === undefined ? timelineCauses[cause] : `the previous one is damaged (${damage})`;
}

/** The last restorable entry of a timeline. */
export interface TimelineEnd {
  /** 0 if the timeline is empty. */
  readonly index: Index;
  /**
   * The timestamp of the latest transaction at or before `index`, or 0 if no log piece records it.
   */
  readonly timeMs: number;
  /** Whether there are more entries after a gap. */
  readonly hasMore: boolean;
}

/**
 * One history of a cluster in its archive, consisting of log pieces and snapshots. See names.ts for
 * the object layout.
 *
 * A timeline never has two keys, because an object that does not fit the key of its neighbors counts
 * as damaged. Releases up to 0.6.0 may have continued a plaintext timeline with a key.
 */
export class Timeline {
  readonly name: names.TimelineName;
  /** Called with the stored bytes of each object that is read. */
  onRead: ((bytes: Buffer) => void) | undefined;
  /** Set once a piece or digests have been read that still hold an erased database. */
  holdsErasedData = false;
  readonly #store: ObjectStore;
  readonly #cluster: string;
  readonly #directory: string;
  readonly #keyring: Keyring;
  /** The key for new objects. */
  #key: ArchiveKey;
  #filter: Promise<ErasureFilter> | undefined;
  /** The erasures that have been read, by id. They never change. */
  readonly #erasures = new Map<string, Erasure>();

  constructor(store: ObjectStore, cluster: string, name: names.TimelineName, keyring: Keyring) {
    this.name = name;
    this.#store = store;
    this.#cluster = cluster;
    this.#directory = names.directoryOf(cluster, name);
    this.#keyring = keyring;
    this.#key = keyring.first;
  }

  /** Returns the same timeline, but one that writes with `key` instead of the first key. */
  withKey(key: ArchiveKey): Timeline {
    const timeline = new Timeline(this.#store, this.#cluster, this.name, this.#keyring);
    timeline.#key = key;
    return timeline;
  }

  /** The fingerprint of the key for new objects. */
  get fingerprint(): string {
    return keyFingerprint(this.#key);
  }

  /**
   * Returns the fingerprint of the key of the newest objects, which is `noKey` for plaintext and
   * `unknownKey` if no key fits. Returns undefined if there is no intact object to tell from.
   */
  async keyInUse(): Promise<string | undefined> {
    let found: string | undefined;
    for await (const [name, bytes] of this.#samples()) {
      // Plaintext from before the timeline had a key must not hide that key.
      if (found !== undefined && !isEncrypted(bytes)) continue;
      try {
        return keyFingerprint((await this.#keyring.open(name, bytes)).key);
      } catch (error) {
        if (error instanceof Undecryptable) found = unknownKey;
        else if (!(error instanceof Damage)) throw error;
      }
    }
    return found;
  }

  /** Yields the newest few objects of each kind, starting with the end of the log. */
  async *#samples(): AsyncGenerator<readonly [name: string, bytes: Buffer]> {
    for await (const name of this.#sampleNames()) {
      const object = await this.#get(name).catch(unlessUnreadable);
      if (object !== undefined) yield [name, object.bytes];
    }
  }

  async *#sampleNames(): AsyncGenerator<string> {
    const directory = this.#directory;
    const newest = <T>(all: readonly T[]): T[] => all.slice(-keySamples).reverse();
    const snapshots = await this.snapshots();
    const piecesFrom = async (index: number): Promise<string[]> => {
      const pieces = [];
      for await (const piece of this.log(index as Index)) pieces.push(piece);
      return newest(pieces).map((piece) => names.logName(directory, piece));
    };
    const recent = await piecesFrom(snapshots.at(-1)?.index ?? 0);
    yield* recent;
    for (const one of newest(snapshots)) yield names.snapshotName(directory, one);
    for (const mark of newest(await this.digestMarks())) yield names.digestsName(directory, mark);
    if (this.name !== names.firstTimeline)
      yield* [`${directory}/timeline`, `${directory}/timeline-copy`];
    if (snapshots.length > 0) yield* (await piecesFrom(0)).filter((one) => !recent.includes(one));
  }

  /** Returns true if restores may use this timeline. Does not apply to the first timeline. */
  async isPublished(): Promise<boolean> {
    try {
      return (await this.#get(`${this.#directory}/timeline`)) !== undefined;
    } catch (error) {
      if (error instanceof Unreadable) return true;
      throw error;
    }
  }

  /** Reads the record of how this timeline started. Returns undefined for the first timeline. */
  async start(): Promise<TimelineStart | undefined> {
    if (this.name === names.firstTimeline) return undefined;
    return this.#readJson<TimelineStart>(`${this.#directory}/timeline`);
  }

  /** Makes this timeline visible to restores. */
  async publish(start: TimelineStart): Promise<void> {
    await this.#writeJson(`${this.#directory}/timeline`, { format: 2, ...start });
    await this.#writeJson(`${this.#directory}/timeline-copy`, { format: 2, ...start });
  }

  /**
   * Repairs the record of how this timeline started from its copy, or the reverse. The whole
   * timeline depends on this one small object. If both are lost, the timeline becomes unpublished.
   * Returns the record, or undefined if neither can be read.
   */
  async repairStart(nowMs: number): Promise<TimelineStart | undefined> {
    const name = `${this.#directory}/timeline`;
    const read = (one: string): Promise<{ value: TimelineStart; key: ArchiveKey } | undefined> =>
      this.#openJson<TimelineStart>(one).catch(async (error) => {
        if (!(await this.isDamage(error))) throw error;
        const hasBytes = !(error instanceof MissingObject || error instanceof Unreadable);
        if (hasBytes) await this.#setAside(one, nowMs);
        return undefined;
      });
    const [original, copy] = [await read(name), await read(`${name}-copy`)];
    const found = original ?? copy;
    if (found && !(original && copy)) await this.withKey(found.key).publish(found.value);
    return found?.value;
  }

  /**
   * Returns true if an error from a read means that the object is lost, corrupt or unreadable. An
   * object that cannot be decrypted counts only if a key fits another object of this timeline.
   */
  async isDamage(error: unknown): Promise<boolean> {
    if (!(error instanceof Undecryptable)) {
      return (
        error instanceof Damage || error instanceof MissingObject || error instanceof Unreadable
      );
    }
    for await (const [name, bytes] of this.#samples()) {
      if (!isEncrypted(bytes)) continue;
      if (await this.#keyring.open(name, bytes).catch(() => undefined)) return true;
    }
    return false;
  }

  /**
   * Moves a damaged piece, snapshot manifest or digests object to where restores do not look.
   * Returns false if it has expired or been merged in the meantime.
   */
  setAside(
    object: names.LogName | names.SnapshotName | names.MarkName,
    nowMs: number,
  ): Promise<boolean> {
    if ('first' in object) return this.#setAside(names.logName(this.#directory, object), nowMs);
    if ('id' in object) return this.#setAside(names.snapshotName(this.#directory, object), nowMs);
    return this.#setAside(names.digestsName(this.#directory, object), nowMs);
  }

  /** Returns true if any object has been set aside. */
  async hasDamaged(): Promise<boolean> {
    return (await this.#named('damaged', (name) => name)).length > 0;
  }

  /** Removes the objects that were set aside before `timeMs`. */
  removeDamaged(timeMs: number): Promise<void> {
    return this.#removeBelow('damaged', (name) => Number.parseInt(name, 10) < timeMs);
  }

  /** Returns true if the log goes back to the cluster's very first entry. */
  async hasFirstEntry(): Promise<boolean> {
    for await (const piece of this.log(0 as Index)) return piece.first === 1;
    return false;
  }

  /** Lists, in order, the log pieces that hold entries at or after `from`. */
  async *log(from: Index): AsyncGenerator<names.LogName> {
    const after = names.logNamesFrom(Math.max(0, from - maxEntriesOfPiece) as Index);
    for await (const name of this.#store.list(`${this.#directory}/log`, after)) {
      const piece = names.parseLogName(name);
      if (piece !== undefined && piece.last >= from && piece.first < names.fenceIndex) yield piece;
    }
  }

  /** Returns the time of the first piece or snapshot, or undefined if there is none. */
  async beginsMs(): Promise<number | undefined> {
    const [snapshot] = await this.snapshots();
    for await (const piece of this.log(0 as Index)) {
      return snapshot && snapshot.index < piece.last ? snapshot.timeMs : piece.timeMs;
    }
    return snapshot?.timeMs;
  }

  /**
   * Finds how far a restore can get, by following the log from the latest snapshot to its end or
   * its first gap.
   */
  async end(): Promise<TimelineEnd> {
    let index = (await this.snapshots()).at(-1)?.index ?? (0 as Index);
    let timeMs = 0;
    for await (const piece of this.log(index)) {
      if (piece.first > index + 1) return { index, timeMs, hasMore: true };
      if (piece.last >= index) ({ last: index, timeMs } = piece);
    }
    return { index, timeMs, hasMore: false };
  }

  /** Encodes and compresses a log piece for `writeLog`. */
  packLog(run: Run): Promise<Buffer> {
    return pack(encodeRun(run), this.#key);
  }

  /**
   * The inverse of `packLog`.
   * @throws Damage if the entries do not match the piece's name or its recorded hash
   */
  async unpackLog(piece: names.LogName, bytes: Buffer): Promise<Run> {
    const name = names.logName(this.#directory, piece);
    return checkedRun(name, piece, (await this.#keyring.open(name, bytes)).content);
  }

  writeLog(piece: names.LogName, bytes: Buffer): Promise<void> {
    return this.#store.put(names.logName(this.#directory, piece), bytes);
  }

  /** Reads a piece. Returns undefined if it has since been merged into a larger one. */
  async readLog(piece: names.LogName): Promise<Run | undefined> {
    return (await this.fetchLog(piece))?.();
  }

  /** Like `readLog`, but returns a function that unpacks the piece, which takes far more memory. */
  async fetchLog(piece: names.LogName): Promise<(() => Promise<Run>) | undefined> {
    const object = await this.#get(names.logName(this.#directory, piece));
    if (object === undefined) return undefined;
    this.onRead?.(object.bytes);
    return async () => {
      const stored = await this.unpackLog(piece, object.bytes);
      const run = await (await this.filter()).run(stored);
      this.holdsErasedData ||= run !== stored;
      return run;
    };
  }

  removeLog(piece: names.LogName): Promise<void> {
    return this.#store.remove(names.logName(this.#directory, piece));
  }

  /** Lists the objects that summarize pieces with entries at or after `from`, by their first entry. */
  async summaryNames(from: Index): Promise<names.SummariesName[]> {
    const found = await this.#named(
      'summaries',
      names.parseSummariesName,
      names.logNamesFrom(from),
    );
    return found.sort((a, b) => a.first - b.first);
  }

  writeSummaries(pieces: readonly PieceSummary[]): Promise<void> {
    const first = Math.min(...pieces.map((one) => one.first)) as Index;
    const last = Math.max(...pieces.map((one) => one.last)) as Index;
    const name = names.summariesName(this.#directory, { first, last });
    return this.#writeJson(name, { format: 2, pieces });
  }

  async readSummaries(span: names.SummariesName): Promise<PieceSummary[]> {
    const name = names.summariesName(this.#directory, span);
    const { pieces } = await this.#readJson<{ pieces: PieceSummary[] }>(name);
    const filter = await this.filter();
    return pieces.map((one) => filter.summary(one));
  }

  /** Returns the contents of a piece that holds entry `index`, or undefined if there is none. */
  async runWith(index: Index): Promise<Run | undefined> {
    // A piece may be merged into another between the listing and the read.
    for (let listing = 0; listing < listingsToConfirm; listing++) {
      for await (const piece of this.log(index)) {
        if (piece.first > index) break;
        const run = await this.readLog(piece);
        if (run !== undefined) return run;
      }
    }
    return undefined;
  }

  /**
   * Returns the running hash of the entries up to `index` (see chain.ts). Returns undefined if the
   * timeline uses format 1 or does not contain that entry.
   */
  async chainAt(index: Index): Promise<Chain | undefined> {
    const run = await this.runWith(index);
    if (run !== undefined) {
      const entries = run.entries.filter((entry) => entry.index <= index);
      return run.chain && chainAfter(run.chain.before, entries);
    }
    const snapshot = (await this.snapshots()).findLast((one) => one.index === index);
    return snapshot && (await this.describeSnapshot(snapshot)).chain;
  }

  /** Lists the complete snapshots, oldest first. */
  snapshots(): Promise<names.SnapshotName[]> {
    return this.#named('snapshots', names.parseSnapshotName);
  }

  /**
   * Uploads a snapshot, which becomes visible only once the upload is complete.
   * @param at the snapshot's index and time, plus the running hash of the entries up to it
   * (undefined in format 1)
   * @param persist runs one upload, with retries
   * @param readsBack whether an upload counts only if the store returns the same bytes
   * @returns the snapshot's name, and its size in the archive
   */
  async writeSnapshot(
    at: names.MarkName & {
      readonly chain: Chain | undefined;
      readonly anchor?: Anchor | undefined;
    },
    chunks: AsyncIterable<Uint8Array>,
    nowMs: number,
    persist: (upload: () => Promise<void>) => Promise<void>,
    readsBack = false,
  ): Promise<{ readonly name: names.SnapshotName; readonly storedBytes: number }> {
    const put = (name: string, bytes: Buffer): Promise<void> =>
      persist(async () => {
        await this.#store.put(name, bytes);
        if (readsBack && !(await this.#store.get(name))?.bytes.equals(bytes)) {
          throw new Failure(`${name} does not read back as it was written: check the storage`);
        }
      });
    const id = names.newSnapshotId(nowMs, at.index);
    const places: Place[] = [];
    const digests: string[] = [];
    let sizeBytes = 0;
    let storedBytes = 0;
    const parts = packedParts(notingPlaces(chunks, places), this.#key);
    for await (const { bytes, contentBytes, digest } of parts) {
      digests.push(digest);
      sizeBytes += contentBytes;
      storedBytes += bytes.length;
      await put(names.partName(this.#directory, id, digests.length), bytes);
    }
    const { anchor, chain, index } = at;
    const sizes = { parts: digests.length, sizeBytes, anchor, places };
    const list: SnapshotManifest =
      chain === undefined
        ? { format: 1, ...sizes }
        : { format: 2, ...sizes, index, chain: chain.toString(16), digests };
    const name = { index, timeMs: at.timeMs, id };
    await put(names.snapshotName(this.#directory, name), await this.#packJson(list));
    return { name, storedBytes };
  }

  /** Reads a snapshot's manifest. */
  async describeSnapshot(
    snapshot: names.SnapshotName,
  ): Promise<Omit<SnapshotManifest, 'chain'> & { readonly chain: Chain | undefined }> {
    const name = names.snapshotName(this.#directory, snapshot);
    const list = await this.#readJson<SnapshotManifest>(name);
    if ((list.index ?? snapshot.index) !== snapshot.index) {
      throw new Damage(name, 'its log index does not match its name');
    }
    return { ...list, chain: list.chain === undefined ? undefined : BigInt(`0x${list.chain}`) };
  }

  /** Yields the contents of a snapshot, in the format of src/replica/snapshot-writer.ts. */
  async *readSnapshot(snapshot: names.SnapshotName, selection?: Selection): AsyncGenerator<Buffer> {
    const { digests, places } = await this.describeSnapshot(snapshot);
    const filter = await this.filter();
    const isVisible = ([name]: Place): boolean => !filter.hides(name, snapshot.index);
    if (selection === undefined || places === undefined) {
      return yield* keptDatabases(this.readStoredSnapshot(snapshot), isVisible);
    }
    const wanted: Place[] = [];
    for (const place of places.filter(isVisible)) {
      if (selection.wants(place[0])) wanted.push(place);
      else selection.onSkipped(place[0]);
    }
    yield* keptDatabases(this.#readPlaces(snapshot, wanted, digests), isVisible);
  }

  /** Like `readSnapshot`, but includes the erased databases that have not been blanked yet. */
  async *readStoredSnapshot(snapshot: names.SnapshotName): AsyncGenerator<Buffer> {
    const { digests, parts } = await this.describeSnapshot(snapshot);
    const numbers = Array.from({ length: parts }, (_, i) => i + 1);
    const read = (number: number) => this.#fetchPart(snapshot, number, digests);
    for await (const [, unpack] of readAhead(numbers, partsAtOnce, read)) yield* await unpack();
  }

  /** Yields a snapshot of only these databases, and reads only the parts that hold them. */
  async *#readPlaces(
    snapshot: names.SnapshotName,
    places: readonly Place[],
    digests: SnapshotManifest['digests'],
  ): AsyncGenerator<Buffer> {
    let last: { readonly number: number; readonly part: Promise<PackedPart> } | undefined;
    const read = (number: number): Promise<PackedPart> => {
      if (last?.number !== number)
        last = { number, part: this.#fetchPart(snapshot, number, digests) };
      return last.part;
    };
    yield headOf(places.length);
    for (const place of places) {
      const [, offset, imageBytes, walBytes] = place;
      yield headOfPlace(place);
      for await (const [number, unpack] of readAhead(partsOf(place), partsAtOnce, read)) {
        let start = offset - (number - 1) * partBytes;
        for (const block of await unpack()) {
          const end = start + imageBytes + walBytes;
          if (start < block.length && end > 0) yield block.subarray(Math.max(0, start), end);
          start -= block.length;
        }
      }
    }
  }

  /** Reads one part of a snapshot, and checks it against the digests in the manifest. */
  async readPart(
    snapshot: names.SnapshotName,
    number: number,
    digests: SnapshotManifest['digests'],
  ): Promise<readonly Buffer[]> {
    return (await this.#fetchPart(snapshot, number, digests))();
  }

  async #fetchPart(
    { id }: names.SnapshotName,
    number: number,
    digests: SnapshotManifest['digests'],
  ): Promise<PackedPart> {
    const name = names.partName(this.#directory, id, number);
    const packed = await this.#download(name);
    let part: ReturnType<PackedPart> | undefined;
    return () =>
      (part ??= this.#keyring
        .openBlocks(name, packed)
        .then(({ blocks }) => blocksOfPart(name, blocks, digests?.[number - 1])));
  }

  /** Returns false if a snapshot's manifest is damaged, or one of its parts is missing. */
  async hasAllParts(snapshot: names.SnapshotName): Promise<boolean> {
    const found = await this.#named(`parts/${snapshot.id}`, (name) => /^\d+$/.exec(name)?.[0]);
    try {
      return found.length >= (await this.describeSnapshot(snapshot)).parts;
    } catch (error) {
      // Old snapshots must keep replacing older ones in cold storage, or nothing would expire.
      if (error instanceof Unreadable) return found.length > 0;
      if (await this.isDamage(error)) return false;
      // Listing an archive must work without its key.
      if (error instanceof Undecryptable) return found.length > 0;
      throw error;
    }
  }

  /**
   * Removes a snapshot. The manifest is deleted first, so that a visible snapshot is always
   * complete.
   */
  async removeSnapshot(snapshot: names.SnapshotName): Promise<void> {
    await this.#store.remove(names.snapshotName(this.#directory, snapshot));
    await this.removeParts(snapshot.id);
  }

  /** Lists the ids of all snapshots that have parts, including unfinished ones. */
  idsOfParts(): Promise<string[]> {
    return this.#named('parts', (directory) => /^(\w+)\/$/.exec(directory)?.[1]);
  }

  removeParts(id: string): Promise<void> {
    return this.#removeBelow(`parts/${id}`);
  }

  /** Removes the parts of the unfinished snapshots before a log index. */
  async removeOrphansBefore(index: number): Promise<void> {
    const ids = (await this.idsOfParts()).filter((id) => names.indexInId(id) < index);
    const complete = new Set((await this.snapshots()).map(({ id }) => id));
    for (const id of ids) if (!complete.has(id)) await this.removeParts(id);
  }

  /** Lists the clock jumps in log order. */
  async jumps(): Promise<names.ClockJump[]> {
    const all = await this.#named('jumps', names.parseJumpName);
    // Two writers may have recorded the same jump.
    return all.filter(({ index }, at) => index !== all[at - 1]?.index);
  }

  writeJump(jump: names.ClockJump): Promise<void> {
    return this.#store.put(names.jumpName(this.#directory, jump), Buffer.alloc(0));
  }

  /** Lists the log indexes for which database digests have been archived, oldest first. */
  digestMarks(): Promise<names.MarkName[]> {
    return this.#named('digests', names.parseDigestsName);
  }

  async writeDigests(digests: ServerDigests, timeMs: number): Promise<void> {
    const name = names.digestsName(this.#directory, { index: digests.index, timeMs });
    await this.#writeJson(name, { format: 2, ...(await this.currentFilter()).digests(digests) });
  }

  async readDigests(mark: names.MarkName): Promise<ServerDigests> {
    const stored = await this.#readJson<ServerDigests>(names.digestsName(this.#directory, mark));
    const digests = (await this.filter()).digests(stored);
    this.holdsErasedData ||= digests !== stored;
    return digests;
  }

  removeDigests(mark: names.MarkName): Promise<void> {
    return this.#store.remove(names.digestsName(this.#directory, mark));
  }

  /** Lists the accepted erasures in log order. This needs no key. */
  async erasureNames(): Promise<names.ErasureName[]> {
    let found = names.parseErasureNames(await this.#named('erased', (name) => name));
    if (found.every(({ steps }) => steps.length > 0)) return found;
    for await (const draft of this.#store.list(names.draftsOf(this.#cluster)))
      found = found.filter(({ id }) => !id.endsWith(draft));
    return found;
  }

  /** Returns the index from which on nothing is erased. */
  async erasedUntil(): Promise<number> {
    return (await this.erasureNames()).at(-1)?.index ?? 0;
  }

  /** Reads the erasures. A damaged one is left out, or it would block every restore. */
  async erasures(): Promise<StoredErasure[]> {
    const read = async (one: names.ErasureName): Promise<Erasure | undefined> =>
      this.#erasures.get(one.id) ??
      this.#readJson<Erasure>(`${this.#directory}/erased/${one.id}`).catch(async (error) => {
        if (error instanceof Unreadable && names.isPending(one)) throw error;
        if (!(await this.isDamage(error))) throw error;
        return undefined;
      });
    const found = [];
    for await (const [name, erasure] of readAhead(
      await this.erasureNames(),
      erasuresAtOnce,
      read,
    )) {
      if (erasure === undefined) continue;
      this.#erasures.set(name.id, erasure);
      found.push({ ...erasure, ...name });
    }
    return found;
  }

  /** Returns the filter through which this object reads. The first call determines it. */
  filter(): Promise<ErasureFilter> {
    return this.#filter ?? this.currentFilter();
  }

  /** Like `filter`, but looks for new erasures. */
  currentFilter(): Promise<ErasureFilter> {
    const filter = this.erasures().then((erasures) => new ErasureFilter(erasures));
    this.#filter = filter;
    filter.catch(() => {
      this.#filter = undefined;
    });
    return filter;
  }

  /** Stores an erasure, which takes effect once its draft is removed. */
  writeErasure(erasure: Erasure, draft: string): Promise<void> {
    const index = erasure.tenures.reduce((last, { until }) => Math.max(last, until), 0);
    const name = names.erasureName(this.#directory, index as Index, draft);
    return this.#writeJson(name, { format: 3, ...erasure });
  }

  writeErasureStep({ id }: names.ErasureName, step: names.ErasureStep): Promise<void> {
    return this.#store.put(`${this.#directory}/erased/${id}.${step}`, Buffer.alloc(0));
  }

  removeErasure({ id }: names.ErasureName): Promise<void> {
    return this.#removeBelow('erased', (name) => name.startsWith(id));
  }

  /** Removes the digests, clock jumps and summaries whose log index is below `index`. */
  async removeMarksBefore(index: Index): Promise<void> {
    for (const directory of ['digests', 'jumps', 'summaries']) {
      await this.#removeBelow(directory, (name) => Number.parseInt(name, 10) < index);
    }
  }

  /**
   * Removes the timeline. If the server crashes partway through, the leftover objects cannot cause
   * an incorrect restore, and are removed later.
   */
  async removeAll(): Promise<void> {
    await this.#store.remove(`${this.#directory}/timeline-copy`);
    await this.#store.remove(`${this.#directory}/timeline`);
    await this.#removeBelow('damaged');
    await this.#removeBelow('snapshots');
    for (const id of await this.idsOfParts()) await this.removeParts(id);
    for await (const piece of this.log(0 as Index)) await this.removeLog(piece);
    await this.removeMarksBefore(names.fenceIndex);
    await this.#removeBelow('erased');
  }

  async #setAside(name: string, nowMs: number): Promise<boolean> {
    const object = await this.#store.get(name);
    if (object === undefined) return false;
    const flatName = name.slice(this.#directory.length + 1).replaceAll('/', '-');
    await this.#store.put(`${this.#directory}/damaged/${nowMs}-${flatName}`, object.bytes);
    await this.#store.remove(name);
    return true;
  }

  async #named<T>(
    directory: string,
    parse: (name: string) => T | undefined,
    after?: string,
  ): Promise<T[]> {
    const found: T[] = [];
    for await (const name of this.#store.list(`${this.#directory}/${directory}`, after)) {
      const parsed = parse(name);
      if (parsed !== undefined) found.push(parsed);
    }
    return found;
  }

  async #removeBelow(directory: string, isMeant = (_name: string) => true): Promise<void> {
    for await (const name of this.#store.list(`${this.#directory}/${directory}`)) {
      if (isMeant(name)) await this.#store.remove(`${this.#directory}/${directory}/${name}`);
    }
  }

  async #writeJson(name: string, value: object): Promise<void> {
    await this.#store.put(name, await this.#packJson(value));
  }

  #packJson(value: object): Promise<Buffer> {
    return pack([Buffer.from(JSON.stringify(value))], this.#key);
  }

  async #readJson<T>(name: string): Promise<T> {
    return (await this.#openJson<T>(name)).value;
  }

  async #openJson<T>(name: string): Promise<{ value: T; key: ArchiveKey }> {
    const { content, key } = await this.#read(name);
    const value = JSON.parse(String(content)) as T & { readonly format: number };
    if ([1, 2, 3].includes(value.format)) return { value, key };
    throw new Failure(`${name} in the archive has an unknown format: use a newer dqlited`);
  }

  #get(name: string): Promise<StoredObject | undefined> {
    return getObject(this.#store, this.#cluster, name);
  }

  async #read(name: string): ReturnType<Keyring['open']> {
    return this.#keyring.open(name, await this.#download(name));
  }

  async #download(name: string): Promise<Buffer> {
    const object = await this.#get(name);
    if (object === undefined) throw new MissingObject(`${name} is missing from the archive`);
    this.onRead?.(object.bytes);
    return object.bytes;
  }
}

/** Like `Timeline.unpackLog`, for content that is unpacked already. */
export async function checkedRun(
  name: string,
  piece: names.LogName,
  content: Buffer,
): Promise<Run> {
  const run = decodeRun(name, content);
  const { chain, entries } = run;
  if (entries[0]?.index !== piece.first || entries.at(-1)?.index !== piece.last) {
    throw new Damage(name, 'its entries do not match its name');
  }
  if (chain !== undefined && (await chainAfter(chain.before, entries)) !== chain.after) {
    throw new Damage(name, 'its entries do not match their digest');
  }
  return run;
}
