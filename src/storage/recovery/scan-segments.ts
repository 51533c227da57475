import { join } from 'node:path';
import type { Index, Term } from '../../base/ids.ts';
import type { ReleasedEntry } from '../../raft/released-entry.ts';
import type { Entry } from '../../raft/types.ts';
import { closedSegmentName, parseFileName } from '../directory/file-names.ts';
import { type EntryLocation, visitLocations } from '../log/entry-location.ts';
import type { ClosedSegment } from '../log/segment-files.ts';
import {
  closedSegments,
  type NamedSegment,
  type OpenSegment,
  openSegments,
} from '../log/segment-names.ts';
import {
  type Batch,
  readStamp,
  type SegmentEnd,
  type SegmentScan,
  scanSegment,
} from '../log/segment-reader.ts';
import { type Finding, keepFiles, keepFilesOrCut, type Repair } from './findings.ts';
import { HeadsAhead } from './heads-ahead.ts';
import { KeptEntries } from './kept-entries.ts';
import { firstNeeded } from './needed-segments.ts';
import type { LogScanOptions, LogScanResult, SegmentReport } from './segment-scan.ts';
import { findUnwritten, type Unwritten } from './unwritten-segments.ts';

/**
 * Reads and verifies every segment and determines which ones make up the log, without modifying
 * anything.
 */
export async function scanSegments(options: LogScanOptions): Promise<LogScanResult> {
  const scan = new LogScan(options);
  await scan.run();
  return scan;
}

class LogScan implements LogScanResult {
  readonly segments: SegmentReport[] = [];
  readonly stamps = new Map<string, number>();
  readonly findings: Finding[] = [];
  readonly repairs: Repair[] = [];
  closed: ClosedSegment[] = [];
  readonly kept: KeptEntries;
  next: Index;
  lastTerm: Term | undefined;
  highestTerm = 0 as Term;
  lastChange: Entry | undefined;
  termAtSnapshot: Term | undefined;
  termAtCheckpoint: Term | undefined;
  readonly #options: LogScanOptions;
  readonly #snapshotIndex: Index;
  /** Closed segments that end before this entry are not read. */
  #needed = 0 as Index;
  /**
   * The damaged segments that the snapshot covers leave only after the open ones are closed. An open
   * segment's name does not say where it starts, so the segment before it must stay until then.
   */
  readonly #damagedCovered: Repair[] = [];
  #heads: HeadsAhead | undefined;
  #unwritten: Promise<Unwritten> = Promise.resolve(new Map());

