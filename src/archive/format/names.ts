import { randomBytes } from 'node:crypto';
import type { Index } from '../../base/ids.ts';

/**
 * The object layout of an archive. CLUSTER is the name that the cluster was given when it was
 * founded.
 *
 *   CLUSTER/writer                  the writer lease
 *   CLUSTER/drafts/ID               empty; the erasures with this ID have not been accepted
 *   CLUSTER/timelines/NAME/         the directory DIR of a timeline (the first may use CLUSTER)
 *   DIR/timeline                    why the timeline began; publishes a directory under timelines/
 *   DIR/timeline-copy               the same contents, from which a lost `timeline` is repaired
 *   DIR/damaged/MS-NAME             an object that failed verification at the Unix time MS
 *   DIR/log/FIRST-LAST-TIME         log entries FIRST through LAST
 *   DIR/summaries/LAST-FIRST        summaries of pieces between the entries FIRST and LAST
 *   DIR/snapshots/INDEX-TIME-ID     the manifest of a snapshot of all databases at INDEX
 *   DIR/parts/ID/NUMBER             one part of that snapshot
 *   DIR/digests/INDEX-TIME          digests of a server's databases at INDEX, taken before TIME
 *   DIR/erased/INDEX-ID             databases that are erased, the last of which ends at INDEX
 *   DIR/erased/INDEX-ID.STEP        empty; that erasure is `audited` or `done`
 *   DIR/jumps/INDEX-FROM-TO         empty; the leader's clock jumped just before entry INDEX
 *
 * Numbers are zero-padded, so that names sort numerically. TIME is the timestamp of the latest
 * transaction up to the last entry, in UTC, such as 20261218T190311.123Z.
 *
 * Because each name includes its range, concurrent writers are harmless. Their objects hold the
 * same committed entries, and neither can overwrite an object with one that holds fewer.
 */
export interface LogName {
  readonly first: Index;
  readonly last: Index;
  readonly timeMs: number;
}

/** The parsed name of a snapshot object. */
export interface SnapshotName {
  readonly index: Index;
  readonly timeMs: number;
  /**
   * Identifies the snapshot's parts. Two servers may upload the same snapshot with different parts.
   */
  readonly id: string;
}

/**
 * A log index and an upper bound on the timestamp of the latest transaction at or before that
 * index.
 */
export interface MarkName {
  readonly index: Index;
  readonly timeMs: number;
}

/** A discontinuity in the log's timestamps. */
export interface ClockJump {
  /** The first entry after the jump. */
  readonly index: Index;
  /** The time that the clock had reached before the jump. */
  readonly fromMs: number;
  /** The timestamp of the first entry after the jump. */
  readonly toMs: number;
}

/**
 * The name of a timeline: a six-digit sequence number followed by a random suffix. Only
 * `firstTimeline` has no suffix. Newer timelines sort later.
 */
export type TimelineName = string;

/**
 * The name of the first timeline, which is stored directly in the cluster's directory. A format 1
 * archive has no other timelines.
 */
export const firstTimeline: TimelineName = '000001';

const indexDigits = 16;

/**
 * The index of a dummy log piece, which releases up to 0.7.0 added to the first timeline of an
 * archive that has later ones. Readers skip it.
 */
export const fenceIndex = 9e15 as Index;

export function newTimelineName(number: number): TimelineName {
  return `${String(number).padStart(6, '0')}-${randomBytes(4).toString('hex')}`;
}

/** Returns the number by which users refer to a timeline. */
export function numberOf(name: TimelineName): number {
  return Number.parseInt(name, 10);
}

/**
 * Extracts a timeline's name from the name of its directory. Returns undefined if the directory is
 * not named like a timeline.
 */
export function parseTimelineName(directory: string): TimelineName | undefined {
  return /^(\d{6}-[0-9a-f]{8})\/$/.exec(directory)?.[1];
}

export function directoryOf(cluster: string, name: TimelineName): string {
  return name === firstTimeline ? cluster : `${cluster}/timelines/${name}`;
}

export function logName(directory: string, { first, last, timeMs }: LogName): string {
  return `${directory}/log/${digits(first)}-${digits(last)}-${timeText(timeMs)}`;
}

/**
 * Returns the key at which to start listing the log directory in order to find the log objects
 * whose first entry is at or after `index`.
 */
export function logNamesFrom(index: Index): string {
  return digits(index);
}

/** Parses the name of a log piece. Returns undefined if it is not one. */
export function parseLogName(name: string): LogName | undefined {
  const [, first, last, time = ''] = /^(\d{16})-(\d{16})-([\dT.]+Z)$/.exec(name) ?? [];
  const timeMs = parseTime(time);
  if (timeMs === undefined) return undefined;
  return { first: Number(first) as Index, last: Number(last) as Index, timeMs };
}

/** The entries that an object of summaries spans. */
export type SummariesName = Pick<LogName, 'first' | 'last'>;

/** The last index comes first, so that a listing can begin with the summaries that a replay needs. */
export function summariesName(directory: string, { first, last }: SummariesName): string {
  return `${directory}/summaries/${digits(last)}-${digits(first)}`;
}

