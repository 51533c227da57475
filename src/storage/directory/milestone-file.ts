import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Arrival, type Milestones, mergeMilestones } from '../../protocol/milestones.ts';
import { NodeDisk } from '../disk/node-disk.ts';
import { readOptional, replace } from './app-files.ts';
import { decodeChecked, encodeChecked } from './checked-json.ts';
import { readNoteTrailers } from './commit-note.ts';

const fileName = 'milestones';
const format = 1;

/** The facts by which a data directory recognizes copies of itself and of other members. */
export interface MilestoneRecord {
  /** The decimal id of the server that wrote the record. */
  readonly server: string;
  /** Describes the machine from which that server last entered the cluster. */
  readonly host?: string | undefined;
  readonly arrival?: Arrival | undefined;
  readonly members: Milestones;
  /** Set from the loss of the file until the members have supplied the count of starts again. */
  readonly hasLostCount?: true | undefined;
}

/** Combines the intact parts of the file and of the commit note. Another id's record is ignored. */
export async function readMilestones(directory: string, server: string): Promise<MilestoneRecord> {
  const text = await readOptional(join(directory, fileName)).catch(() => '');
  const record = decodeChecked<MilestoneRecord>(format, text ?? '');
  if (record !== undefined && record.server !== server) return { server, members: {} };
  const noted = readNoteTrailers(directory).map((one) => decodeChecked<Milestones>(format, one));
  const members = mergeMilestones(record?.members, ...noted);
  const isLost = record === undefined && (text !== undefined || server in members);
  return { ...record, server, members, ...(isLost && { hasLostCount: true }) };
}

/** Durably replaces the record. */
export async function writeMilestones(directory: string, record: MilestoneRecord): Promise<void> {
  await replace(join(directory, fileName), encodeChecked(format, record));
  await new NodeDisk().syncDirectory(directory);
}

/** Encodes milestones for the end of the commit note, where they cost no write of their own. */
export function milestoneTrailer(members: Milestones = {}): string {
  return Object.keys(members).length === 0 ? '' : String(encodeChecked(format, members));
}

/** Removes the record, if there is one. */
export function clearMilestones(directory: string): Promise<void> {
  return rm(join(directory, fileName), { force: true });
}
