// Printed by build.mjs from the code in src: do not edit.

/**
 * Creates a Unix socket bound to the abstract name `name`. Returns a descriptor that Node.js can listen on,
 * or a negative errno.
 */
export declare function bindAbstractSocket(name: string): number;

/**
 * Connects to the Unix socket with the abstract name `name`. Returns the connected descriptor or a negative
 * errno. Never blocks, and returns -EAGAIN if the server's accept queue is full.
 */
export declare function connectAbstractSocket(name: string): number;

/**
 * Allocates `sizeBytes` of zeroed, page-aligned memory, which is freed when the ArrayBuffer is garbage
 * collected.
 *
 * Node.js never transfers such an ArrayBuffer to another thread. Do not call `markAsUntransferable` on it,
 * or Node.js 24 and 26 abort when the thread exits.
 */
export declare function allocateArena(sizeBytes: number): ArrayBuffer;

/**
 * Sends `text` to the Unix datagram socket at `address`, which is a path, or `@` and an abstract name.
 * Returns 0 or a negative errno. Never blocks, and returns -EAGAIN if the receiver's queue is full.
 */
export declare function sendDatagram(address: string, text: string): number;

/** Returns the maximum number of writes that one `DurableWriter` can have in flight. */
export declare function maxInFlight(): number;

/**
 * Writes to files durably without blocking the event loop. It belongs to the thread that created it, which
 * may be the main thread or a worker.
 */
export declare class DurableWriter {
  /**
   * Writes go through io_uring if `ioUring` is true, and through a background thread otherwise. The
   * constructor throws if io_uring is requested but unavailable.
   *
   * When writes complete, the writer stores a (ticket, result) pair for each in `completions`, and then
   * calls `onCompletions` once with the number of pairs. The result is the number of bytes written or a
   * negative errno. `completions` must have at least 2 * maxInFlight() elements and must not be
   * transferred.
   */
  constructor(ioUring: boolean, onCompletions: (count: number) => void, completions: Int32Array)
  /**
   * Starts writing `source` to a file at `position`, and returns a ticket. The completion for this ticket
   * is delivered once the data is durable. Until then, do not modify or transfer `source`, or close
   * `descriptor`.
   *
   * Throws if maxInFlight() writes are already in flight. Once the kernel has rejected a submission, every
   * call throws.
   *
   * `separateSync` applies only to io_uring, and submits the write and the fsync as two linked requests
   * instead of one. Use it for direct writes to a device whose cache must be flushed. With a single
   * request, the kernel cannot start the flush until the CPU that handled the device's interrupt is free.
   * With linked requests, the data of a short write is not durable until the rest has been written.
   */
  write(descriptor: number, source: Uint8Array, position: number, separateSync: boolean): number
  /**
   * Starts creating a zero-filled file of `sizeBytes`, which must be a multiple of 4096, and returns a
   * ticket. The file is written as `temporaryName` and then renamed, so a file called `name` is always
   * complete.
   *
   * The completion's result is a descriptor for direct writes, or a negative errno, in which case no file
   * is left behind. The error is -EINVAL if the file system does not support direct I/O. Throws if the
   * writer uses io_uring.
   */
  createZeroed(directory: string, temporaryName: string, name: string, sizeBytes: number): number
  /**
   * Call this if writes with `separateSync` have been in flight for suspiciously long, since the kernel
   * may have no worker thread for their fsyncs. The writer cancels the fsyncs that have not started, and
   * retries those writes in a way that needs no worker. Completions are delivered as usual.
   */
  takeBackSyncs(): void
  /**
   * Waits for the writes in flight and frees all resources. `onCompletions` is not called again. This
   * method is idempotent.
   */
  close(): void
}

/**
 * Tries to lock an open file with `flock`, without blocking. Returns false if it is already locked. The lock
 * is released when the descriptor is closed, at the latest when the process exits.
 */
export declare function lockFile(descriptor: number): boolean;

/**
 * Tries to change the lock on a range of a file's bytes, without blocking. Returns false if another lock
 * conflicts. These are the locks that SQLite uses, except that they belong to the descriptor.
 */
export declare function lockRange(descriptor: number, kind: 'shared' | 'exclusive' | 'none', start: number, length: number): boolean;

/**
 * Returns true if the file is not open anywhere else, in this process or another. Returns false if that
 * cannot be determined.
 */
export declare function isOpenOnce(descriptor: number): boolean;

/**
 * Returns memory that the C allocator retains after `free` to the operating system. This runs on a
 * background thread and may take a few hundred milliseconds, during which other threads block if they
 * allocate. Call it only when the process is idle.
 */
export declare function releaseFreeMemory(): void;

/**
 * Returns a buffer's memory to the operating system now, although other threads may still hold
 * references that keep V8 from freeing it. The buffer stays valid, but its contents are lost.
 */
export declare function discardMemory(bytes: Uint8Array): void;

/**
 * Makes the C allocator return blocks of at least `bytes` to the operating system when they are freed.
 * By default, glibc raises its thresholds as large blocks come and go, until each thread's arena may
 * retain 64 MiB that even `releaseFreeMemory` cannot release.
 */
