import type { Clock } from '../../base/clock.ts';
import { type Response, responses } from '../../protocol/responses.ts';
import { Writer } from '../../protocol/words.ts';
import type { Wait, Waiter } from '../../sql/waiter.ts';
import type { SessionLimits } from '../ports/limits.ts';
import type { Output } from '../ports/output.ts';
import { TimedWait, waitForTurn } from '../waiting/waits.ts';

const maxCopiedBytes = 4096;

/**
 * Buffers the responses to one client, so that those from the same event loop turn are sent in a
 * single write.
 */
export class ResponseBuffer {
  /**
   * The responses that have not been sent yet. Handlers with large responses write to this
   * directly.
   */
  readonly writer = new Writer();
  readonly #output: Output;
  readonly #clock: Clock;
  readonly #limits: SessionLimits;
  #unread: TimedWait | undefined;
  #sentBytes = 0;

  constructor(output: Output, clock: Clock, limits: SessionLimits) {
    this.#output = output;
    this.#clock = clock;
    this.#limits = limits;
  }

  write(response: Response): void {
    responses.write(this.writer, response);
  }

  /** Adds encoded messages. Small ones share a write to the socket with the responses around them. */
  add(bytes: Uint8Array): void {
    if (bytes.length <= maxCopiedBytes) this.writer.append(bytes);
    else this.send(bytes);
  }

  /**
   * Sends a large, complete response without copying it. Returns true if the network has accepted
   * it and the caller may reuse the buffer.
   */
  send(bytes: Uint8Array): boolean {
    this.flush();
    this.#sentBytes += bytes.length;
    return this.#output.write(bytes);
  }

  /** Sends the buffered responses. */
  flush(): void {
    if (this.writer.length === 0) return;
    const bytes = this.writer.takeBytes();
    this.#sentBytes += bytes.length;
    if (this.#output.write(bytes)) Writer.recycle(bytes);
  }

  /** The size of all responses so far, whether or not they have been sent. */
  get writtenBytes(): number {
    return this.#sentBytes + this.writer.length;
  }

  /** The number of bytes handed to the transport but not yet accepted by the network. */
  get unreadBytes(): number {
    return this.#output.bufferedBytes;
  }

  /**
   * True if the client is reading too slowly. The server then produces no more responses for it
   * until `drained` is called.
   */
  get full(): boolean {
    return this.#output.bufferedBytes > this.#limits.outputHighWaterBytes;
  }

  /**
   * Resumes the waiter when more data may be sent: on the next event loop turn, or once a slow
   * client has caught up.
   */
  waitForCapacity(waiter: Waiter): Wait {
    if (!this.full) return waitForTurn(this.#clock, waiter);
    this.#unread = new SlowClientWait(waiter, this.#clock, this.#limits.maxStalledQueryMs);
    return this.#unread;
  }

  /** Called when the network has accepted all buffered data. */
  drained(): void {
    this.#unread?.resume();
  }
}

class SlowClientWait extends TimedWait {
  readonly phase = 'sending';

  constructor(waiter: Waiter, clock: Clock, timeoutMs: number) {
    super(waiter, clock, timeoutMs, 'queryStalled', 'the client to read');
  }
}
