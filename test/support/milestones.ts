import { readNoteTrailers } from '../../src/storage/directory/commit-note.ts';
import { MilestoneFile } from '../../src/storage/directory/milestone-file.ts';
import { NodeDisk } from '../../src/storage/disk/node-disk.ts';

/** Reads what the server with this id would remember if it started now. */
export function readMilestones(directory: string, server: string) {
  return new MilestoneFile(new NodeDisk(), directory, readNoteTrailers(directory)).read(server);
}
