import { DqliteError } from '../../base/errors.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { count64, nameText, uint64 } from '../../protocol/kinds.ts';
import type { PagesDigest } from '../../protocol/pages-digest.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import { responseTable } from '../../protocol/responses.ts';
import { padded, wordBytes } from '../../protocol/words.ts';
import { sliceOf } from '../../replica/snapshot-writer.ts';
import { VisiblePages } from '../../vfs/versions/visible-pages.ts';
import { checkDatabase } from '../access/access.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { waitFor, waitForTurn } from '../waiting/waits.ts';
import { newDigest } from './new-digest.ts';

/** The largest body size that a message header can express. */
const maxBodyBytes = 0xffff_ffff * wordBytes;

/**
 * A dump sleeps between chunks of work because, when CPUs are contended, the OS is slow to schedule
 * a thread that never sleeps, which would delay all requests. This is the shortest such sleep, and
 * equals the timer resolution. Shorter sleeps are put off until they add up to it.
 */
const minPauseMs = 1;

/**
 * Returns how long a dump sleeps, as a multiple of the time that it has just spent working.
 * @param quietMs the time since another client's last request
 */
function restFactor(quietMs: number): number {
  if (quietMs < 20) return 4;
  return quietMs < 1000 ? 1 : 0;
}

/**
 * Sends this server's committed version of a database as an SQLite file and an empty write-ahead
 * log. The version is pinned and streamed as fast as the client reads it, without being copied in
 * memory.
 */
export function dump(session: Session, { filename }: RequestOf<'dump'>): Steps {
  return sendFiles(session, filename, undefined);
}

/** Like `dump`, but appends a digest of the pages after the files. */
export function* checkedDump(session: Session, { filename }: RequestOf<'checkedDump'>): Steps {
  const digest = yield* newDigest(session);
  yield* sendFiles(session, filename, digest);
  if (!session.ended) uint64.write(session.writer, digest.value, 0);
}

function* sendFiles(session: Session, filename: string, digest: PagesDigest | undefined): Steps {
  const { machine } = session.shared;
  if (machine.restoring) throw DqliteError.of('busy');
  checkDatabase(session.identity, filename, session.accessTo(filename, true));
  const replica = machine.settings.isReserved(filename)
    ? undefined
    : machine.replicas.get(filename);
  // `replicated` is false for a database that has been opened but never written to. A plain DUMP
  // sends it as an empty database, as C dqlite does, whereas a dump with a digest reports it as not
  // found.
  const isMissing = replica?.replicated === false && digest !== undefined;
  if (replica === undefined || isMissing) throw DqliteError.of('databaseNotFound');
  const { database } = replica;
  const pages = new VisiblePages(database, database.committed);
  database.pin(pages.version);
  session.streamed = filename;
  try {
    writeHead(session, filename, pages, digest !== undefined);
    yield* sendPages(session, pages, digest, {
      send: (slice) => session.responses.send(slice),
      untilSent: () => session.sendSlice(undefined),
    });
  } catch (error) {
    // An error cannot be sent in the middle of a message, so close the connection instead.
    if (error instanceof DqliteError) session.end();
    else throw error;
  } finally {
    session.streamed = undefined;
    database.unpin(pages.version);
  }
  writeTail(session, filename);
}

/** Where `sendPages` sends the pages. */
export interface SliceTarget {
  /** Takes the slice that starts at page `first`, and returns true if its buffer may be reused. */
  send(slice: Buffer, first: number): boolean;
  untilSent(): Steps;
}

/** Sends all pages, and leaves time for other clients between the slices. */
export function* sendPages(
  session: Session,
  pages: VisiblePages,
  digest: PagesDigest | undefined,
  target: SliceTarget,
): Steps {
  const { clock, times } = session.shared;
  let usedMs = 0;
  let servedMs = times.phases.running;
  let servedAt = Number.NEGATIVE_INFINITY;
  // Reuse the buffer, since allocating one per slice would trigger frequent garbage collections.
  let sent: Buffer | undefined;
  for (let first = 1; first <= pages.pageCount; ) {
    const beganAt = clock.now();
    const slice = sliceOf(pages, first, sent);
    digest?.add(slice);
    sent = target.send(slice, first) ? slice : undefined;
    first += slice.length / pageBytes;
    usedMs += clock.now() - beganAt;
    yield* target.untilSent();
    if (times.phases.running > servedMs) servedAt = beganAt;
    servedMs = times.phases.running;
    if (first > pages.pageCount) return;
    const restMs = usedMs * restFactor(beganAt - servedAt);
    if (Math.max(restMs, usedMs) < minPauseMs) continue;
    yield* session.task.pause(
      (waiter) => (restMs > 0 ? waitFor(clock, restMs, waiter) : waitForTurn(clock, waiter)),
      undefined,
    );
    usedMs = 0;
  }
}

function writeHead(session: Session, name: string, pages: VisiblePages, isChecked: boolean): void {
  const { schemas, type } = isChecked ? responseTable.checkedFiles : responseTable.files;
  const imageBytes = pages.pageCount * pageBytes;
  const filesBytes = wordBytes + sizeOfEntry(name) + imageBytes + sizeOfEntry(walName(name));
  const bodyBytes = filesBytes + (isChecked ? wordBytes : 0);
  if (bodyBytes > maxBodyBytes) throw DqliteError.of('executeFailed');
  const { writer } = session;
  const at = writer.take(wordBytes);
  writer.bytes.writeUInt32LE(bodyBytes / wordBytes, at);
  writer.bytes.writeUInt32LE(type | (schemas[0] << 8), at + 4);
  count64.write(writer, 2, 0);
  nameText.write(writer, name, 0);
  count64.write(writer, imageBytes, 0);
}

function writeTail(session: Session, name: string): void {
  nameText.write(session.writer, walName(name), 0);
  count64.write(session.writer, 0, 0);
}

function walName(name: string): string {
  return `${name}-wal`;
}

/** Returns the encoded size of a file's name and length. */
function sizeOfEntry(name: string): number {
  return padded(name.length + 1) + wordBytes;
}