  constructor(options: LogScanOptions) {
    this.#options = options;
    this.kept = new KeptEntries(options);
    this.#snapshotIndex = options.snapshot?.index ?? (0 as Index);
    this.next = (this.#snapshotIndex + 1) as Index;
  }

  async run(): Promise<void> {
    const open = openSegments(this.#options.names);
    const run = this.#contiguousRun(closedSegments(this.#options.names));
    // Start checking which open segments contain only zeros. Reading them is slow because they are
    // not in the kernel's page cache, so do it concurrently with reading the closed segments.
    this.#unwritten = findUnwritten(this.#options, open);
    // Avoid an unhandled rejection. The error surfaces in the step that awaits `#unwritten`.
    this.#unwritten.catch(() => {});
    const { checkpoint, directory, disk, keepBytes = Number.POSITIVE_INFINITY } = this.#options;
    if (checkpoint !== undefined) {
      const needed = { covered: checkpoint.index, keepFrom: this.#options.keepFrom, keepBytes };
      this.#needed = await firstNeeded(disk, directory, run, needed);
      const wanted = run.filter(({ last }) => last >= this.#needed);
      this.#heads = new HeadsAhead(this.#options, checkpoint.index, wanted);
    } else if (Number.isFinite(keepBytes)) {
      const needed = { covered: this.#snapshotIndex, keepFrom: 0, keepBytes };
      this.#needed = await firstNeeded(disk, directory, run, needed);
    }
    const isRead = (await this.#readRun(run, open)) && (await this.#readOpen(open));
    this.repairs.push(...this.#damagedCovered);
    if (isRead) {
      this.#checkSnapshotConflict();
      if (this.closed.length === 0) this.#removeRest(run);
    }
    await this.#unwritten;
    if (checkpoint === undefined && this.#needed === 0) await this.#reportOthers();
  }

  /** Reads the closed segments. Returns false if the log cannot be read any further. */
  async #readRun(run: readonly NamedSegment[], open: readonly OpenSegment[]): Promise<boolean> {
    const last = run.at(-1)?.last ?? this.#snapshotIndex;
    if (last < this.#snapshotIndex) {
      const [later] = await this.#written(open);
      if (later !== undefined) return this.#refuseGap(last + 1, this.#snapshotIndex, later);
      for (const segment of run) this.#removeCovered(segment);
      return true;
    }
    const oldest = run[0];
    if (oldest !== undefined) {
      if (oldest.first > this.next) return this.#refuseGap(this.next, oldest.first - 1, oldest);
      this.next = oldest.first;
    }
    for (const segment of run) if (!(await this.#readClosed(segment, run, open))) return false;
    return true;
  }

  /**
   * Returns the newest closed segments that follow one another without a gap, in log order. Of the
   * other segments, those that overlap this sequence are scheduled to be moved aside, and those
   * that the snapshot covers are scheduled for removal.
   */
  #contiguousRun(all: readonly NamedSegment[]): NamedSegment[] {
    const rest = [...all].sort((a, b) => b.last - a.last || a.first - b.first);
    const run: NamedSegment[] = [];
    for (const segment of rest) {
      const following = run[0];
      if (following === undefined || segment.last === following.first - 1) run.unshift(segment);
      else if (segment.last >= following.first) this.#setOverlapAside(segment.name);
      else if (segment.last <= this.#snapshotIndex) this.#removeCovered(segment);
    }
    return run;
  }

  /** Reads one closed segment. Returns false if the log cannot be read any further. */
  async #readClosed(
    segment: NamedSegment,
    run: readonly NamedSegment[],
    open: readonly OpenSegment[],
  ): Promise<boolean> {
    if (segment.last < this.#needed) {
      this.closed.push({ first: segment.first, last: segment.last });
      this.next = (segment.last + 1) as Index;
      return true;
    }
    if (await this.#readHeads(segment)) return true;
    const scan = await this.#scan(segment.name, 'closed', segment.first);
    const damage = closedDamage(scan, segment);
    const path = this.#path(segment.name);
    if (damage === undefined) {
      if (scan.end.kind === 'zeros') this.#cutZeros(path, scan, segment);
      this.closed.push({ first: segment.first, last: segment.last });
      this.next = (segment.last + 1) as Index;
      return true;
    }
    if (segment.last <= this.#snapshotIndex) {
      const nextStep = 'The snapshot covers it: it is moved aside';
      this.findings.push({ severity: 'warning', path, ...damage, nextStep });
      this.#damagedCovered.push({ kind: 'moveAside', path });
      this.closed = [];
      this.kept.clear();
      this.termAtCheckpoint = undefined;
      this.next = (segment.last + 1) as Index;
      return true;
    }
    const isLast = segment === run.at(-1);
    this.findings.push({
      severity: 'error',
      path,
      ...damage,
      nextStep: isLast ? keepFilesOrCut : keepFiles,
      ...(isLast && {
        remedy: [...this.#aside(await this.#written(open)), salvage(path, segment.first, scan)],
      }),
    });
    return false;
  }

  /**
   * When starting from a checkpoint, reads only the necessary parts of a closed segment. Returns
   * false if it needs a full scan.
   */
  async #readHeads({ first, last }: NamedSegment): Promise<boolean> {
    const entries = await this.#heads?.next();
    if (entries === undefined) return false;
    for (const { entry, location } of entries) {
      if (location !== undefined) this.#note(entry, location);
      else this.#noteOlder(entry);
    }
    this.closed.push({ first, last });
    this.next = (last + 1) as Index;
    return true;
  }

  /**
   * Reads the open segments, which continue the log in counter order. Returns false if that is not
   * possible.
   */
  async #readOpen(open: readonly OpenSegment[]): Promise<boolean> {
    const unwritten = await this.#unwritten;
    for (const [at, { name }] of open.entries()) {
      const path = this.#path(name);
      const empty = unwritten.get(name);
      if (empty !== undefined) {
        this.segments.push(empty);
        this.repairs.push({ kind: 'remove', path });
        continue;
      }
      const first = this.next;
      const scan = await this.#scan(name, 'open', first);
      const segment = { first, last: (first + scan.entries - 1) as Index };
      if (scan.end.kind === 'damaged') {
        const later = await this.#written(open.slice(at + 1));
        if (scan.end.wholeBatchAt !== undefined || later.length > 0) {
          return this.#refuseOpen(path, scan, scan.end, first, later);
        }
        const torn = `${scan.end.what}: a crash cut off a write that was never acknowledged, or the last write is damaged`;
        this.#warn(path, scan.end.offset, torn, 'The log ends before this point');
      }
      if (scan.entries > 0) {
        this.repairs.push({ kind: 'close', path, usedBytes: scan.usedBytes, segment });
        this.closed.push(segment);
        this.next = (segment.last + 1) as Index;
      } else {
        this.repairs.push({ kind: scan.end.kind === 'damaged' ? 'moveAside' : 'remove', path });
      }
    }
    return true;
  }

  #refuseOpen(
    path: string,
    scan: SegmentScan,
    end: Extract<SegmentEnd, { kind: 'damaged' }>,
    first: Index,
    later: readonly OpenSegment[],
  ): false {
    const proof = later[0]
      ? `${later[0].name} was written after it`
      : `a whole batch is at byte ${end.wholeBatchAt}`;
    this.findings.push({
      severity: 'error',
      path,
      offset: end.offset,
      what: `${end.what}, and ${proof}: entries that were acknowledged are damaged`,
      nextStep: keepFilesOrCut,
      remedy: [...this.#aside(later), salvage(path, first, scan)],
    });
    return false;
  }

  /**
   * Schedules segments to be moved aside, newest first, so that a crash partway through leaves no
   * gap in the rest.
   */
  #aside(segments: readonly { readonly name: string }[]): Repair[] {
    return segments
      .map(({ name }) => ({ kind: 'moveAside', path: this.#path(name) }) as const)
      .reverse();
  }

  /**
   * Handles a closed segment that holds all the entries that its name promises, followed by zeros.
   * Some programs leave such padding when they copy the file.
   */
  #cutZeros(path: string, { usedBytes }: SegmentScan, { first, last }: NamedSegment): void {
    this.#warn(path, usedBytes, 'there are zeros after the last entry', 'They are removed');
    this.repairs.push({ kind: 'close', path, usedBytes, segment: { first, last } });
  }

  /**
   * Reports as an error that entries `from` to `to` are missing from the log. `later` is the first
   * segment after the gap.
   */
  #refuseGap(from: number, to: number, later: { readonly name: string }): false {
    this.findings.push({
      severity: 'error',
      path: this.#options.directory,
      offset: undefined,
      what: `entries ${from} to ${to} are in no segment and no snapshot, but ${later.name} holds later entries`,
      nextStep: keepFiles,
    });
    return false;
  }

  /** Adds the segments that have not been read yet to `segments`. */
  async #reportOthers(): Promise<void> {
    const read = new Set(this.segments.map(({ name }) => name));
    for (const name of this.#options.names) {
      const parsed = parseFileName(name);
      if (read.has(name) || (parsed.kind !== 'closed' && parsed.kind !== 'open')) continue;
      const first = parsed.kind === 'closed' ? parsed.first : undefined;
      await this.#scan(name, parsed.kind, first, () => {});
    }
  }

  /** Returns the open segments that contain anything other than zeros. */
  async #written(open: readonly OpenSegment[]): Promise<OpenSegment[]> {
    const unwritten = await this.#unwritten;
    return open.filter(({ name }) => !unwritten.has(name));
  }

  /**
   * Schedules the log to be moved aside if it conflicts with the snapshot, that is, if it has a
   * different term at the snapshot's last index. This happens when a snapshot from the leader was
   * meant to replace the entire log, but the server crashed before it removed the old log.
   */
  #checkSnapshotConflict(): void {
    const { snapshot, directory } = this.#options;
    if (snapshot === undefined || this.termAtSnapshot === undefined) return;
    if (this.termAtSnapshot === snapshot.term) return;
    const what = `entry ${snapshot.index} has term ${this.termAtSnapshot} in the log and ${snapshot.term} in the snapshot`;
    this.#warn(directory, undefined, what, 'The log is older than the snapshot: it is moved aside');
    const outdated = this.#aside(this.segments);
    const paths = new Set(outdated.map(({ path }) => path));
    const others = this.repairs.filter(({ path }) => !paths.has(path));
    this.repairs.splice(0, this.repairs.length, ...others, ...outdated);
    this.closed = [];
    this.kept.clear();
    this.lastTerm = undefined;
    this.lastChange = undefined;
    this.next = (this.#snapshotIndex + 1) as Index;
  }

  /**
   * Schedules the removal of the closed segments that an empty log would leave behind. They end
   * before the snapshot, so a later start would see a gap between them and the next open segment.
   */
  #removeRest(run: readonly NamedSegment[]): void {
    const leaving = this.repairs.filter(({ kind }) => kind !== 'close').map(({ path }) => path);
    for (const segment of run) {
      if (!leaving.includes(this.#path(segment.name))) this.#removeCovered(segment);
    }
  }

  /**
   * Scans a segment and adds it to `segments`. `first` is the index of its first entry, if known.
   */
  async #scan(
    name: string,
    kind: SegmentReport['kind'],
    first: Index | undefined,
    visit = (entry: Entry, location: EntryLocation) => this.#note(entry, location),
  ): Promise<SegmentScan> {
    const { disk } = this.#options;
    const segment = { path: this.#path(name) };
    const file = await disk.openForReading(segment.path);
    const visitAll = (batch: Batch): void => visitLocations(batch, segment, visit);
    try {
      const scan = await scanSegment(file, first ?? (1 as Index), visitAll, disk.crc);
      const { batches, usedBytes, end } = scan;
      const known = first !== undefined && scan.entries > 0;
      const entries = known ? { first, last: (first + scan.entries - 1) as Index } : undefined;
      // An open segment will be renamed when the log is repaired, so refer to it by its final name.
      if (entries !== undefined)
        segment.path = this.#path(closedSegmentName(entries.first, entries.last));
      const report = { name, kind, entries, batches, usedBytes, end: end.kind };
      this.segments.push({ ...report, fileBytes: file.sizeBytes });
      const stamp = kind === 'open' && known ? await readStamp(file) : undefined;
      if (stamp !== undefined) this.stamps.set(name, stamp);
      return scan;
    } finally {
      await file.close();
    }
  }

  #note(entry: Entry, location: EntryLocation): void {
    if (entry.index >= this.#options.keepFrom) this.kept.add(entry, location);
    this.#noteTerm(entry);
  }

  #noteOlder(entry: Entry | ReleasedEntry): void {
    if (entry.index >= this.#options.keepFrom) this.kept.addWithoutData(entry);
    this.#noteTerm(entry);
  }

  #noteTerm(entry: Entry | ReleasedEntry): void {
    if (entry.index === this.#snapshotIndex) this.termAtSnapshot = entry.term;
    if (entry.index === this.#options.checkpoint?.index) this.termAtCheckpoint = entry.term;
    if (entry.data !== undefined && entry.type === 'change')
      this.lastChange = { ...entry, data: Buffer.from(entry.data) };
    this.lastTerm = entry.term;
    if (entry.term > this.highestTerm) this.highestTerm = entry.term;
  }

  #setOverlapAside(name: string): void {
    const path = this.#path(name);
    const what =
      'other segments hold the same entries: a crash interrupted the truncation of the log';
    this.#warn(path, undefined, what, 'It is moved aside');
    this.repairs.push({ kind: 'moveAside', path });
  }

  #removeCovered({ last, name }: NamedSegment): void {
    const path = this.#path(name);
    this.findings.push({
      severity: 'note',
      path,
      offset: undefined,
      what: 'the snapshot covers its entries: a crash or an earlier copy has left it behind',
      nextStep: 'The next start removes it',
    });
    this.repairs.push({ kind: 'removeCovered', path, last });
  }

  /** Reports something that a crash can leave behind. */
  #warn(path: string, offset: number | undefined, what: string, nextStep: string): void {
    this.findings.push({ severity: 'warning', path, offset, what, nextStep, mayBeCrash: true });
  }

  #path(name: string): string {
    return join(this.#options.directory, name);
  }
}

/**
 * Checks a closed segment's contents against its name. Returns the problem, or undefined if there
 * is none.
 */
function closedDamage(
  scan: SegmentScan,
  { first, last }: ClosedSegment,
): { offset: number; what: string } | undefined {
  const { end, entries, usedBytes } = scan;
  if (end.kind === 'damaged') return { offset: end.offset, what: end.what };
  const expected = last - first + 1;
  if (entries === expected) return undefined;
  return { offset: usedBytes, what: `holds ${entries} entries, its name says ${expected}` };
}

/** Returns the repair that preserves the readable entries of a corrupt segment. */
function salvage(path: string, first: Index, { entries, usedBytes }: SegmentScan): Repair {
  if (entries === 0) return { kind: 'moveAside', path };
  const segment = { first, last: (first + entries - 1) as Index };
  return { kind: 'salvage', path, usedBytes, segment };
}
