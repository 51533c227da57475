// A name can belong to several databases in turn. The lifetime of each begins with the commit that
// creates it, and ends with a drop, which is also the last step of a rename. Replacing its contents,
// as an import does, is an ordinary commit. Only the log records a drop: two snapshots cannot show
// that a name passed on between them.

import type { Clock } from '../../base/clock.ts';
import type { Index } from '../../base/ids.ts';
import { archivedAnchor } from '../format/anchor.ts';
import type { Archive } from '../format/archive.ts';
import { numberOf } from '../format/names.ts';
import { Undecryptable } from '../format/packing.ts';
import type { Timeline } from '../format/timeline.ts';
import { GapError } from './restore.ts';
import { planRestore } from './restore-plan.ts';
import { type Boundary, type LogPosition, TimelineScan } from './timeline-scan.ts';

/** A part of the cluster's past that the archive does not show, and that may hide boundaries. */
export interface BlindSpot {
  readonly kind: 'unknown';
  /** A clause that can follow "because". */
  readonly cause: string;
}

export interface LifetimesSource {
  readonly archive: Archive;
  /** The name, decoded as Latin-1. */
  readonly name: string;
  /** Reading begins after this entry. Until a drop, the name is taken to have a database. */
  readonly after: LogPosition;
  readonly clock: Clock;
  /** Called with the size of each object that is read. */
  readonly onRead?: (sizeBytes: number) => void;
}

/** Finds the boundaries of a name's lifetimes, on the way from an entry to the newest timeline. */
export class Lifetimes {
  readonly #source: LifetimesSource;
  #position: LogPosition;
  #exists = true;

  constructor(source: LifetimesSource) {
    this.#source = source;
    this.#position = source.after;
  }

  /** The last entry that has been read. */
  get position(): LogPosition {
    return this.#position;
  }

  /**
   * Reads on to the next boundary. Returns undefined at entry `last` of the newest timeline, or at
   * its end. The archive may grow between calls.
   */
  async next(last: Index): Promise<Boundary | BlindSpot | undefined> {
    const timelines = await this.#source.archive.timelines();
    for (;;) {
      const number = this.#position.timeline;
      const current = timelines.findLast(({ name }) => numberOf(name) === number);
      if (current === undefined) return blindSpot(`timeline ${number} has expired`);
      const successor = timelines[timelines.indexOf(current) + 1];
      try {
        if (successor === undefined) return await this.#read(last);
        const found = await this.#crossOver(current, successor);
        if (found !== undefined) return found;
      } catch (error) {
        if (error instanceof GapError) return blindSpot(`timeline ${number} has a gap`);
        if (!(error instanceof Undecryptable || (await current.isDamage(error)))) throw error;
        return blindSpot((error as Error).message);
      }
    }
  }

  /** Reads a timeline up to where its successor begins, and moves to that one. */
  async #crossOver(
    current: Timeline,
    successor: Timeline,
  ): Promise<Boundary | BlindSpot | undefined> {
    const [snapshot] = (await successor.hasFirstEntry()) ? [] : await successor.snapshots();
    const boundary = await this.#read(snapshot?.index ?? (0 as Index));
    if (boundary !== undefined) return boundary;
    const left = this.#position;
    const index = Math.max(left.index, snapshot?.index ?? 0) as Index;
    const timeline = numberOf(successor.name);
    this.#position = { timeline, index };
    const start = await successor.start();
    const isSameLog = start?.cause !== 'diverged' && start?.previous.timeline === current.name;
    if (isSameLog && index === left.index) return undefined;
    // If both have the same last transaction, they share their past, and nothing lies between them.
    const one = await archivedAnchor(current, left.index);
    const other = await archivedAnchor(successor, index);
    if (one !== undefined && one.index === other?.index && one.digest === other.digest)
      return undefined;
    return blindSpot(
      isSameLog
        ? `it lacks the writes between timelines ${left.timeline} and ${timeline}`
        : `timeline ${timeline} does not continue timeline ${left.timeline}`,
    );
  }

  /** Reads the current timeline up to a boundary, entry `last` or its end. */
  async #read(last: Index): Promise<Boundary | undefined> {
    const { archive, clock, name, onRead } = this.#source;
    const { index, timeline } = this.#position;
    if (index >= last) return undefined;
    const plan = await planRestore(archive, { timeline }, clock);
    let boundary: Boundary | undefined;
    const onBoundary = (other: string, found: Boundary): void => {
      if (other !== name) return;
      boundary = found;
      this.#exists = found.kind === 'created';
      scan.stop();
    };
    const start = { index, names: this.#exists ? [name] : [] };
    const scan: TimelineScan = new TimelineScan(plan, start, { onBoundary, only: name }, clock);
    plan.timeline.onRead = ({ length }) => onRead?.(length);
    await scan.readLog(last).finally(() => {
      // A piece that was read ahead can still arrive.
      plan.timeline.onRead = undefined;
    });
    this.#position = { timeline, index: boundary?.index ?? scan.index };
    return boundary;
  }
}

function blindSpot(cause: string): BlindSpot {
  return { kind: 'unknown', cause };
}
