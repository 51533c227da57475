import { readCluster, readIdentity } from '../directory/app-files.ts';
import { readAppendNote } from '../directory/append-note.ts';
import { readCheckedNote } from '../directory/commit-note.ts';
import { compareSnapshots, parseFileName, type SnapshotId } from '../directory/file-names.ts';
import type { LogNotes } from '../directory/log-notes.ts';
import { type Positions, positionsName } from '../directory/positions.ts';
import type { Disk } from '../disk/disk.ts';
import {
  closedSegments,
  counterOf,
  type NamedSegment,
  openSegments,
} from '../log/segment-names.ts';
import { type Sample, SegmentProbe } from './segment-probe.ts';

/*
 * A directory that is copied over an earlier copy of itself has segments that the server has since
 * renamed or removed. They pass every checksum, and an open one does not record its first index, so
 * its entries would be replayed as new ones. Whoever reads a log first leaves these segments out.
 *
 * The absence of a record in `positions` is no evidence, since a power failure or C dqlite explains it
 * too. Nor is a name, because each process numbers its open segments from 1.
 */

/** A segment from an earlier state of the directory. */
export interface StaleSegment {
  readonly name: string;
  /** The closed segment that this one has become, if it still exists. */
  readonly closedAs?: NamedSegment;
}

/** A data directory, and what is known about its log. */
export interface ListedLog {
  readonly disk: Disk;
  readonly directory: string;
  readonly names: readonly string[];
  readonly notes: LogNotes;
}

/** Finds the segments that are no longer part of the log, open ones first. Modifies nothing. */
export function findStaleSegments(log: ListedLog): Promise<StaleSegment[]> {
  return new StaleSearch(log).run();
}

export function withoutStale(names: readonly string[], stale: readonly StaleSegment[]): string[] {
  return names.filter((name) => !stale.some((segment) => segment.name === name));
}

class StaleSearch {
  readonly #log: ListedLog;
  readonly #probe: SegmentProbe;
  readonly #snapshot: SnapshotId | undefined;
  /** The records in `positions` whose open segments exist. */
  readonly #recorded: Positions['segments'];
  /** Newest first. */
  #closed: NamedSegment[];

  constructor(log: ListedLog) {
    const { directory, disk, names, notes } = log;
    this.#log = log;
    this.#probe = new SegmentProbe(disk, directory);
    this.#snapshot = names
      .map(parseFileName)
      .flatMap((file) => (file.kind === 'snapshot' ? [file.id] : []))
      .sort(compareSnapshots)
      .at(-1);
    this.#recorded = notes.positions?.segments.filter(({ name }) => names.includes(name)) ?? [];
    this.#closed = closedSegments(names).sort((a, b) => b.last - a.last || a.first - b.first);
  }