export declare function limitRetainedMemory(bytes: number): void;

/**
 * Starts `getaddrinfo` for `host`. Returns a negative errno, or a socket that the caller must close. The
 * socket delivers the IP addresses, separated by spaces, or else `ENOTFOUND` or `EAI_AGAIN`, and then ends.
 */
export declare function startLookup(host: string): number;

/**
 * Diverts every signal that can be caught to a pipe, unless this process has caused it. Returns the pipe's
 * descriptor, from which each signal can be read as three 32-bit integers: its number, `si_pid` and `si_code`.
 * Call this again after anything has installed a handler.
 */
export declare function divertSignals(): number;

/** Undoes `divertSignals`. */
export declare function restoreSignals(): void;

/**
 * Takes the default action of a signal, whatever its handler is. If that stops the process, this returns
 * when it continues.
 */
export declare function takeDefaultAction(signal: number): void;

/**
 * Reads many TCP sockets on the creating thread's event loop, with a single JavaScript callback for all
 * sockets that have new data.
 *
 * The data is not consumed from the kernel until that callback returns. If JavaScript responds during the
 * callback, the TCP acknowledgement piggybacks on the response, which saves a packet.
 */
export declare class SocketReader {
  /**
   * When sockets have new data, the reader copies it consecutively into `bytes`, and stores a (socket
   * number, result) pair for each in `pieces`. It then calls `onReadable` with the number of pairs. The
   * result is a byte count, 0 for end of stream, or a negative errno. After end of stream or an error, the
   * socket delivers no more data.
   *
   * `bytes` is valid until `onReadable` returns. `pieces` must have at least 128 elements. Neither may be
   * transferred.
   */
  constructor(onReadable: (count: number) => void, bytes: Uint8Array, pieces: Int32Array)
  /**
   * Adds a socket and returns its number. Reading begins with `start`. Until `remove`, the socket must
   * stay open and nothing else may read from it. Throws if it is not a TCP socket.
   */
  add(descriptor: number): number
  /** Starts reading a socket, or resumes after `stop`. */
  start(number: number): void
  /** Stops reading a socket until `start` is called. */
  stop(number: number): void
  /**
   * Performs a non-blocking read of the data that follows everything delivered to `onReadable`. Returns
   * the number of bytes stored in `target`, 0 for end of stream, a negative errno, or null if no data is
   * available.
   */
  take(number: number, target: Uint8Array): number | null
  /**
   * Removes a socket, which other code may then read or close. Data already delivered to `onReadable` is
   * not read again.
   */
  remove(number: number): void
}

/**
 * Starts tracking new TLS connections, so that `TlsRecords` can find them. Returns false if this Node.js
 * does not export OpenSSL 3.
 */
export declare function watchTlsConnections(): boolean;

/**
 * Encrypts and decrypts the records of one accepted TLS connection on this thread, using the OpenSSL in
 * Node.js.
 */
export declare class TlsRecords {
  /**
   * `finished` is the result of `getFinished` on a `TLSSocket` that has completed its handshake, and
   * `descriptor` is that socket's descriptor. Throws if the connection is unknown or does not use TLS 1.3.
   */
  constructor(finished: Uint8Array, descriptor: number)
  /**
   * Feeds in the ciphertext in `source` from `start` to `end`, and decrypts all complete records into
   * `target`, which must not overlap `source`. Returns the number of decrypted bytes. If they fill
   * `target`, call again with no new input. Throws on a fatal TLS error.
   */
  decrypt(source: Uint8Array, start: number, end: number, target: Uint8Array): number
  /** Returns true if `decrypt` has received the close_notify alert. */
  hasEnded(): boolean
  /**
   * Encrypts and sends bytes without blocking. Returns the number of encrypted bytes that the kernel did
   * not accept. These are sent with the next write by Node.js, which may be empty.
   *
   * Returns -1 and does nothing if Node.js must perform the write: the data exceeds 64 KiB, earlier data
   * is still pending, or the connection has ended.
   */
  send(bytes: Uint8Array): number
  /** Call this before closing the descriptor. Afterwards, `decrypt` returns 0 and `send` returns -1. */
  close(): void
}

/**
 * Returns the addon's version. `index.js` rejects an addon whose version differs from that in
 * `package.json`.
 */
export declare function version(): string;

/** Ends the process from any thread, without running exit handlers or waiting for other threads. */
export declare function exitAtOnce(status: number): void;

/**
 * Returns the reason why io_uring is unusable on this machine, or null if it works. This actually opens a
 * ring, because the kernel version alone is not conclusive.
 */
export declare function ioUringObstacle(): string | null;

/**
 * Computes the log checksum, like `crc` in src/storage/disk/crc.ts but faster. `previous` is the checksum of
 * the preceding data, or 0.
 */
export declare function crc(bytes: Uint8Array, previous: number): number;

/**
 * Reports to V8 that the off-heap memory held by the calling thread's objects has changed by `changeBytes`,
 * which may be negative. More external memory makes V8 collect garbage sooner. Use this for memory that V8
 * does not track itself, such as SharedArrayBuffers.
 */
export declare function adjustExternalMemory(changeBytes: number): void;
