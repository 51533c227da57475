/**
 * Locks a directory where nothing can call flock(2). Each contender listens on a unix socket of its own in the directory, and then
 * looks for other sockets that answer. Of two contenders the later one always finds the earlier one. The socket of a dead process
 * does not answer, so no crash leaves a lock behind.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, readdir, rm, symlink } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';

const lockName = /^lock-[\w-]{7}$/;
/** A running server that holds a flock has this socket. */
const controlName = 'control.sock';
/** The longest path of a socket that macOS allows. Node.js cuts a longer one off. */
const maxPathBytes = 103;

/** Takes the lock, and returns the function that gives it back. Undefined: somebody else has the lock, or takes it just now. */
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
    // Another contender may have taken this socket for a dead one, in the moment before it listened.
    if ((await anyAnswers(short, [...others, controlName])) || !existsSync(join(directory, own))) {
      await release();
      return undefined;
    }
    for (const name of others) await rm(join(directory, name), { force: true });
    return release;
  });
}

/** Whether a process holds the lock of `lockBySocket`. Changes nothing. */
export async function isLockedBySocket(directory: string): Promise<boolean> {
  const names = await locksIn(directory).catch(() => []);
  return names.length > 0 && withShortPath(directory, (short) => anyAnswers(short, names));
}

async function locksIn(directory: string): Promise<string[]> {
  return (await readdir(directory)).filter((name) => lockName.test(name));
}

async function anyAnswers(directory: string, names: readonly string[]): Promise<boolean> {
  const answers = await Promise.all(names.map((name) => mayBeAlive(join(directory, name))));
  return answers.includes(true);
}

/** A socket that this user may not use, or whose queue is full, counts as alive. */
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

/** Calls `use` with a path of the directory that is short enough for sockets: if need be, a symbolic link. */
async function withShortPath<T>(directory: string, use: (short: string) => Promise<T>): Promise<T> {
  if (Buffer.byteLength(join(directory, controlName)) <= maxPathBytes) return use(directory);
  const folder = await mkdtemp(join(tmpdir(), 'dq-'));
  try {
    await symlink(resolve(directory), join(folder, 'd'));
    return await use(join(folder, 'd'));
  } finally {
    await rm(folder, { recursive: true });
  }
}
