import { Failure } from '../../base/errors.ts';
import type { Index } from '../../base/ids.ts';
import { textOfName } from '../../protocol/kinds.ts';
import type { Archive } from '../format/archive.ts';
import { type Erasure, ErasureFilter } from '../format/erasure.ts';
import { getObject } from '../format/get-object.ts';
import { encodeRun } from '../format/log-run.ts';
import * as names from '../format/names.ts';
import { pack, Unreadable, unlessInaccessible } from '../format/packing.ts';
import type { ServerDigests } from '../format/page-digests.ts';
import { contentOfPart, partBytes, partsOf, trailerOf } from '../format/snapshot-parts.ts';
import { blank, notingPlaces, type Place } from '../format/snapshot-places.ts';
import { checkedRun, type SnapshotManifest, type Timeline } from '../format/timeline.ts';

/** A read is repeated before its failure is believed, because data can be garbled in transit. */
const readAttempts = 3;
/** A store that still returns erased data after this many sweeps is not accepting the changes. */
const maxSweeps = 10;
/** A write that has been unfinished for this long has been abandoned. */
const unfinishedMs = 60_000;

export interface PassListener {
  /** Called before each object. `sweep` counts from 1. It may throw to end the pass. */
  onObject(timeline: number, sweep: number, done: number, total: number): void;
  /** Called for a damaged object that was removed, because it may have held erased data. */
  onDamage(what: string): void;
}

/** Returns the databases whose erasure is not done. Without the key, their names are unknown. */
export async function pendingErasures(archive: Archive): Promise<string[]> {
  const found = new Set<string>();
  for (const timeline of await archive.allTimelines()) {
    if (!(await timeline.erasureNames()).some(names.isPending)) continue;
    const erasures = await timeline.erasures().catch(unlessInaccessible);
    if (erasures === undefined) found.add('(needs the key)');
    for (const { tenures } of erasures?.filter(names.isPending) ?? [])
      for (const { name } of tenures) found.add(textOfName(name));
  }
  return [...found];
}

/**
 * Removes the bytes that a timeline's erasures hide, and returns once a read-back has found none.
 *
 * Each step replaces one object with what readers already see of it, under the same name, or removes
 * one that no reader uses. The pass can therefore stop anywhere, and several can run at once.
 */
export async function finishErasures(
  archive: Archive,
  timeline: Timeline,
  erasures: readonly (Erasure & names.ErasureName)[],
  listener: PassListener,
): Promise<void> {
  if (erasures.length === 0) return;
  const abandoned = erasures.flatMap((one) => one.abandoned);
  // From here on, a snapshot from before the drop is either listed or cannot be completed.
  await removeUnused(archive, abandoned);
  const pass = new ErasurePass(archive, timeline, new ErasureFilter(erasures), listener);
  for (let sweep = 1; await pass.sweep(sweep); sweep++) {
    if (sweep === maxSweeps) throw new Failure('the archive still returns erased data');
  }
  // A verification may have set something aside meanwhile.
  await removeUnused(archive, abandoned);
  const beforeMs = Math.max(Date.now() - unfinishedMs, ...erasures.map((one) => one.acceptedMs));
  await archive.store.removeUnfinished?.(archive.cluster, beforeMs);
  for (const one of erasures.filter(names.isPending)) await timeline.writeErasureStep(one, 'done');
}

/**
 * Removes what no restore reads, and may hold erased data. That includes timelines without an
 * erasure, because a damaged object may be the only trace of a database in its timeline.
 */
async function removeUnused(archive: Archive, abandoned: readonly string[]): Promise<void> {
  const newest = await archive.newestTimeline();
  for (const timeline of await archive.allTimelines()) {
    if (abandoned.includes(timeline.name) && !(await timeline.isPublished()))
      await timeline.removeAll();
    const index = timeline.name < newest.name ? names.fenceIndex : await timeline.erasedUntil();
    await timeline.removeOrphansBefore(index);
    await timeline.removeDamagedBefore(index);
  }
}

class ErasurePass {
  readonly #archive: Archive;
  readonly #timeline: Timeline;
  readonly #directory: string;
  /** Selects the objects to look at. What is written obeys all erasures, not only these. */
  readonly #scope: ErasureFilter;
  readonly #listener: PassListener;
  #hasFound = false;

  constructor(archive: Archive, timeline: Timeline, scope: ErasureFilter, listener: PassListener) {
    this.#archive = archive;
    this.#timeline = timeline;
    this.#directory = names.directoryOf(archive.cluster, timeline.name);
    this.#scope = scope;
    this.#listener = listener;
  }

