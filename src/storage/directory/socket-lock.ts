/**
 * Locks a directory when flock(2) is unavailable. Each contender listens on its own Unix socket in
 * the directory, and then checks whether any other socket there accepts connections. Of two
 * contenders, the later one always sees the earlier one. A dead process's socket refuses
 * connections, so a crash never leaves a stale lock.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, readdir, rm, symlink } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';

const lockName = /^lock-[\w-]{7}$/;
/**
 * The control socket of a running server. It is probed too, to detect a server that locked the
 * directory with flock(2).
 */
const controlName = 'control.sock';
/** The longest socket path that macOS allows. Node.js truncates longer ones. */
const maxPathBytes = 103;

/**
 * Acquires the lock and returns a function that releases it. Returns undefined if another process
 * holds the lock or is acquiring it right now.
 */
export function lockBySocket(directory: string): Promise<(() => Promise<void>) | undefined> {
  return withShortPath(directory, async (short) => {
    const own = `lock-${randomBytes(5).toString('base64url')}`;
    const server = createServer((socket) => socket.destroy()).unref();
    await once(server.listen(join(short, own)), 'listening');
    const release = async (): Promise<void> => {
      server.close();
      await rm(join(directory, own), { force: true });
    };
    const others = (await locksIn(directory)).filter((name) => name !== own);
    // Give up if another process is listening. Also give up if our own socket file is gone: another
    // process competing for the lock may have probed it just before we started listening, mistaken
    // it for a dead one, and removed it.
    if ((await anyResponds(short, [...others, controlName])) || !existsSync(join(directory, own))) {
      await release();
      return undefined;
    }
    for (const name of others) await rm(join(directory, name), { force: true });
    return release;
  });
}

/** Returns whether any process holds the `lockBySocket` lock, without modifying anything. */
export async function isLockedBySocket(directory: string): Promise<boolean> {
  const names = await locksIn(directory).catch(() => []);
  return names.length > 0 && withShortPath(directory, (short) => anyResponds(short, names));
}

async function locksIn(directory: string): Promise<string[]> {
  return (await readdir(directory)).filter((name) => lockName.test(name));
}

async function anyResponds(directory: string, names: readonly string[]): Promise<boolean> {
  const responses = await Promise.all(names.map((name) => mayBeAlive(join(directory, name))));
  return responses.includes(true);
}

/**
 * Returns whether a process may be listening on this Unix socket. Errors such as a denied
 * permission or a full backlog do not rule that out, so they yield true.
 */
async function mayBeAlive(path: string): Promise<boolean> {
  const socket = connect(path);
  try {
    await once(socket, 'connect');
    return true;
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException;
    return !['ECONNREFUSED', 'ENOENT', 'ENOTSOCK'].includes(code);
  } finally {
    socket.destroy();
  }
}

/**
 * Calls `use` with a path to the directory that is short enough for sockets, through a temporary
 * symlink if necessary.
 */
async function withShortPath<T>(directory: string, use: (short: string) => Promise<T>): Promise<T> {
  if (Buffer.byteLength(join(directory, controlName)) <= maxPathBytes) return use(directory);
  const dir = await mkdtemp(join(tmpdir(), 'dq-'));
  try {
    await symlink(resolve(directory), join(dir, 'd'));
    return await use(join(dir, 'd'));
  } finally {
    await rm(dir, { recursive: true });
  }
}
