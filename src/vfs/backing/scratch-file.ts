/**
 * A file for what a statement needs beside the data, and what does not fit into the memory. It has no name, and its space comes back at the latest when the
 * process ends. Nothing in it is ever needed after a crash.
 */
export interface ScratchFile {
  /** All threads of the process can read the file by this number. */
  readonly descriptor: number;
  /** Fills `target` with the bytes from `offset`. What was never written is zero. */
  read(target: Uint8Array, offset: number): void;
  /** Returns false when the disk is full. */
  write(source: Uint8Array, offset: number): boolean;
  truncate(sizeBytes: number): void;
  close(): void;
}