  async run(): Promise<StaleSegment[]> {
    const closed = await this.#findOverwritten();
    this.#closed = this.#closed.filter((segment) => !closed.includes(segment));
    const current = this.#recorded.filter(({ first }) => first > this.#end());
    const successor = current.find(({ first }) => first === this.#end() + 1);
    // These would suggest a gap before the open segment, which is known to follow the snapshot.
    if (successor && this.#closed[0]?.last !== this.#end()) closed.push(...this.#closed);
    const open: StaleSegment[] = [];
    for (const { counter, name } of openSegments(this.#log.names)) {
      const isRecorded = current.some((one) => one.name === name);
      // In a copy, `positions` may itself be stale, and a written segment may start with a hole.
      const isTrusted = !this.#log.notes.isLiveCopy;
      if (isTrusted && (isRecorded || (await this.#probe.startsWithZeros(name)))) continue;
      const stale = await this.#examine(name, isRecorded, isRecorded ? undefined : successor?.name);
      const hasNoRoom = successor !== undefined && counter < counterOf(successor.name);
      if (stale || hasNoRoom) open.push(stale ?? { name });
    }
    return [...open, ...closed];
  }

  /** The last entry of the closed segments or, if that is later, of the snapshot. */
  #end(): number {
    return Math.max(this.#closed[0]?.last ?? 0, this.#snapshot?.index ?? 0);
  }

  /**
   * Returns the closed segments whose entries a later leader has replaced. Terms never fall along a
   * log, so these reach as far as another file that ends in a later term.
   */
  async #findOverwritten(): Promise<NamedSegment[]> {
    const { committed, positions } = this.#log.notes;
    const open = this.#recorded.find((one) => one === positions?.segments.at(-1));
    const from = Math.min(committed?.index ?? this.#end(), open?.first ?? this.#end());
    // Reading a term is slow, so skip the segments that have no rival. Normally, none has one.
    const hasRivalEnds = from < this.#end() || open?.first === this.#end();
    const rivals: (NamedSegment & { readonly term: number })[] = [];
    for (const [at, segment] of this.#closed.entries()) {
      const isTied = [at - 1, at + 1].some((other) => this.#closed[other]?.last === segment.last);
      if (!isTied && !(hasRivalEnds && segment.last >= from)) continue;
      const term = await this.#probe.lastTerm(segment.name);
      if (term !== undefined) rivals.push({ ...segment, term });
    }
    const [head] = [
      ...rivals,
      ...(this.#snapshot ? [{ last: this.#snapshot.index, term: this.#snapshot.term }] : []),
      ...(open && positions ? [{ last: open.first, term: positions.term }] : []),
    ].sort((a, b) => b.term - a.term || a.last - b.last);
    const overwritten = rivals.filter(
      ({ last, term }) =>
        (head !== undefined && head.term > term && head.last <= last) ||
        rivals.some((other) => other.term > term && other.last === last),
    );
    return this.#closed.filter(({ name }) => overwritten.some((one) => one.name === name));
  }

  /**
   * Returns an open segment if it was written before the entries that it would have to follow.
   * @param previous the open segment that is known to continue the log, if there is one
   */
  async #examine(
    name: string,
    isRecorded: boolean,
    previous: string | undefined,
  ): Promise<StaleSegment | undefined> {
    const sample = await this.#probe.sampleOfOpen(name);
    if (sample === undefined) return undefined;
    const [newest] = this.#closed;
    const closedTerm =
      newest?.last === this.#end() ? await this.#probe.lastTerm(newest.name) : this.#snapshot?.term;
    const openTerm = previous ? await this.#probe.lastTerm(previous) : undefined;
    const endTerm = (openTerm ?? 0) > (closedTerm ?? 0) ? openTerm : closedTerm;
    const term = (await this.#probe.lastTerm(name)) ?? 0;
    const isOfEarlierTerm = term < (endTerm ?? 0);
    if (!isOfEarlierTerm && isRecorded) return undefined;
    const { closedAs, earliestMs, isWhole } = await this.#lookBack(sample);
    if (closedAs !== undefined) {
      // Without a timestamp, the same transaction can recur.
      const isUnique = isOfEarlierTerm || !isUndated(sample);
      return isUnique || (await this.#notesEndInClosed(sample)) ? { name, closedAs } : undefined;
    }
    if (isOfEarlierTerm) return { name };
    if (isWhole || term > (endTerm ?? term)) return undefined;
    const fromMs =
      earliestMs ?? (previous ? (await this.#probe.sampleOfOpen(previous))?.timeMs : undefined);
    const ageMs = fromMs && sample.timeMs && fromMs - sample.timeMs;
    const isCompacted = ageMs ? ageMs > 0 : await this.#notesExclude(name, sample);
    return isCompacted ? { name } : undefined;
  }

  /**
   * Searches the closed segments for a sample, back to the first gap or damage. Otherwise, returns
   * their earliest timestamp, and whether they are the whole log.
   */
  async #lookBack(
    sample: Sample,
  ): Promise<{ closedAs?: NamedSegment; earliestMs?: number | undefined; isWhole?: boolean }> {
    let last = this.#end();
    let earliestMs: number | undefined;
    for (const segment of this.#closed) {
      if (segment.last !== last) continue;
      if (await this.#probe.contains(segment.name, sample)) return { closedAs: segment };
      const own = await this.#probe.sampleOfClosed(segment);
      if (own === undefined) break;
      if (own.timeMs !== undefined) earliestMs = Math.min(own.timeMs, earliestMs ?? own.timeMs);
      last = segment.first - 1;
    }
    return { earliestMs, isWhole: last === 0 };
  }

  /** For a segment that timestamps cannot date, returns whether the notes show that it was closed. */
  async #notesExclude(name: string, sample: Sample): Promise<boolean> {
    const { directory, disk, names, notes } = this.#log;
    if (!(await this.#notesEndInClosed(sample))) return false;
    const newest = notes.positions?.segments.at(-1);
    const [closed] = this.#closed;
    // Only a clean stop keeps a later copy from overwriting `positions`.
    if (newest && closed && closed.first > newest.first) return true;
    if (isUndated(sample)) return false;
    // An only voter begins a term at each start, so the same process wrote this segment and the notes.
    const isAlone = await isOnlyVoter(directory).catch(() => false);
    if (newest === undefined) return isAlone && !names.includes(positionsName);
    if (counterOf(name) <= counterOf(newest.name)) return isAlone || notes.isLiveCopy;
    const appended = (await readAppendNote(disk, directory))?.index ?? 0;
    return notes.isLiveCopy && closed?.last !== this.#end() && appended > newest.first;
  }

  /** Returns whether the notes were kept up to the last closed segment, and name no later entry. */
  async #notesEndInClosed(sample: Sample): Promise<boolean> {
    const { directory, disk } = this.#log;
    const committed = readCheckedNote(directory)?.index ?? 0;
    const appended = await readAppendNote(disk, directory);
    const from = this.#closed.find(({ last }) => last === this.#end())?.first ?? this.#end();
    if (appended === undefined) return false;
    const noted = Math.max(committed, appended.index);
    // C dqlite may have taken over after a crash between the writes of `appended` and `positions`.
    return noted <= this.#end() && (isUndated(sample) ? committed : noted) >= from;
  }
}

/** Whether a sample changes something and has no timestamp, so that C dqlite may have written it. */
function isUndated({ entries, timeMs }: Sample): boolean {
  return timeMs === undefined && entries.some(({ type }) => type !== 'barrier');
}

/** Goes by the files, because `recover` and `--salvage` treat any member like an only voter. */
async function isOnlyVoter(directory: string): Promise<boolean> {
  const voters = (await readCluster(directory))?.filter(({ role }) => role === 'voter');
  return voters?.length === 1 && voters[0]?.id === (await readIdentity(directory))?.id;
}
