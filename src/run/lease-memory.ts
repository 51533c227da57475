// The memory that the processes on a holder's machine share for one leased database. The extension
// maps it (native-aio/vfs/src/trust.rs). It is a file of little-endian 64-bit words:
//
//   0  the generation, a random number that a writer replaces before it sends a commit
//   8  the generation of the latest commit that is known to have succeeded
//  16  the time on CLOCK_BOOTTIME, in milliseconds, until which the lease is valid
//  64  and every 64 bytes after that: the slot of a connection, which is 0 between transactions

import { createHash, randomBytes } from 'node:crypto';
import {
  closeSync,
  constants,
  existsSync,
  fchmodSync,
  fchownSync,
  openSync,
  readSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { Failure } from '../base/errors.ts';
import { isClaimId } from '../protocol/leases.ts';

const wordBytes = 8;
const slotBytes = 64;
const fileBytes = 64 * 1024;
const offsets = { begun: 0, finished: 8, validUntil: 16 } as const;

/** The state of the commits on this machine. */
export interface Generation {
  readonly value: bigint;
  /** True if no commit is in flight. False does not prove that there is one. */
  readonly isIdle: boolean;
}

export class LeaseMemory {
  /** The id of the lease. */
  readonly id: string;
  readonly path: string;
  /** False once the file has been deleted. Other processes then share the lease, but not this memory. */
  isShared = true;
  readonly #usedSlots = new Set<number>();
  #file: number | undefined;

  private constructor(id: string, path: string, file: number) {
    this.id = id;
    this.path = path;
    this.#file = file;
  }

  /**
   * Creates the shared memory of a new lease. Whoever may write to `mappedFile` may use it.
   * @throws Failure
   */
  static create(id: string, database: string, mappedFile: string): LeaseMemory {
    const path = pathOf(id, database);
    try {
      const { gid, mode, uid } = statSync(mappedFile);
      const file = openSync(path, 'wx+', 0o600);
      // Without the same group, the same mode would admit other users.
      const isAlike = attempt(() => fchownSync(file, process.geteuid?.() === 0 ? uid : -1, gid));
      if (isAlike) fchmodSync(file, (mode & 0o066) | 0o600);
      // Allocate every page now, because a fault on a full file system would kill the program.
      writeFileSync(file, Buffer.alloc(fileBytes));
      return new LeaseMemory(id, path, file);
    } catch (cause) {
      throw new Failure(`cannot create ${path}: ${(cause as Error).message}`, { cause });
    }
  }

  /** Opens the shared memory of a lease, if its holder is on this machine and this user may share it. */
  static find(id: string, database: string): LeaseMemory | undefined {
    if (!isClaimId(id)) return undefined;
    const path = pathOf(id, database);
    try {
      return new LeaseMemory(id, path, openSync(path, constants.O_RDWR | constants.O_NOFOLLOW));
    } catch {
      return undefined;
    }
  }

  /** Deletes the shared memory of a lease that has ended, if there is one. */
  static remove(id: string, database: string): void {
    attempt(() => rmSync(pathOf(id, database)));
  }

  /**
   * Puts a new file in place of one that has been deleted, as systemd does with a user's files when
   * the user logs out. A deleted file cannot get its name back, so from now on no snapshot is reused.
   */
  restore(database: string, mappedFile: string): void {
    if (existsSync(this.path)) return;
    this.setValidUntil(0);
    this.isShared = false;
    attempt(() => LeaseMemory.create(this.id, database, mappedFile).close());
  }

  get generation(): Generation {
    const value = this.#read(offsets.begun);
    return { value, isIdle: value === this.#read(offsets.finished) };
  }

  /** Invalidates every cached snapshot. The caller must hold the write lock. Returns the new generation. */
  beginCommit(): bigint {
    const value = randomBytes(wordBytes).readBigUInt64LE();
    this.#write(offsets.begun, value);
    return value;
  }

  finishCommit(generation: bigint): void {
    this.#write(offsets.finished, generation);
  }

  setValidUntil(bootTimeMs: number): void {
    if (this.isShared) this.#write(offsets.validUntil, BigInt(Math.floor(bootTimeMs)));
  }

  /** Returns the offset of a free slot, if there is one. Only the holder allocates slots. */
  takeSlot(): number | undefined {
    for (let slot = slotBytes; slot < fileBytes; slot += slotBytes) {
      if (this.#usedSlots.has(slot)) continue;
      this.#usedSlots.add(slot);
      return slot;
    }
    return undefined;
  }

  freeSlot(slot: number): void {
    this.#usedSlots.delete(slot);
  }

  markInTransaction(slot: number): void {
    this.#write(slot, 1n);
  }

  /** Returns a number that identifies the connection's open transaction, or 0 if it has none. */
  transactionIn(slot: number): bigint {
    return this.#read(slot);
  }

  /** From now on, the memory reads as zeros. Close it only if nobody can rely on the lease through it. */
  close(): void {
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
  }

  #read(offset: number): bigint {
    const word = Buffer.alloc(wordBytes);
    if (this.#file !== undefined) readSync(this.#file, word, 0, wordBytes, offset);
    return word.readBigUInt64LE();
  }

  #write(offset: number, value: bigint): void {
    const word = Buffer.alloc(wordBytes);
    word.writeBigUInt64LE(value);
    if (this.#file !== undefined) writeSync(this.#file, word, 0, wordBytes, offset);
  }
}

/** /dev/shm is never on the network, and systemd's PrivateTmp does not hide it from a cron job. */
function pathOf(id: string, database: string): string {
  const digest = createHash('sha256').update(`${id} ${database}`).digest('hex').slice(0, 32);
  return `${existsSync('/dev/shm') ? '/dev/shm' : '/tmp'}/dqlited-lease-${digest}`;
}

function attempt(work: () => void): boolean {
  try {
    work();
    return true;
  } catch {
    return false;
  }
}
