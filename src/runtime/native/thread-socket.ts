import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { MessagePort } from 'node:worker_threads';

/**
 * A chunk of data, a count of the bytes that the receiver has read since its last report, or `null`
 * for end of stream.
 */
type Message = Uint8Array<ArrayBuffer> | number | null;

/** The flow control window. As with a socket, the writer waits once this many bytes are unread. */
const windowBytes = 256 * 1024;
/** The receiver acknowledges data in batches of this size rather than per message. */
const reportBytes = windowBytes / 4;

/**
 * Returns one end of a connection between two threads of this process. Clients and servers can use
 * it like a socket, since it is a duplex stream that emits `connect`.
 * @param port one port of a `MessageChannel`, whose other port is the other end
 */
export function threadSocket(port: MessagePort): Socket {
  const stream = new ThreadStream(port);
  process.nextTick(() => stream.emit('connect'));
  return stream as Duplex as Socket;
}

class ThreadStream extends Duplex {
  readonly #port: MessagePort;
  #unreadBytes = 0;
  #unreportedBytes = 0;
  /** The callback of a write that is blocked on the window. */
  #written: (() => void) | undefined;

  constructor(port: MessagePort) {
    super({ allowHalfOpen: false });
    this.#port = port;
    port.on('message', (message: Message) => this.#receive(message));
    port.on('close', () => this.destroy());
  }

  override _read(): void {
    if (this.#unreportedBytes < reportBytes) return;
    this.#port.postMessage(this.#unreportedBytes satisfies Message);
    this.#unreportedBytes = 0;
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    // Copy the chunk, because posting it would send its entire underlying buffer, which may be much
    // larger.
    const bytes = new Uint8Array(chunk);
    this.#port.postMessage(bytes satisfies Message, [bytes.buffer]);
    this.#unreadBytes += bytes.length;
    if (this.#unreadBytes < windowBytes) done();
    else this.#written = done;
  }

  override _final(done: () => void): void {
    this.#port.postMessage(null satisfies Message);
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#port.close();
    done(error);
  }

  #receive(message: Message): void {
    if (typeof message === 'number') {
      this.#unreadBytes -= message;
      const written = this.#written;
      this.#written = undefined;
      written?.();
      return;
    }
    if (message !== null) this.#unreportedBytes += message.length;
    this.push(message && Buffer.from(message.buffer));
  }
}
