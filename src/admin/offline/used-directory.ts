import { statSync } from 'node:fs';
import { join } from 'node:path';
import { lockFileName } from '../../storage/directory/directory-lock.ts';

/** Returns true if a server has run in a directory, or if this user may not find out. */
export function isUsedByServer(directory: string): boolean {
  try {
    statSync(join(directory, lockFileName));
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EACCES';
  }
}
