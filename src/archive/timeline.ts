import { randomBytes } from 'node:crypto';
import { Failure } from '../base/errors.ts';
import { loadHashing } from '../base/hashing.ts';
import type { Index } from '../base/ids.ts';
import { readAhead } from './ahead.ts';
import { type Chain, chainAfter } from './chain.ts';
import { decodeRun, encodeRun, type Run } from './log-run.ts';
import * as names from './names.ts';
import type { ObjectStore } from './object-store.ts';
import { type ArchiveKey, Damage, pack, unpack } from './packing.ts';
import type { ServerDigests } from './page-digests.ts';

/** An object of the log has no more entries. So a reader knows where the objects begin that may hold a certain entry. */
export const maxEntriesOfPiece = 65_536;

/** The size of the parts of a snapshot, before they are compressed. */
const partBytes = 16 * 1024 ** 2;
/** How many parts are read at the same time. Each is in memory then. */
const partsAtOnce = 3;

/** What the object of a snapshot holds, as JSON. The last three fields are in format 2. */
interface SnapshotList {
  readonly format: 1 | 2;
  readonly parts: number;
  readonly sizeBytes: number;
  readonly index?: Index;
  /** The chain up to that entry, in hexadecimal. */
  readonly chain?: string;
  /** XXH64 of each part, in hexadecimal. */
  readonly digests?: readonly string[];
}

/** Why a timeline began. */
export const timelineCauses = {
  first: 'the archive was empty',
  upgrade: 'all members know the format with digests',
  gap: 'the timeline before lacks entries that no server could add to it',
  diverged: 'the cluster has another history, as when its directories come back from a copy',
} as const;

export type TimelineCause = keyof typeof timelineCauses;

/** What the object `timeline` holds, as JSON. */
export interface TimelineStart {
  readonly cause: TimelineCause;
  readonly beganMs: number;
  /** Moments up to this time belong to the timeline before. */
  readonly currentFromMs: number;
  /** The timeline before, and how far it was proved to be. */
  readonly previous: {
    readonly timeline: names.TimelineName;
    readonly index: Index;
    readonly completeMs: number;
  };
}

/** The last entry that can be restored. */
export interface TimelineEnd {
  /** 0: the timeline is empty. */
  readonly index: Index;
  /** The time of the newest transaction up to it. 0: no piece tells. */
  readonly timeMs: number;
  /** The next entry is missing, and later ones are there. */
  readonly hasMore: boolean;
}

/** One history of a cluster in its archive: the log in pieces, and snapshots. names.ts lists its objects. */
export class Timeline {
  readonly name: names.TimelineName;
  readonly #store: ObjectStore;
  readonly #cluster: string;
  readonly #folder: string;
  readonly #key: ArchiveKey;

  constructor(store: ObjectStore, cluster: string, name: names.TimelineName, key: ArchiveKey) {
    this.name = name;
    this.#store = store;
    this.#cluster = cluster;
    this.#folder = names.folderOf(cluster, name);
    this.#key = key;
  }

