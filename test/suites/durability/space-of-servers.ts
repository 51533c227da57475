import { readdirSync, type Stats, statSync } from 'node:fs';
import { join } from 'node:path';

const everyMs = 500;
const blockBytes = 512;

/**
 * Monitors the disk usage of several servers, including open files that have been unlinked.
 * @param servers the process id and data directory of each server
 * @returns a function that stops monitoring and returns each server's peak usage
 */
export function watchSpace(
  servers: readonly (readonly [processId: number, directory: string])[],
): () => readonly number[] {
  const peaks = servers.map(() => 0);
  const look = (): void => {
    for (const [i, server] of servers.entries()) {
      peaks[i] = Math.max(peaks[i] ?? 0, spaceOf(...server));
    }
  };
  look();
  const timer = setInterval(look, everyMs);
  return () => {
    clearInterval(timer);
    look();
    return peaks;
  };
}

/** Returns the disk usage of one server. */
export function spaceOf(processId: number, directory: string): number {
  const { dev } = statSync(directory);
  const sizes = new Map<number, number>();
  for (const dir of [directory, `/proc/${processId}/fd`]) {
    for (const name of namesIn(dir)) {
      const found = factsOf(join(dir, name));
      if (found?.isFile() && found.dev === dev) sizes.set(found.ino, found.blocks * blockBytes);
    }
  }
  return [...sizes.values()].reduce((sum, bytes) => sum + bytes, 0);
}

/** Stats a file that may be deleted at any time. */
function factsOf(path: string): Stats | undefined {
  return statSync(path, { throwIfNoEntry: false });
}

function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory);
  } catch {
    return [];
  }
}