  /** Looks at every object that may hold erased data. Returns true if any did. */
  async sweep(number: number): Promise<boolean> {
    const [timeline, scope] = [this.#timeline, this.#scope];
    this.#hasFound = false;
    await timeline.currentFilter();
    const steps: [clean: () => Promise<void>, remove: () => Promise<void>][] = [];
    for (const one of await timeline.snapshots()) {
      if (scope.touches(one.index))
        steps.push([() => this.#cleanSnapshot(one), () => timeline.removeSnapshot(one)]);
    }
    for await (const one of timeline.log(0 as Index)) {
      if (scope.touches(one.first, one.last))
        steps.push([() => this.#cleanPiece(one), () => timeline.removeLog(one)]);
    }
    for (const one of await timeline.digestMarks()) {
      if (scope.touches(one.index))
        steps.push([() => this.#cleanDigests(one), () => timeline.removeDigests(one)]);
    }
    for (const [at, [clean, remove]] of steps.entries()) {
      this.#listener.onObject(names.numberOf(timeline.name), number, at, steps.length);
      await this.#cleanOrRemove(clean, remove);
    }
    return this.#hasFound;
  }

  async #cleanOrRemove(clean: () => Promise<void>, remove: () => Promise<void>): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await clean();
      } catch (error) {
        if (error instanceof Unreadable || !(await this.#timeline.isDamage(error))) throw error;
        if (attempt < readAttempts) continue;
        this.#hasFound = true;
        this.#listener.onDamage((error as Error).message);
        return remove();
      }
    }
  }

  #cleanPiece(piece: names.LogName): Promise<void> {
    const name = names.logName(this.#directory, piece);
    return this.#rewrite(name, async (content) => {
      const stored = await checkedRun(name, piece, content);
      const run = await (await this.#timeline.filter()).run(stored);
      return run === stored ? undefined : encodeRun(run);
    });
  }

  #cleanDigests(mark: names.MarkName): Promise<void> {
    return this.#rewrite(names.digestsName(this.#directory, mark), async (content) => {
      const stored: ServerDigests = JSON.parse(String(content));
      const digests = (await this.#timeline.filter()).digests(stored);
      return digests === stored ? undefined : [Buffer.from(JSON.stringify(digests))];
    });
  }

  async #cleanSnapshot(snapshot: names.SnapshotName): Promise<void> {
    const timeline = this.#timeline;
    const filter = await timeline.filter();
    const manifest = await timeline.describeSnapshot(snapshot);
    const places: Place[] = [...(manifest.places ?? [])];
    if (manifest.places === undefined) {
      for await (const _ of notingPlaces(timeline.readStoredSnapshot(snapshot), places));
    }
    const erased = places.filter(([name]) => filter.hides(name, snapshot.index));
    if (erased.length === 0) return;
    // This comes first, because an older release would take a blanked part for a damaged one.
    await this.#rewrite(names.snapshotName(this.#directory, snapshot), async (content) => {
      const stored: SnapshotManifest = JSON.parse(String(content));
      if (stored.format === 3) return undefined;
      return [Buffer.from(JSON.stringify({ ...stored, format: 3, places }))];
    });
    const inScope = erased.filter(([name]) => this.#scope.hides(name, snapshot.index));
    for (const number of new Set(inScope.flatMap(partsOf))) {
      const name = names.partName(this.#directory, snapshot.id, number);
      const digest = manifest.digests?.[number - 1];
      await this.#rewrite(name, async (content) => {
        const stored = await contentOfPart(name, content, digest);
        const part = Buffer.from(stored);
        for (const place of erased.filter((one) => partsOf(one).includes(number)))
          blank(part, (number - 1) * partBytes, place);
        return part.equals(stored) ? undefined : [part, await trailerOf(part, digest)];
      });
    }
  }

  /** @param change returns the new content, or undefined if the object is clean */
  async #rewrite(
    name: string,
    change: (content: Buffer) => Promise<Buffer[] | undefined>,
  ): Promise<void> {
    const { cluster, keyring, store } = this.#archive;
    const object = await getObject(store, cluster, name);
    if (object === undefined) {
      // A piece may have been merged into one that the listing lacks.
      this.#hasFound ||= name.startsWith(`${this.#directory}/log/`);
      return;
    }
    const { content, key } = await keyring.open(name, object.bytes);
    const changed = await change(content);
    if (changed === undefined) return;
    this.#hasFound = true;
    // The condition keeps this from undoing an expiry, a merge, or another pass.
    await store.replace(name, await pack(changed, key), object.tag);
  }
}
