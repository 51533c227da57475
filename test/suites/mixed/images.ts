import { execFile } from 'node:child_process';
import { mkdtemp, open, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { dumpFiles } from '../../../src/admin/dump.ts';
import { ClientError } from '../../../src/wire/client-error.ts';

const execute = promisify(execFile);

/** The contents of a database on one server. */
interface Image {
  /** The database file, after a checkpoint of its write-ahead log. */
  readonly bytes: Buffer;
  /** The result of `PRAGMA integrity_check`. */
  readonly integrity: string;
  /** The result of a query. */
  readonly response: string;
}

const pageBytes = 4096;
const pageCountOffset = 28;
/** The deadline is this long because a C dqlite leader resends a lost snapshot only after 30 s. */
const deadlineMs = 45_000;
const pauseMs = 50;

/**
 * Dumps a database from one server and reads it with `sqlite3`, which also checkpoints the
 * write-ahead log that C servers send. Returns the image, or the reason why the server has none
 * yet.
 */
async function imageAt(address: string, database: string, query: string): Promise<Image | string> {
  const directory = await mkdtemp(join(tmpdir(), 'dqlited-image-'));
  const path = join(directory, 'image');
  try {
    const sizes = await dumpTo(path, address, database);
    if (sizes.every((size) => size === 0)) return 'there is no such database';
    const sql = `PRAGMA wal_checkpoint(TRUNCATE); PRAGMA integrity_check; ${query}`;
    const [, integrity = '', ...response] = (await outputOf(path, sql)).trimEnd().split('\n');
    return { bytes: usedPages(await readFile(path)), integrity, response: response.join('\n') };
  } catch (error) {
    // The server may not have the database yet, or may be restoring a snapshot.
    if (error instanceof ClientError && error.code !== 'protocol') return error.message;
    throw error;
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/**
 * Runs `sqlite3` and returns its output, which is an error message if a table does not exist yet.
 */
async function outputOf(path: string, sql: string): Promise<string> {
  const { stdout, stderr } = await execute('sqlite3', [path, sql]).catch(
    (error: { stdout: string; stderr: string }) => error,
  );
  return stdout + stderr;
}

/**
 * Truncates the file to the size in its header. C 1.11 does not shrink a file after VACUUM, and
 * leaves stale pages at the end.
 */
function usedPages(bytes: Buffer): Buffer {
  return bytes.subarray(0, bytes.readUInt32BE(pageCountOffset) * pageBytes);
}

/** Dumps a database to a file, with its write-ahead log next to it. Returns their sizes. */
async function dumpTo(path: string, address: string, database: string): Promise<number[]> {
  const sizes: number[] = [];
  const signal = AbortSignal.timeout(deadlineMs);
  for await (const { sizeBytes, chunks } of dumpFiles(address, database, signal)) {
    const file = await open(sizes.length === 0 ? path : `${path}-wal`, 'w');
    for await (const chunk of chunks) await file.write(chunk);
    await file.close();
    sizes.push(sizeBytes);
  }
  return sizes;
}

/**
 * Waits until all servers hold identical copies of a database, and the query returns the expected
 * result.
 * @returns the differences that remain at the deadline, if any
 */
export async function disagreements(
  addresses: readonly string[],
  database: string,
  query: string,
  expected: string,
): Promise<string[]> {
  const deadline = performance.now() + deadlineMs;
  for (;;) {
    const images = await Promise.all(addresses.map((address) => imageAt(address, database, query)));
    const wrong = images.flatMap((image, i) => {
      return complaints(image, images[0], expected).map((what) => {
        return `${database} at ${addresses[i]}: ${what}`;
      });
    });
    if (wrong.length === 0 || performance.now() > deadline) return wrong;
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}

function complaints(
  image: Image | string,
  first: Image | string | undefined,
  expected: string,
): string[] {
  if (typeof image === 'string') return [image];
  const wrong: string[] = [];
  if (image.integrity !== 'ok') wrong.push(`integrity_check: ${image.integrity}`);
  if (image.response !== expected) wrong.push(`${image.response} instead of ${expected}`);
  if (typeof first === 'object') wrong.push(...differences(image.bytes, first.bytes));
  return wrong;
}

/** Describes the first difference between two images. */
function differences(a: Buffer, b: Buffer): string[] {
  if (a.equals(b)) return [];
  if (a.length !== b.length) return [`${a.length} bytes instead of ${b.length}`];
  const at = a.findIndex((byte, i) => byte !== b[i]);
  const [page, offset] = [Math.floor(at / pageBytes) + 1, at % pageBytes];
  const hex = (bytes: Buffer) => bytes.subarray(at, at + 16).toString('hex');
  return [`page ${page} from byte ${offset}: ${hex(a)} instead of ${hex(b)}`];
}
