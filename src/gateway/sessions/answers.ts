import type { Clock } from '../../base/clock.ts';
import { type Response, responses } from '../../protocol/responses.ts';
import { Writer } from '../../protocol/words.ts';
import type { Wait, Waiter } from '../../sql/waiter.ts';
import type { SessionLimits } from '../ports/limits.ts';
import type { Output } from '../ports/output.ts';
import { TimedWait, waitForTurn } from '../waiting/waits.ts';

/** The answers to one client. Answers of one turn of the event loop are gathered and leave in one write. */
export class Answers {
  /** Answers that have not left yet. Handlers of long answers write here directly. */
  readonly writer = new Writer();
  readonly #output: Output;
  readonly #clock: Clock;
  readonly #limits: SessionLimits;
  #unread: TimedWait | undefined;

  constructor(output: Output, clock: Clock, limits: SessionLimits) {
    this.#output = output;
    this.#clock = clock;
    this.#limits = limits;
  }

  write(response: Response): void {
    responses.write(this.writer, response);
  }

  /** Sends a complete long answer without copying it. True: the network has taken it, and the caller may change the bytes. */
  send(bytes: Uint8Array): boolean {
    this.flush();
    return this.#output.write(bytes);
  }

  /** Sends what was written. */
  flush(): void {
    if (this.writer.length === 0) return;
    const bytes = this.writer.takeBytes();
    if (this.#output.write(bytes)) Writer.giveBack(bytes);
  }

  /** Bytes that were sent, and that the network has not taken. */
  get unreadBytes(): number {
    return this.#output.bufferedBytes;
  }

  /** The client reads too slowly: it gets no more answers until `drained`. */
  get full(): boolean {
    return this.#output.bufferedBytes > this.#limits.outputHighWaterBytes;
  }

  /** Resumes the waiter when more may be sent: in the next turn, or when a slow client has read what it has. */
  waitForCapacity(waiter: Waiter): Wait {
    if (!this.full) return waitForTurn(this.#clock, waiter);
    const { maxStalledQueryMs } = this.#limits;
    const awaited = 'the client to read';
    this.#unread = new TimedWait(waiter, this.#clock, maxStalledQueryMs, 'queryStalled', awaited);
    return this.#unread;
  }

  /** The network has taken everything. */
  drained(): void {
    this.#unread?.resume();
  }
}
