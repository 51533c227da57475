import { readdirSync, readFileSync } from 'node:fs';

const listening = '0A';

/**
 * Counts the connections to a server's port that are not read by the listener's event loop.
 * The count comes from the kernel, so it does not depend on what the server reports about itself.
 */
export function movedSockets(processId: number, port: number): number {
  const sockets = readFileSync('/proc/net/tcp', 'utf8')
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .filter(([, local]) => Number.parseInt(local?.split(':')[1], 16) === port)
    .map((fields) => ({ state: fields[3], inode: Number(fields[9]) }));
  const listener = sockets.find(({ state }) => state === listening);
  const all = readdirSync(`/proc/${processId}/fdinfo`).flatMap((fd) => watchedBy(processId, fd));
  const main = all.find(({ inode }) => inode === listener?.inode)?.epoll;
  if (main === undefined) return 0;
  // The addon nests an epoll instance of its own in the event loop's.
  const ofMain = [main, ...all.filter(({ epoll }) => epoll === main).map(({ fd }) => fd)];
  const elsewhere = all.filter(({ epoll }) => !ofMain.includes(epoll)).map(({ inode }) => inode);
  return sockets.filter(({ inode }) => elsewhere.includes(inode)).length;
}

/** Lists the files that a descriptor watches, if it is an epoll instance and still open. */
function watchedBy(processId: number, epoll: string) {
  try {
    const info = readFileSync(`/proc/${processId}/fdinfo/${epoll}`, 'utf8');
    return [...info.matchAll(/^tfd: +(\d+) .* ino:(\w+)/gm)].map(([, fd, inode]) => ({
      epoll,
      fd,
      inode: Number.parseInt(inode, 16),
    }));
  } catch {
    return [];
  }
}