/** Parses the name of an object of summaries. Returns undefined if it is not one. */
export function parseSummariesName(name: string): SummariesName | undefined {
  const [, last, first] = /^(\d{16})-(\d{16})$/.exec(name) ?? [];
  return last ? { first: Number(first) as Index, last: Number(last) as Index } : undefined;
}

export function snapshotName(directory: string, { index, timeMs, id }: SnapshotName): string {
  return `${directory}/snapshots/${digits(index)}-${timeText(timeMs)}-${id}`;
}

/** Parses the name of a snapshot. Returns undefined if it is not one. */
export function parseSnapshotName(name: string): SnapshotName | undefined {
  const [, index, time = '', id = ''] = /^(\d{16})-([\dT.]+Z)-(\w+)$/.exec(name) ?? [];
  const timeMs = parseTime(time);
  return timeMs === undefined ? undefined : { index: Number(index) as Index, timeMs, id };
}

/** Returns true if `one` comes before `other` in a listing. */
export function precedes(one: SnapshotName, other: SnapshotName): boolean {
  return snapshotName('', one) < snapshotName('', other);
}

/** Returns when a snapshot's upload began, which its id records. */
export function uploadTimeOf(id: string): number {
  return Number.parseInt(id, 10);
}

/** Returns the id for a new snapshot. It tells the age and the contents of orphaned parts. */
export function newSnapshotId(nowMs: number, index: Index): string {
  return `${nowMs}_${randomBytes(4).toString('hex')}_${index}`;
}

/** Returns the log index that a snapshot's id records, or 0 for the id of a release before 0.9.0. */
export function indexInId(id: string): number {
  return Number(id.split('_')[2] ?? 0);
}

/** The steps that follow the acceptance of an erasure. */
export type ErasureStep = 'audited' | 'done';

/** What a listing shows of an erasure. */
export interface ErasureName {
  /** The name of its object. */
  readonly id: string;
  /** Nothing from this entry on is erased. */
  readonly index: Index;
  readonly steps: readonly string[];
}

export function isPending({ steps }: ErasureName): boolean {
  return !steps.includes('done');
}

/** Returns true if an erasure needs nothing more from a writer. */
export function isSettled(erasure: ErasureName): boolean {
  return !isPending(erasure) && erasure.steps.includes('audited');
}

/** @param draft shared by the erasures of one command, one in each timeline */
export function erasureName(directory: string, index: Index, draft: string): string {
  return `${directory}/erased/${digits(index)}-${draft}`;
}

export function draftsOf(cluster: string): string {
  return `${cluster}/drafts`;
}

/** Parses the listing of the directory `erased`. */
export function parseErasureNames(listed: readonly string[]): ErasureName[] {
  const found = new Map<string, ErasureName & { steps: string[] }>();
  for (const name of listed) {
    const [, id = '', index, step] = /^((\d{16})-\w+)(?:\.(\w+))?$/.exec(name) ?? [];
    if (step !== undefined) found.get(id)?.steps.push(step);
    else if (index !== undefined) found.set(id, { id, index: Number(index) as Index, steps: [] });
  }
  return [...found.values()];
}

export function partName(directory: string, id: string, number: number): string {
  return `${directory}/parts/${id}/${String(number).padStart(6, '0')}`;
}

export function digestsName(directory: string, { index, timeMs }: MarkName): string {
  return `${directory}/digests/${digits(index)}-${timeText(timeMs)}`;
}

/** Parses the name of a digests object. Returns undefined if it is not one. */
export function parseDigestsName(name: string): MarkName | undefined {
  const [, index, time = ''] = /^(\d{16})-([\dT.]+Z)$/.exec(name) ?? [];
  const timeMs = parseTime(time);
  return timeMs === undefined ? undefined : { index: Number(index) as Index, timeMs };
}

export function jumpName(directory: string, { fromMs, index, toMs }: ClockJump): string {
  return `${directory}/jumps/${digits(index)}-${timeText(fromMs)}-${timeText(toMs)}`;
}

/** Parses the name of a clock jump object. Returns undefined if it is not one. */
export function parseJumpName(name: string): ClockJump | undefined {
  const [, index, from = '', to = ''] = /^(\d{16})-([\dT.]+Z)-([\dT.]+Z)$/.exec(name) ?? [];
  const [fromMs, toMs] = [parseTime(from), parseTime(to)];
  if (fromMs === undefined || toMs === undefined) return undefined;
  return { index: Number(index) as Index, fromMs, toMs };
}

/** Formats a time in ISO 8601, as users write it. */
export function textOf(timeMs: number): string {
  return new Date(timeMs).toISOString();
}

export function writerName(cluster: string): string {
  return `${cluster}/writer`;
}

function digits(index: Index): string {
  return String(index).padStart(indexDigits, '0');
}

function timeText(timeMs: number): string {
  return textOf(timeMs).replaceAll(/[-:]/g, '');
}

function parseTime(text: string): number | undefined {
  const iso = text.replace(/^(\d{4})(\d\d)(\d\dT\d\d)(\d\d)/, '$1-$2-$3:$4:');
  const time = Date.parse(iso);
  return Number.isNaN(time) ? undefined : time;
}
