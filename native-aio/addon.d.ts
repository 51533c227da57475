// Printed by build.mjs from the code in src: do not edit.

/**
 * Opens a unix socket and binds it to the abstract name `name`. Returns a descriptor that Node.js can listen on, or a
 * negative errno.
 */
export declare function bindAbstractSocket(name: string): number;

/**
 * Connects to the unix socket with the abstract name `name`. Returns the descriptor of the connection, or a negative errno.
 * Never blocks: the result is -EAGAIN when too many connections wait for the server.
 */
export declare function connectAbstractSocket(name: string): number;

/**
 * Allocates `sizeBytes` of zeroed memory that starts at a page boundary. The memory is freed when the ArrayBuffer is garbage
 * collected.
 *
 * Node.js never transfers such an ArrayBuffer to another thread. Do not call `markAsUntransferable` on it: Node.js 24 and 26
 * would abort when the thread ends.
 */
export declare function allocateArena(sizeBytes: number): ArrayBuffer;

/** How many writes one `DurableWriter` can have in flight. */
export declare function maxInFlight(): number;

/**
 * Writes bytes to files and makes them durable, without blocking the event loop. It works on the thread that created
 * it, which may be the main thread or a worker.
 */
export declare class DurableWriter {
  /**
   * With `ioUring` the kernel writes through io_uring, else a thread of the addon writes. The constructor throws when
   * io_uring is not available.
   *
   * When writes complete, the writer stores a pair of numbers for each into `completions`: the ticket, and the result.
   * The result is the number of written bytes, or a negative errno. Then the writer calls `onCompletions` once, with the
   * number of pairs. `completions` needs at least 2 * maxInFlight() elements and must not be transferred.
   */
  constructor(ioUring: boolean, onCompletions: (count: number) => void, completions: Int32Array)
  /**
   * Starts to write all bytes of `source` at `position` of a file, and returns a ticket. The completion with this
   * ticket comes when the bytes are durable. Until then do not change or transfer `source`, and do not close
   * `descriptor`.
   *
   * Throws when maxInFlight() writes are in flight. After the kernel has refused a request, every call throws.
   *
   * `separateSync` has an effect only with io_uring: the kernel gets the write and the sync as two linked requests,
   * instead of one request for both. Use it for direct writes to a device whose cache has to be flushed. With one
   * request, the kernel starts the flush only when the processor that the device has interrupted is free. With two
   * requests, a result that is smaller than the length of `source` means bytes that are not durable yet: they are
   * when the rest is written.
   */
  write(descriptor: number, source: Uint8Array, position: number, separateSync: boolean): number
  /**
   * Starts to create a file of `sizeBytes` zeros, and returns a ticket. `sizeBytes` must be a multiple of 4096. The
   * file is written under `temporaryName` first, so a file with the name `name` is always complete.
   *
   * The result in the completion is a descriptor for direct writes, or a negative errno; after an error no file is
   * left. The error is -EINVAL when the file system has no direct I/O. Throws when the writer uses io_uring.
   */
  createZeroed(directory: string, temporaryName: string, name: string, sizeBytes: number): number
  /**
   * Call this when writes with `separateSync` have been in flight for suspiciously long. The kernel may have no thread for
   * their syncs. The writer then cancels the syncs that have not begun, and repeats these writes in a way that needs no
   * thread. The completions come as usual.
   */
  takeBackSyncs(): void
  /**
   * Waits for the writes in flight and frees all memory. `onCompletions` is not called any more. A second call does
   * nothing.
   */
  close(): void
}

/**
 * Locks an open file with `flock`, without waiting. Returns false when the file is locked already. The lock ends when the
 * descriptor is closed, and so at the latest when the process ends.
 */
export declare function lockFile(descriptor: number): boolean;

/** Whether nobody else has this file open, in this process or in another one. Also false when the system does not tell. */
export declare function isOpenOnce(descriptor: number): boolean;

/**
 * Gives memory back that the C library keeps after it was freed. It does this on a thread of its own: it may take some 100 ms, and other
 * threads wait when they need memory meanwhile. So call it when the process is idle.
 */
