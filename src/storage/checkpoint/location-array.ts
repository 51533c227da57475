/** Copying a shorter array to another thread takes only microseconds. */
export const minSharedLength = 4096;

/**
 * Allocates an array for the page locations of one database, which will be sent to another thread.
 * Only a long one is in shared memory. The time that Node.js takes to send a message grows with the
 * square of the number of shared buffers in it, and a server may have thousands of small databases.
 */
export function locationArray(length: number): Uint32Array {
  if (length < minSharedLength) return new Uint32Array(length);
  return new Uint32Array(new SharedArrayBuffer(length * Uint32Array.BYTES_PER_ELEMENT));
}
