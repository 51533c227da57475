import { randomBytes } from 'node:crypto';
import type { Index } from '../base/ids.ts';

/**
 * The objects of an archive. CLUSTER is the name that a cluster got when it was founded.
 *
 *   CLUSTER/writer                       which server writes at present
 *   CLUSTER/timelines/NAME/              the FOLDER of a timeline. That of the first one may be CLUSTER itself
 *   FOLDER/timeline                      why the timeline began. A timeline below timelines/ counts only when it has this
 *   FOLDER/log/FIRST-LAST-TIME           the entries FIRST to LAST of the log
 *   FOLDER/snapshots/INDEX-TIME-ID       all databases after the entry INDEX: a list of parts
 *   FOLDER/parts/ID/NUMBER               a part of that snapshot
 *   FOLDER/digests/INDEX-TIME            digests of a server's databases after the entry INDEX, taken before TIME
 *   FOLDER/jumps/INDEX-FROM-TO           empty: before the entry INDEX the clock of the leader jumped from one time to another
 *
 * Numbers have leading zeros, so that the names sort like the numbers. TIME is that of the newest transaction up to the last entry, in UTC:
 * 20261218T190311.123Z.
 *
 * The range in the name makes it harmless if two servers write at the same time: their objects hold the same committed entries, and
 * neither can replace an object by one that holds less.
 */
export interface LogName {
  readonly first: Index;
  readonly last: Index;
  readonly timeMs: number;
}

/** The name of a snapshot. */
export interface SnapshotName {
  readonly index: Index;
  readonly timeMs: number;
  /** Names the parts. Two servers may store the same snapshot, in parts that differ. */
  readonly id: string;
}

/** An entry of the log, with a time that is not before that of the newest transaction up to it. */
export interface MarkName {
  readonly index: Index;
  readonly timeMs: number;
}

/** A jump of the times in the log. */
export interface ClockJump {
  /** The first entry after the jump. */
  readonly index: Index;
  /** The clock has reached this time before the jump. */
  readonly fromMs: number;
  /** The time of the entry. */
  readonly toMs: number;
}

/** Six digits that count the timelines, and a random part unless it is `firstTimeline`. Newer timelines sort later. */
export type TimelineName = string;

/** The timeline in the folder of the cluster. Format 1 has no other. */
export const firstTimeline: TimelineName = '000001';

const indexDigits = 16;

/** A piece at this index, in the first timeline, makes versions that know only format 1 refuse an archive with later timelines. */
export const fenceIndex = 9e15 as Index;

export function newTimelineName(number: number): TimelineName {
  return `${String(number).padStart(6, '0')}-${randomBytes(4).toString('hex')}`;
}

/** The number by which users name a timeline. */
export function numberOf(name: TimelineName): number {
  return Number.parseInt(name, 10);
}

/** Undefined: not a folder of ours. */
export function parseTimelineName(folder: string): TimelineName | undefined {
  return /^(\d{6}-[0-9a-f]{8})\/$/.exec(folder)?.[1];
}

export function folderOf(cluster: string, name: TimelineName): string {
  return name === firstTimeline ? cluster : `${cluster}/timelines/${name}`;
}

export function logName(folder: string, { first, last, timeMs }: LogName): string {
  return `${folder}/log/${digits(first)}-${digits(last)}-${timeText(timeMs)}`;
}

/** The names of the log objects that may hold entries from `index` on sort after this text, in the folder of the log. */
export function logNamesFrom(index: Index): string {
  return digits(index);
}

/** Undefined: not an object of ours. */
export function parseLogName(name: string): LogName | undefined {
  const [, first, last, time = ''] = /^(\d{16})-(\d{16})-([\dT.]+Z)$/.exec(name) ?? [];
  const timeMs = parseTime(time);
  if (timeMs === undefined) return undefined;
  return { first: Number(first) as Index, last: Number(last) as Index, timeMs };
}

export function snapshotName(folder: string, { index, timeMs, id }: SnapshotName): string {
  return `${folder}/snapshots/${digits(index)}-${timeText(timeMs)}-${id}`;
}

/** Undefined: not an object of ours. */
export function parseSnapshotName(name: string): SnapshotName | undefined {
  const [, index, time = '', id = ''] = /^(\d{16})-([\dT.]+Z)-(\w+)$/.exec(name) ?? [];
  const timeMs = parseTime(time);
  return timeMs === undefined ? undefined : { index: Number(index) as Index, timeMs, id };
}

export function partName(folder: string, id: string, number: number): string {
  return `${folder}/parts/${id}/${String(number).padStart(6, '0')}`;
}

export function digestsName(folder: string, { index, timeMs }: MarkName): string {
  return `${folder}/digests/${digits(index)}-${timeText(timeMs)}`;
}

/** Undefined: not an object of ours. */
export function parseDigestsName(name: string): MarkName | undefined {
  const [, index, time = ''] = /^(\d{16})-([\dT.]+Z)$/.exec(name) ?? [];
  const timeMs = parseTime(time);
  return timeMs === undefined ? undefined : { index: Number(index) as Index, timeMs };
}

export function jumpName(folder: string, { fromMs, index, toMs }: ClockJump): string {
  return `${folder}/jumps/${digits(index)}-${timeText(fromMs)}-${timeText(toMs)}`;
}

/** Undefined: not an object of ours. */
export function parseJumpName(name: string): ClockJump | undefined {
  const [, index, from = '', to = ''] = /^(\d{16})-([\dT.]+Z)-([\dT.]+Z)$/.exec(name) ?? [];
  const [fromMs, toMs] = [parseTime(from), parseTime(to)];
  if (fromMs === undefined || toMs === undefined) return undefined;
  return { index: Number(index) as Index, fromMs, toMs };
}

/** A moment, as users write it. */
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
