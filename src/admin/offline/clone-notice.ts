import { readOriginal } from '../../storage/directory/clone-marker.ts';

/** Describes the first of these data directories that is marked as a clone, if there is one. */
export async function cloneNotice(directories: readonly string[]): Promise<string | undefined> {
  for (const directory of directories) {
    const original = await readOriginal(directory).catch(() => undefined);
    if (original !== undefined)
      return `${directory} holds a clone of ${original}: start it to see your choices`;
  }
  return undefined;
}
