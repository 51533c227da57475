import { constants, existsSync, fsyncSync, ftruncateSync, openSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { placeSqliteFile } from '../admin/offline/whole-file.ts';
import { Failure, UsageError } from '../base/errors.ts';
import { pageBytes } from '../protocol/commands.ts';
import type { VersionLine } from '../protocol/page-feed.ts';
import { writeAll } from '../runtime/process/write-all.ts';
import { Freelist } from '../vfs/freelist.ts';
import { schemaCookieOf } from '../vfs/page-one.ts';
import { blankPage } from '../vfs/page-set.ts';
import { locks, readAt } from './file-access.ts';
import { isStamped, pageHash, revisionIn, stamped } from './stamp.ts';
import { WalFile } from './wal-file.ts';

/**
 * Applies a server's updates to a local file, each as one transaction. The first copy is written
 * under another name, so the file exists only once it is complete.
 */
export class FollowedFile {
  /** The version that the file holds. Undefined if the file is missing or has been changed. */
  revision: string | undefined;
  /** True if free pages held data when the file was opened. Only a copy of all pages zeroes them. */
  hadDeletedValues = false;
  /** Undefined until the file exists. */
  wal: WalFile | undefined;
  readonly #path: string;
  readonly #descriptor: number;
  #pageOne: Buffer = Buffer.alloc(pageBytes);
  /** See `Stamp`. */
  #sum = 0;
  #update: { pageOne?: Buffer; sum: number } | undefined;

  /** @throws UsageError if the file is somebody else's, or another process is following it */
  static async open(path: string): Promise<FollowedFile> {
    const { lockFile } = locks();
    if (!existsSync(dirname(path))) throw new UsageError(`there is no directory ${dirname(path)}`);
    const isNew = !existsSync(path);
    const descriptor = isNew
      ? openSync(temporaryPath(path), constants.O_RDWR | constants.O_CREAT)
      : openSync(path, 'r+');
    if (!lockFile(descriptor)) {
      throw new UsageError(`another dqlited follow is already writing ${path}`);
    }
    const file = new FollowedFile(path, descriptor);
    if (isNew) ftruncateSync(descriptor);
    else if (!isStamped(readAt(descriptor, 0, pageBytes))) throw notOurs(path);
    else file.#verify(await WalFile.open(path, descriptor));
    return file;
  }

  private constructor(path: string, descriptor: number) {
    this.#path = path;
    this.#descriptor = descriptor;
  }

  /** True if pages have changed since the last commit. */
  get hasUpdate(): boolean {
    return this.#update !== undefined;
  }

  /** Adds a page to the update. Each page may come only once. */
  write(number: number, page: Buffer): void {
    const { wal } = this;
    this.#update ??= { sum: this.#sum };
    const update = this.#update;
    if (number === 1) {
      update.pageOne = page;
      return;
    }
    const old = wal !== undefined && number <= wal.pageCount ? wal.read(number) : undefined;
    // A server that does not know the file's version sends every page.
    if (old?.equals(page)) return;
    update.sum = (update.sum + pageHash(number, page) - (old ? pageHash(number, old) : 0)) >>> 0;
    if (wal !== undefined) wal.write(number, page);
    else writeAll(this.#descriptor, [page], (number - 1) * pageBytes);
  }

  async commit({ mayChangeSchema, pageCount, revision }: VersionLine): Promise<void> {
    const { wal } = this;
    let { pageOne = this.#pageOne, sum } = this.#update ?? { sum: this.#sum };
    for (let number = pageCount + 1; wal !== undefined && number <= wal.pageCount; number++) {
      sum = (sum - pageHash(number, wal.read(number))) >>> 0;
    }
    // Readers reload the schema only if its cookie changes. The cluster's own cookie starts over
    // when a database is dropped, and could make them read one table's rows as another's.
    const schemaCookie = (schemaCookieOf(this.#pageOne) + Number(mayChangeSchema)) >>> 0;
    pageOne = stamped(pageOne, { revision, pageCount, schemaCookie, sum });
    if (wal === undefined) await this.#create(pageOne);
    else wal.commit(pageOne, pageCount);
    [this.revision, this.#pageOne, this.#sum] = [revision, pageOne, sum];
    this.#update = undefined;
  }

  /** Discards the update. */
  rollBack(): void {
    if (this.wal === undefined) ftruncateSync(this.#descriptor);
    else this.wal.rollBack();
    this.#update = undefined;
  }

  /** Discards the update, and an incomplete first copy. The process keeps the locks until it exits. */
  abandon(): void {
    this.rollBack();
    if (this.wal === undefined) rmSync(temporaryPath(this.#path), { force: true });
  }

  #verify(wal: WalFile): void {
    const { pageCount } = wal;
    const freelist = Freelist.of({ pageCount, page: (number) => wal.read(number) });
    for (let number = 2; number <= pageCount; number++) {
      const page = wal.read(number);
      this.#sum = (this.#sum + pageHash(number, page)) >>> 0;
      this.hadDeletedValues ||= freelist.isLeaf(number) && !page.equals(blankPage);
    }
    this.wal = wal;
    this.#pageOne = wal.read(1);
    const schemaCookie = schemaCookieOf(this.#pageOne);
    this.revision = revisionIn(this.#pageOne, { pageCount, schemaCookie, sum: this.#sum });
  }

  async #create(pageOne: Buffer): Promise<void> {
    writeAll(this.#descriptor, [pageOne], 0);
    fsyncSync(this.#descriptor);
    if (existsSync(this.#path)) throw new Failure(notOurs(this.#path).message);
    placeSqliteFile(temporaryPath(this.#path), this.#path);
    this.wal = await WalFile.open(this.#path, this.#descriptor);
  }
}

function temporaryPath(path: string): string {
  return `${path}-first-copy`;
}

function notOurs(path: string): UsageError {
  return new UsageError(
    `${path} exists, and dqlited follow did not create it: delete it, or name another file`,
  );
}
