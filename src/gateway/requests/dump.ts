import { DqliteError } from '../../base/errors.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { count64, nameText, uint64 } from '../../protocol/kinds.ts';
import type { PagesDigest } from '../../protocol/pages-digest.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import { responseTable } from '../../protocol/responses.ts';
import { padded, wordBytes } from '../../protocol/words.ts';
import { sliceOf } from '../../replica/snapshot-writer.ts';
import type { Image } from '../../vfs/versions/image.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { waitFor } from '../waiting/waits.ts';
import { newDigest } from './new-digest.ts';

/** Longest body that fits into the header of a message. */
const maxBodyBytes = 0xffff_ffff * wordBytes;

/**
 * A copy rests as soon as it owes a rest of this length, the shortest that a timer knows. A thread that always works gets no processor at once when
 * others want one, too, and then all requests wait.
 */
const shortestRestMs = 1;

/** The server counts as busy for this time after a request of another client. */
const busyForMs = 20;

/** The rest takes so many times as long as the work before it. */
const restFactor = { busy: 4, idle: 1 } as const;

/**
 * Sends the committed version of a database, as this server has it, as an SQLite file and an empty write-ahead log. The
 * version is pinned and sent as fast as the client reads it, without a copy in memory.
 */
export function dump(session: Session, { filename }: RequestOf<'dump'>): Steps {
  return sendFiles(session, filename, undefined);
}

/** Like `dump`, with the digest of the pages behind the files. */
export function* checkedDump(session: Session, { filename }: RequestOf<'checkedDump'>): Steps {
  const digest = yield* newDigest(session);
  yield* sendFiles(session, filename, digest);
  if (!session.ended) uint64.write(session.writer, digest.value, 0);
}

function* sendFiles(session: Session, filename: string, digest: PagesDigest | undefined): Steps {
  const { machine } = session.shared;
  if (machine.restoring) throw DqliteError.of('busy');
  const replica = machine.settings.isReserved(filename)
    ? undefined
    : machine.replicas.get(filename);
  // A client has only opened such a database. DUMP sends an empty one then, as C servers do.
  const isMissing = replica?.replicated === false && digest !== undefined;
  if (replica === undefined || isMissing) throw DqliteError.of('databaseNotFound');
  const image = replica.database.pinCommitted();
  try {
    writeHead(session, filename, image, digest !== undefined);
    yield* sendPages(session, image, digest);
  } catch (error) {
    // A failure cannot be sent in the middle of a message: the connection closes.
    if (error instanceof DqliteError) session.end();
    else throw error;
  } finally {
    image.release();
  }
  writeTail(session, filename);
}

function* sendPages(session: Session, image: Image, digest: PagesDigest | undefined): Steps {
  const { clock, times } = session.shared;
  let usedMs = 0;
  let servedMs = times.phases.running;
  let busyUntil = 0;
  // New memory for each slice would make V8 collect garbage again and again.
  let sent: Buffer | undefined;
  for (let first = 1; first <= image.pageCount; ) {
    const beganAt = clock.now();
    const slice = sliceOf(image, first, sent);
    digest?.add(slice);
    sent = session.answers.send(slice) ? slice : undefined;
    first += slice.length / pageBytes;
    usedMs += clock.now() - beganAt;
    yield* session.sendSlice(undefined);
    if (times.phases.running > servedMs) busyUntil = beganAt + busyForMs;
    servedMs = times.phases.running;
    const restMs = usedMs * (beganAt < busyUntil ? restFactor.busy : restFactor.idle);
    if (restMs < shortestRestMs) continue;
    yield* session.task.pause((waiter) => waitFor(clock, restMs, waiter), undefined);
    usedMs = 0;
  }
}

function writeHead(session: Session, name: string, image: Image, isChecked: boolean): void {
  const { schemas, type } = isChecked ? responseTable.checkedFiles : responseTable.files;
  const imageBytes = image.pageCount * pageBytes;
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

/** A name and a size. */
function sizeOfEntry(name: string): number {
  return padded(name.length + 1) + wordBytes;
}