  /** Whether restores may take a timeline that is not the first one. */
  async isPublished(): Promise<boolean> {
    return (await this.#store.get(`${this.#folder}/timeline`)) !== undefined;
  }

  /** Undefined: it is the first timeline. */
  async start(): Promise<TimelineStart | undefined> {
    if (this.name === names.firstTimeline) return undefined;
    return this.#readJson<TimelineStart>(`${this.#folder}/timeline`);
  }

  /** From now on restores take this timeline. Versions that know only the first one refuse the archive. */
  async publish(start: TimelineStart): Promise<void> {
    const fence = { first: names.fenceIndex, last: names.fenceIndex, timeMs: 0 };
    const unknownFormat = await pack([Buffer.alloc(24, 0xff)], this.#key);
    await this.#store.put(names.logName(this.#cluster, fence), unknownFormat);
    await this.#writeJson(`${this.#folder}/timeline`, { format: 2, ...start });
  }

  /** The pieces of the log that hold entries from `from` on, in their order. */
  async *log(from: Index): AsyncGenerator<names.LogName> {
    const after = names.logNamesFrom(Math.max(0, from - maxEntriesOfPiece) as Index);
    for await (const name of this.#store.list(`${this.#folder}/log`, after)) {
      const piece = names.parseLogName(name);
      if (piece !== undefined && piece.last >= from && piece.first < names.fenceIndex) yield piece;
    }
  }

  /** The time of the first piece or snapshot. Undefined: there is none. */
  async beginsMs(): Promise<number | undefined> {
    const [snapshot] = await this.snapshots();
    for await (const piece of this.log(0 as Index)) {
      return snapshot && snapshot.index < piece.last ? snapshot.timeMs : piece.timeMs;
    }
    return snapshot?.timeMs;
  }

  /** How far a restore can get: from the newest snapshot along the log, up to its end or to the first missing entry. */
  async end(): Promise<TimelineEnd> {
    let index = (await this.snapshots()).at(-1)?.index ?? (0 as Index);
    let timeMs = 0;
    for await (const piece of this.log(index)) {
      if (piece.first > index + 1) return { index, timeMs, hasMore: true };
      if (piece.last >= index) ({ last: index, timeMs } = piece);
    }
    return { index, timeMs, hasMore: false };
  }

  /** Prepares a piece of the log for `writeLog`. */
  packLog(run: Run): Promise<Buffer> {
    return pack(encodeRun(run), this.#key);
  }

  /** The opposite of `packLog`. @throws Damage when the entries are not those of the name and of the chain */
  async unpackLog(piece: names.LogName, bytes: Buffer): Promise<Run> {
    const name = names.logName(this.#folder, piece);
    const run = decodeRun(name, await unpack(name, bytes, this.#key));
    const { chain, entries } = run;
    if (entries[0]?.index !== piece.first || entries.at(-1)?.index !== piece.last) {
      throw new Damage(name, 'it has other entries than its name says');
    }
    if (chain !== undefined && (await chainAfter(chain.before, entries)) !== chain.after) {
      throw new Damage(name, 'its entries do not have their digest');
    }
    return run;
  }

  writeLog(piece: names.LogName, bytes: Buffer): Promise<void> {
    return this.#store.put(names.logName(this.#folder, piece), bytes);
  }

  /** Undefined: a larger piece has replaced this one meanwhile. */
  async readLog(piece: names.LogName): Promise<Run | undefined> {
    const object = await this.#store.get(names.logName(this.#folder, piece));
    return object && this.unpackLog(piece, object.bytes);
  }

  removeLog(piece: names.LogName): Promise<void> {
    return this.#store.remove(names.logName(this.#folder, piece));
  }

  /** The content of a piece that has this entry. Undefined: none has. */
  async runWith(index: Index): Promise<Run | undefined> {
    for await (const piece of this.log(index)) {
      if (piece.first > index) break;
      const run = await this.readLog(piece);
      if (run !== undefined) return run;
    }
    return undefined;
  }

  /** The chain up to an entry. Undefined: the timeline has format 1, or lacks the entry. */
  async chainAt(index: Index): Promise<Chain | undefined> {
    const run = await this.runWith(index);
    if (run !== undefined) {
      const entries = run.entries.filter((entry) => entry.index <= index);
      return run.chain && chainAfter(run.chain.before, entries);
    }
    const snapshot = (await this.snapshots()).find((one) => one.index === index);
    return snapshot && (await this.describeSnapshot(snapshot)).chain;
  }

  /** The snapshots that are whole, oldest first. */
  snapshots(): Promise<names.SnapshotName[]> {
    return this.#named('snapshots', names.parseSnapshotName);
  }

  /**
   * Stores a snapshot. It can be read only when this has resolved.
   * @param at has the chain up to the entry of the snapshot, unless the timeline has format 1
   * @param persist runs the upload of a part, and again if it fails
   * @returns its size in the archive
   */
  async writeSnapshot(
    at: names.MarkName & { readonly chain: Chain | undefined },
    chunks: AsyncIterable<Uint8Array>,
    nowMs: number,
    persist: (upload: () => Promise<void>) => Promise<void>,
  ): Promise<number> {
    const { h64Raw } = await loadHashing();
    // The time tells how old parts are whose snapshot was never finished.
    const id = `${nowMs}_${randomBytes(4).toString('hex')}`;
    const digests: string[] = [];
    let sizeBytes = 0;
    let storedBytes = 0;
    for await (const part of partsOf(chunks)) {
      digests.push(h64Raw(part).toString(16));
      sizeBytes += part.length;
      const bytes = await pack([part], this.#key);
      storedBytes += bytes.length;
      await persist(() => this.#store.put(names.partName(this.#folder, id, digests.length), bytes));
    }
    const { chain, index } = at;
    const sizes = { parts: digests.length, sizeBytes };
    const list: SnapshotList =
      chain === undefined
        ? { format: 1, ...sizes }
        : { format: 2, ...sizes, index, chain: chain.toString(16), digests };
    await persist(() => this.#writeJson(names.snapshotName(this.#folder, { ...at, id }), list));
    return storedBytes;
  }

  /** The list of a snapshot's parts. */
  async describeSnapshot(
    snapshot: names.SnapshotName,
  ): Promise<Omit<SnapshotList, 'chain'> & { readonly chain: Chain | undefined }> {
    const name = names.snapshotName(this.#folder, snapshot);
    const list = await this.#readJson<SnapshotList>(name);
    if ((list.index ?? snapshot.index) !== snapshot.index) {
      throw new Damage(name, 'it belongs to another entry than its name says');
    }
    return { ...list, chain: list.chain === undefined ? undefined : BigInt(`0x${list.chain}`) };
  }

  /** The content of a snapshot, in the format of src/replica/snapshot-writer.ts. */
  async *readSnapshot(snapshot: names.SnapshotName): AsyncGenerator<Buffer> {
    const { h64Raw } = await loadHashing();
    const { digests, parts } = await this.describeSnapshot(snapshot);
    const numbers = Array.from({ length: parts }, (_, i) => i + 1);
    const read = async (number: number): Promise<Buffer> => {
      const name = names.partName(this.#folder, snapshot.id, number);
      const part = await this.#read(name);
      if (digests === undefined || h64Raw(part).toString(16) === digests[number - 1]) return part;
      throw new Damage(name, 'it is not the part that its snapshot lists');
    };
    for await (const [, part] of readAhead(numbers, partsAtOnce, read)) yield part;
  }

  /** Removes a snapshot. First its list: a snapshot that can be found is always whole. */
  async removeSnapshot(snapshot: names.SnapshotName): Promise<void> {
    await this.#store.remove(names.snapshotName(this.#folder, snapshot));
    await this.removeParts(snapshot.id);
  }

  /** The ids of all snapshots that have parts, also of unfinished ones. */
  idsOfParts(): Promise<string[]> {
    return this.#named('parts', (folder) => /^(\w+)\/$/.exec(folder)?.[1]);
  }

  removeParts(id: string): Promise<void> {
    return this.#removeBelow(`parts/${id}`);
  }

  /** The jumps of the clock, in the order of the log. */
  async jumps(): Promise<names.ClockJump[]> {
    const all = await this.#named('jumps', names.parseJumpName);
    // Two writers may have seen the same jump.
    return all.filter(({ index }, at) => index !== all[at - 1]?.index);
  }

  writeJump(jump: names.ClockJump): Promise<void> {
    return this.#store.put(names.jumpName(this.#folder, jump), Buffer.alloc(0));
  }

  /** The entries after which a server has taken digests, the oldest first. */
  digestMarks(): Promise<names.MarkName[]> {
    return this.#named('digests', names.parseDigestsName);
  }

  writeDigests(digests: ServerDigests, timeMs: number): Promise<void> {
    const name = names.digestsName(this.#folder, { index: digests.index, timeMs });
    return this.#writeJson(name, { format: 2, ...digests });
  }

  readDigests(mark: names.MarkName): Promise<ServerDigests> {
    return this.#readJson(names.digestsName(this.#folder, mark));
  }

  /** Removes the digests and the jumps of entries before this one. */
  async removeMarksBefore(index: Index): Promise<void> {
    for (const folder of ['digests', 'jumps']) {
      await this.#removeBelow(folder, (name) => Number.parseInt(name, 10) < index);
    }
  }

  /** Removes the timeline. What a crash leaves of it gives no wrong restore, and is removed later. */
  async removeAll(): Promise<void> {
    await this.#store.remove(`${this.#folder}/timeline`);
    await this.#removeBelow('snapshots');
    for (const id of await this.idsOfParts()) await this.removeParts(id);
    for await (const piece of this.log(0 as Index)) await this.removeLog(piece);
    await this.removeMarksBefore(names.fenceIndex);
  }

  async #named<T>(folder: string, parse: (name: string) => T | undefined): Promise<T[]> {
    const found: T[] = [];
    for await (const name of this.#store.list(`${this.#folder}/${folder}`)) {
      const parsed = parse(name);
      if (parsed !== undefined) found.push(parsed);
    }
    return found;
  }

  async #removeBelow(folder: string, isMeant = (_name: string) => true): Promise<void> {
    for await (const name of this.#store.list(`${this.#folder}/${folder}`)) {
      if (isMeant(name)) await this.#store.remove(`${this.#folder}/${folder}/${name}`);
    }
  }

  async #writeJson(name: string, value: object): Promise<void> {
    await this.#store.put(name, await pack([Buffer.from(JSON.stringify(value))], this.#key));
  }

  async #readJson<T>(name: string): Promise<T> {
    const value = JSON.parse(String(await this.#read(name))) as T & { readonly format: number };
    if (value.format === 1 || value.format === 2) return value;
    throw new Failure(`${name} in the archive has an unknown format: use a newer dqlited`);
  }

  async #read(name: string): Promise<Buffer> {
    const object = await this.#store.get(name);
    if (object === undefined) throw new Failure(`${name} is missing in the archive`);
    return unpack(name, object.bytes, this.#key);
  }
}

/** Joins the chunks of a snapshot to its parts. The last part may be shorter. */
export async function* partsOf(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer> {
  let part = Buffer.allocUnsafe(partBytes);
  let filled = 0;
  for await (const chunk of chunks) {
    for (let from = 0; from < chunk.length; ) {
      const piece = chunk.subarray(from, from + partBytes - filled);
      part.set(piece, filled);
      filled += piece.length;
      from += piece.length;
      if (filled < partBytes) continue;
      yield part;
      part = Buffer.allocUnsafe(partBytes);
      filled = 0;
    }
  }
  if (filled > 0) yield part.subarray(0, filled);
}
