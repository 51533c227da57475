import { readdirSync, readlinkSync, type Stats, statSync } from 'node:fs';
import { basename, join } from 'node:path';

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
  return filesOf(processId, directory).reduce((sum, { bytes }) => sum + bytes, 0);
}

/** Returns the files in a server's directory, and those on the same disk that it holds open. */
export function filesOf(processId: number, directory: string): { name: string; bytes: number }[] {
  const { dev } = statSync(directory);
  const files = new Map<number, { name: string; bytes: number }>();
  for (const dir of [directory, `/proc/${processId}/fd`]) {
    for (const name of namesIn(dir)) {
      const path = join(dir, name);
      const found = factsOf(path);
      if (!found?.isFile() || found.dev !== dev || files.has(found.ino)) continue;
      const bytes = found.blocks * blockBytes;
      files.set(found.ino, { name: dir === directory ? name : targetOf(path), bytes });
    }
  }
  return [...files.values()];
}

function targetOf(link: string): string {
  try {
    return basename(readlinkSync(link));
  } catch {
    return 'a file that was just closed';
  }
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
