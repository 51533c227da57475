import type { Duplex } from 'node:stream';
import { assert } from '../../base/assert.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Dialing } from './peer-dial.ts';
import type { PeerLimits } from './peer-limits.ts';

/** The callbacks through which a `PeerOutlet` reports to its `PeerLink`. */
export interface OutletEvents {
  opened(): void;
  /** Called once when the connection fails. Not called after `destroy`. */
  failed(error: Error): void;
  /**
   * Returns when this server started waiting for a response from the peer, or undefined if no
   * response is outstanding.
   */
  silentSince(): number | undefined;
}

/**
 * A write-only connection to a peer, with one write in flight at a time. It is closed if the kernel
 * does not accept a write in time, or if the peer does not respond in time. On its own, the kernel
 * would take fifteen minutes to notice a dead peer.
 */
export class PeerOutlet {
  #dialing: Dialing | undefined;
  #stream: Duplex | undefined;
  readonly #limits: PeerLimits;
  readonly #clock: Clock;
  readonly #events: OutletEvents;
  #watch: Timer | undefined;
  #over = false;
  #writingSince: number | undefined;
  #done: ((error: Error | undefined) => void) | undefined;
  #whenIdle: (() => void)[] = [];

  constructor(source: Dialing | Duplex, limits: PeerLimits, clock: Clock, events: OutletEvents) {
    this.#limits = limits;
    this.#clock = clock;
    this.#events = events;
    if (!('abandon' in source)) {
      this.#attach(source.once('connect', () => this.#open()));
      return;
    }
    this.#dialing = source;
    source.connected.then(
      (stream) => {
        this.#attach(stream);
        this.#open();
      },
      (error) => this.fail(error),
    );
  }

  get writing(): boolean {
    return this.#writingSince !== undefined;
  }

  /** Writes the buffers, then calls `done`. Must not be called while `writing` is true. */
  write(buffers: readonly Uint8Array[], done: () => void): void {
    // Split a large message into several writes, each with its own timeout, so that a slow network
    // is not mistaken for a dead peer.
    const [part, rest] = splitAt(buffers, this.#limits.writeBytes);
    this.#writeOnce(part, (error) => {
      if (error !== undefined) return;
      if (rest.length > 0) this.write(rest, done);
      else done();
    });
  }

  /**
   * Waits for earlier writes, then writes all of `bytes`. Rejects if the connection closes first.
   */
  async writeWhole(bytes: Uint8Array): Promise<void> {
    const limit = this.#limits.writeBytes;
    for (let from = 0; from < bytes.length; from += limit) {
      while (this.writing) await new Promise<void>((resolve) => this.#whenIdle.push(resolve));
      await new Promise<void>((resolve, reject) => {
        this.#writeOnce([bytes.subarray(from, from + limit)], (error) =>
          error === undefined ? resolve() : reject(error),
        );
      });
    }
  }

  /** Gives up connecting. Reports the step that took too long if it is known, or else `error`. */
  timeOut(error: Error): void {
    if (this.#dialing === undefined) this.fail(error);
    else this.#dialing.abandon();
  }

  /** Closes the connection and reports `error`. */
  fail(error: Error): void {
    if (this.#over) return;
    this.destroy(error);
    this.#events.failed(error);
  }

  /** Closes the connection without calling `failed`. */
  destroy(error = new Error('connection closed')): void {
    if (this.#over) return;
    this.#over = true;
    this.#watch?.cancel();
    this.#dialing?.abandon();
    this.#stream?.destroy();
    this.#finishWrite(error);
  }

  #attach(stream: Duplex): void {
    this.#dialing = undefined;
    this.#stream = stream;
    stream.on('error', (error) => this.fail(error));
    stream.on('close', () => this.fail(new Error('closed by peer')));
    if (this.#over) stream.destroy();
    // The peer never sends on this connection, but we must read in order to notice when it closes.
    else stream.resume();
  }

  #open(): void {
    if (this.#over) return;
    this.#events.opened();
    this.#check();
  }

  #writeOnce(buffers: readonly Uint8Array[], done: (error: Error | undefined) => void): void {
    assert(!this.writing, 'one write at a time');
    if (this.#over) {
      done(new Error('connection closed'));
      return;
    }
    this.#writingSince = this.#clock.now();
    this.#done = done;
    assert(this.#stream !== undefined, 'writes start once the connection is open');
    let left = buffers.length;
    this.#stream.cork();
    for (const buffer of buffers) {
      this.#stream.write(buffer, (error) => {
        // The stream's own events report a failure.
        if (!error && --left === 0 && !this.#over) this.#finishWrite(undefined);
      });
    }
    this.#stream.uncork();
  }

  #finishWrite(error: Error | undefined): void {
    const done = this.#done;
    this.#done = undefined;
    this.#writingSince = undefined;
    done?.(error);
    for (const run of this.#whenIdle.splice(0)) run();
  }

  #check(): void {
    const { writeTimeoutMs, silenceTimeoutMs } = this.#limits;
    const now = this.#clock.now();
    const silentSince = this.#events.silentSince() ?? now;
    if (now - (this.#writingSince ?? now) >= writeTimeoutMs) {
      this.fail(new Error(`nothing written for ${writeTimeoutMs} ms`));
      return;
    }
    if (now - silentSince >= silenceTimeoutMs) {
      this.fail(new Error(`no response for ${silenceTimeoutMs} ms`));
      return;
    }
    const dueAt = Math.min(
      (this.#writingSince ?? now) + writeTimeoutMs,
      Math.min(silentSince, now) + silenceTimeoutMs,
    );
    this.#watch = this.#clock.after(Math.ceil(dueAt - now), () => this.#check());
  }
}

/** Splits buffers into the first `limit` bytes and the rest. */
function splitAt(
  buffers: readonly Uint8Array[],
  limit: number,
): readonly [readonly Uint8Array[], readonly Uint8Array[]] {
  let bytes = 0;
  for (const [i, buffer] of buffers.entries()) {
    const room = limit - bytes;
    if (buffer.length > room) {
      const first = [...buffers.slice(0, i), buffer.subarray(0, room)];
      return [first, [buffer.subarray(room), ...buffers.slice(i + 1)]];
    }
    bytes += buffer.length;
  }
  return [buffers, []];
}
