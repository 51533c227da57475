import { DqliteError } from '../base/errors.ts';
import { encodeFrames, type Page } from '../protocol/commands.ts';
import { isInternalFile, isInternalName } from '../protocol/internal-files.ts';
import type { SpeculativeTransaction } from '../vfs/files/paged-database.ts';
import { claimedPageCount } from '../vfs/page-one.ts';
import { readablePageOne } from '../vfs/versions/readable-page-one.ts';
import type { Replica } from './replica.ts';

/** The part of the state machine through which internal databases are read and written. */
export interface InternalStore {
  readonly replicas: ReadonlyMap<string, Replica>;
  open(name: string): Replica;
  close(replica: Replica): void;
  submit(transaction: SpeculativeTransaction, by?: string, encoded?: Uint8Array): void;
}

/**
 * Proposes those of `pages` that differ from the newest version of an internal database. The entry
 * precedes every later proposal in the log.
 * @param repeatsAll whether to propose the unchanged pages too
 */
export function writeInternal(
  store: InternalStore,
  name: string,
  pages: readonly Page[],
  pageCount: number,
  repeatsAll = false,
): void {
  const replica = store.open(name);
  const { database } = replica;
  const { memory } = database.store;
  const changed = pages.filter(({ content, number }) => {
    const before = database.page(number, database.head);
    return repeatsAll || before === undefined || Buffer.compare(content, before) !== 0;
  });
  const slots = new Map<number, number>();
  for (const { content, number } of changed) {
    const slot = memory.take();
    memory.page(slot).set(content);
    slots.set(number, slot);
  }
  // Encode the log entry here instead of leaving that to `submit`. A transaction that arrives
  // already encoded is proposed as a single entry and never split, so no later proposal can get
  // into the log before it is complete.
  store.submit(database.publish(slots, pageCount), name, encodeFrames(name, changed));
  store.close(replica);
}

/**
 * Returns true if `name` is reserved for an internal database. If an older release stored a user's
 * database under that name, the name is not reserved until that database is dropped.
 */
export function isReserved(name: string, replica: Replica | undefined): boolean {
  if (!isInternalName(name)) return false;
  if (replica?.replicated !== true || isDropping(replica)) return true;
  const pageOne = replica.database.page(1, replica.database.head);
  return pageOne === undefined || isInternalFile(name, pageOne);
}

/**
 * Checks that writing to an internal database would not overwrite a user's database.
 * @throws DqliteError `reservedDatabaseName`
 */
export function checkReserved({ replicas }: InternalStore, name: string): void {
  if (isReserved(name, replicas.get(name))) return;
  const next = `an older release has stored the database "${name}" there; move it with \`dqlited database rename\``;
  throw DqliteError.of('reservedDatabaseName', next);
}

/** Returns true if the newest transaction, committed or not, drops the database. */
export function isDropping({ database }: Replica): boolean {
  const pageOne = readablePageOne(database, database.head);
  return pageOne !== undefined && claimedPageCount(pageOne) === 0;
}
