import { rmSync } from 'node:fs';
import { chmod, mkdir, rename, rm } from 'node:fs/promises';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { dirname, join, relative, resolve } from 'node:path';
import { PackrStream, UnpackrStream } from 'msgpackr';
import { Failure } from '../base/errors.ts';
import type { Logger } from '../base/logger.ts';
import { keepOwner } from '../storage/disk/node-disk.ts';
import {
  type OperationName,
  type OperationResult,
  type Operations,
  operationTable,
} from './operations.ts';

type Handlers = Record<OperationName, (...given: never[]) => Promise<unknown>>;

const socketName = 'control.sock';
/** The maximum number of concurrent control connections. */
const maxControlConnections = 16;

/**
 * Returns msgpackr options that encode objects as plain maps, which any msgpack library can read,
 * and preserve bigints. It returns a new object each time because the streams mutate it.
 */
function packing(): { useRecords: boolean; largeBigIntToFloat: boolean } {
  return { useRecords: false, largeBigIntToFloat: false };
}

/**
 * Serves `Operations` on a unix socket in the data directory. Only root and the server's user can
 * connect. A request is a msgpack value: either an array of a method name and its arguments, or
 * just the name. The response is the result as a msgpack value.
 */
export async function serveControl(
  directory: string,
  operations: Handlers,
  logger: Logger,
): Promise<{ close(): void }> {
  const path = socketPath(directory);
  const server = createServer((socket) => serveConnection(socket, operations, logger));
  server.maxConnections = maxControlConnections;
  await listenForOwner(server, path);
  await keepOwner(path);
  return {
    close() {
      server.close();
      rmSync(path, { force: true });
    },
  };
}

/** Answers every call with the reason why a starting server is waiting for its name. */
export function serveWaiting(
  directory: string,
  because: () => string,
  logger: Logger,
): Promise<{ close(): void }> {
  const reply = async (): Promise<object> => ({ awaitsName: because() });
  const handlers = Object.fromEntries(Object.keys(operationTable).map((name) => [name, reply]));
  return serveControl(directory, handlers as Record<OperationName, typeof reply>, logger);
}

/**
 * Listens on a socket that only its owner can connect to. A new socket's mode depends on the umask,
 * so the socket is created in a private directory and moved into place after the chmod.
 */
async function listenForOwner(server: Server, path: string): Promise<void> {
  // Unix socket paths are limited in length. The temporary directory and socket have short names,
  // so that the temporary path is no longer than the final one.
  const directory = join(dirname(path), '.control');
  const inside = join(directory, 's');
  // A server that was killed may have left this directory behind.
  await rm(directory, { recursive: true, force: true });
  await mkdir(directory, { mode: 0o700 });
  await listening(server, inside);
  await chmod(inside, 0o600);
  await rename(inside, path);
  await rm(directory, { recursive: true });
}

function serveConnection(socket: Socket, operations: Handlers, logger: Logger): void {
  const asked = new UnpackrStream(packing());
  const answers = new PackrStream(packing());
  const drop = (error: Error): void => {
    logger.debug({ err: error }, 'control connection failed');
    socket.destroy();
  };
  for (const stream of [socket, asked, answers]) stream.on('error', drop);
  answers.pipe(socket);
  socket.pipe(asked).on('data', (message: unknown) => {
    const [operation, ...given] = Array.isArray(message) ? message : [message];
    if (!Object.hasOwn(operationTable, String(operation)))
      return drop(new Error('unknown question'));
    const carryOut = operations[operation as OperationName] as (
      ...given: unknown[]
    ) => Promise<unknown>;
    carryOut.apply(operations, given).then((reply) => answers.write(reply), drop);
  });
}

/** Thrown when no server is running on any of the given data directories. */
export class NotRunningError extends Failure {
  constructor(directories: readonly string[], advice = 'start one, or name its --data-dir') {
    const paths = directories.map((path) => resolve(path));
    super(`no server is running on ${paths.join(' or ')}: ${advice}`);
  }
}

/**
 * Calls a method on the server that is running on `directory`.
 * @throws NotRunningError if no server is running there, Failure if it doesn't respond within
 * `timeoutMs`
 */
export function askControl<Q extends OperationName>(
  directory: string,
  operation: Q,
  timeoutMs: number,
  ...given: Parameters<Operations[Q]>
): Promise<OperationResult<Q>> {
  return new Promise((succeed, reject) => {
    const socket = connect(socketPath(directory));
    const asked = new PackrStream(packing());
    const answers = new UnpackrStream(packing());
    const end = (): void => {
      clearTimeout(timer);
      socket.destroy();
    };
    const fail = (why: string | Failure): void => {
      end();
      reject(why instanceof Failure ? why : new Failure(why));
    };
    const busy = `the server on ${directory} did not respond within ${timeoutMs} ms: it is running a long statement, or has hung; see its log`;
    const timer = setTimeout(() => fail(busy), timeoutMs);
    socket.on('error', (error: NodeJS.ErrnoException) => fail(refusalOf(directory, error)));
    socket.on('close', () => {
      fail(
        `the server on ${directory} did not respond: it is stopping, too busy, or too old for this command; try again`,
      );
    });
    const foreign = `the program listening on ${join(directory, socketName)} is not dqlited`;
    answers.on('error', () => fail(foreign));
    answers.on('data', (reply: unknown) => {
      const isObject = typeof reply === 'object' && reply !== null;
      if (!isObject && typeof reply !== 'string') return fail(foreign);
      if (isObject && 'awaitsName' in reply) {
        return fail(
          `the server on ${directory} is waiting for the lookup of its name: ${reply.awaitsName}`,
        );
      }
      end();
      succeed(reply as OperationResult<Q>);
    });
    asked.pipe(socket).pipe(answers);
    asked.write([operation, ...given]);
  });
}

function refusalOf(directory: string, { code, message }: NodeJS.ErrnoException): Failure {
  if (code === 'ENOENT' || code === 'ENOTDIR' || code === 'ECONNREFUSED') {
    return new NotRunningError([directory]);
  }
  if (code === 'EACCES') {
    return new Failure(
      `only root and the user of the server may query the server on ${directory}: try again with sudo`,
    );
  }
  return new Failure(`cannot query the server on ${directory}: ${message}`);
}

/**
 * Returns the shorter of the absolute and the relative path, because a unix socket path is limited
 * to 107 bytes.
 */
function socketPath(directory: string): string {
  const path = join(directory, socketName);
  const fromHere = relative(process.cwd(), path);
  return fromHere.length < path.length ? fromHere : path;
}

function listening(server: Server, path: string): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.listen(path, () => {
      server.off('error', reject);
      resolve();
    });
  });
}
