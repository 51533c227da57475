/**
 * An anonymous file for a statement's temporary data that does not fit in memory. Its space is
 * reclaimed when the process exits, if not earlier, and nothing in it is needed after a crash.
 */
export interface ScratchFile {
  /** The file descriptor through which any thread of this process can read the file. */
  readonly descriptor: number;
  /** Reads into `target` from `offset`. Bytes that were never written read as zero. */
  read(target: Uint8Array, offset: number): void;
  /** Writes `source` at `offset`. Returns false if the disk is full. */
  write(source: Uint8Array, offset: number): boolean;
  truncate(sizeBytes: number): void;
  close(): void;
}