export declare function releaseFreeMemory(): void;

/**
 * Reads many TCP sockets on the event loop of the thread that creates it, with one call into JavaScript for all
 * sockets that have new data.
 *
 * The kernel is told that the data has been read only after this call returns. So when JavaScript answers during the
 * call, the answer also carries the acknowledgement of TCP, and the kernel sends one packet less.
 */
export declare class SocketReader {
  /**
   * When sockets have new data, the reader copies the data into `bytes`, for one socket after the other. For each
   * socket it stores two numbers into `pieces`: the number of the socket, and a result. The result is the number of
   * bytes, 0 at the end of the stream, or a negative errno; after 0 and errors the socket gives no more data. Then
   * the reader calls `onReadable` with the number of pairs.
   *
   * `bytes` is valid until `onReadable` returns. `pieces` needs at least 128 elements. Neither may be transferred.
   */
  constructor(onReadable: (count: number) => void, bytes: Uint8Array, pieces: Int32Array)
  /**
   * Adds a socket and returns its number. Reading begins with `start`. Until `remove`, the socket must stay open and
   * nothing else may read it. Throws when it is not a TCP socket.
   */
  add(descriptor: number): number
  /** Starts to read a socket, or continues after `stop`. */
  start(number: number): void
  /** Stops reading a socket until `start` is called. */
  stop(number: number): void
  /**
   * Reads more data of a socket at once, without waiting: the data after everything that `onReadable` got. Returns
   * the number of bytes in `target`, 0 at the end of the stream, a negative errno, or null when no data has arrived.
   */
  take(number: number, target: Uint8Array): number | null
  /** Removes a socket. Other code may read or close it now. It will not see the data that `onReadable` got. */
  remove(number: number): void
}

/** Lets `TlsRecords` find the TLS connections that begin from now on. False: this Node.js does not export OpenSSL 3. */
export declare function watchTlsConnections(): boolean;

/** Decrypts and encrypts for one accepted TLS connection of this thread, with the OpenSSL of Node.js. */
export declare class TlsRecords {
  /**
   * `finished` is the result of `getFinished` of a `TLSSocket` whose handshake is over, and `descriptor` that of its
   * socket. Throws when no such connection is known, or when it does not speak TLS 1.3.
   */
  constructor(finished: Uint8Array, descriptor: number)
  /**
   * Takes the encrypted bytes of `source` from `start` to `end`, and decrypts all complete records into `target`, which
   * is other memory. Returns the number of bytes there; when `target` is full, call again without new bytes. Throws
   * when OpenSSL has given up the connection.
   */
  decrypt(source: Uint8Array, start: number, end: number, target: Uint8Array): number
  /** Whether `decrypt` has found the alert close_notify. */
  hasEnded(): boolean
  /**
   * Encrypts bytes and sends them, without waiting. Returns how many encrypted bytes the kernel has not taken. These
   * leave with the next write of Node.js, which may be an empty one.
   *
   * Returns -1 and does nothing when Node.js has to write the bytes: they are more than 64 KiB, or earlier bytes wait, or
   * the connection has ended.
   */
  send(bytes: Uint8Array): number
  /** Call this before the descriptor is closed. Afterwards `decrypt` returns 0, and `send` returns -1. */
  close(): void
}

/** The version of this addon. `index.js` refuses an addon whose version is not that of `package.json`. */
export declare function version(): string;

/**
 * The reason why io_uring cannot be used on this machine, or null when it can. The function opens an io_uring to find out,
 * because the version of the kernel does not tell.
 */
export declare function ioUringObstacle(): string | null;

/**
 * The checksum of the log: the same as `crc` in src/storage/disk/crc.ts, but faster. `previous` is the checksum of the bytes
 * before `bytes`, or 0.
 */
export declare function crc(bytes: Uint8Array, previous: number): number;

/**
 * Tells V8 that JavaScript objects of the calling thread hold `changeBytes` more memory outside of the heap; a
 * negative number means less. V8 then collects garbage sooner. Use it for memory that V8 does not count itself, such
 * as SharedArrayBuffers.
 */
export declare function adjustExternalMemory(changeBytes: number): void;
