import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Arrival, type Milestones, mergeMilestones } from '../../protocol/milestones.ts';
import { NodeDisk } from '../disk/node-disk.ts';
import { replace } from './app-files.ts';
import { decodeChecked, encodeChecked } from './checked-json.ts';
import { readNoteTrailers } from './commit-note.ts';

const fileName = 'milestones';
const format = 1;

/** What a data directory remembers in order to recognize copies of itself and of other members. */
export interface MilestoneRecord {
  /** The decimal id of the server that wrote the record. */
  readonly server: string;
  /** Describes the machine from which that server last entered the cluster. */
  readonly host?: string | undefined;
  readonly arrival?: Arrival | undefined;
  readonly members: Milestones;
}

/** Returns an empty record if the file is missing or damaged, or belongs to another id. */
export async function readMilestones(directory: string, server: string): Promise<MilestoneRecord> {
  const text = await readFile(join(directory, fileName), 'utf8').catch(() => '');
  const record = decodeChecked<MilestoneRecord>(format, text);
  if (record?.server !== server) return { server, members: {} };
  const noted = readNoteTrailers(directory).map((one) => decodeChecked<Milestones>(format, one));
  return { ...record, members: mergeMilestones(record.members, ...noted) };
}

/** Durably replaces the record. */
export async function writeMilestones(directory: string, record: MilestoneRecord): Promise<void> {
  await replace(join(directory, fileName), encodeChecked(format, record));
  await new NodeDisk().syncDirectory(directory);
}

/** Encodes milestones for the end of the commit note, where they cost no write of their own. */
export function milestoneTrailer(members: Milestones): Buffer {
  return encodeChecked(format, members);
}

/** Removes the record, if there is one. */
export function clearMilestones(directory: string): Promise<void> {
  return rm(join(directory, fileName), { force: true });
}
