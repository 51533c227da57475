import type { Clock } from '../../../src/base/clock.ts';
import type { Random } from '../../../src/base/random.ts';
import type { Port } from '../../../src/runtime/rpc/channel.ts';
import type { HostClock } from './host-clock.ts';

/** How long messages wait before a thread handles them, in milliseconds. */
export interface PortOptions {
  readonly maxDelayMs: number;
  /** The percentage of messages that find the thread busy. It stays busy for up to `maxBusyMs`. */
  readonly busyPercent: number;
  readonly maxBusyMs: number;
}

/**
 * One end of a message port between the two threads of a simulated host. Messages are cloned, and
 * delivered in order after a delay. Transferred buffers are detached from the sender, as with a
 * real port.
 */
export class SimulatedPort implements Port {
  /** The other end. */
  readonly other: SimulatedPort;
  readonly #world: Clock;
  /** The clock of the thread that owns this end. */
  readonly #clock: HostClock;
  readonly #random: Random;
  readonly #options: PortOptions;
  #receive: (message: unknown) => void = () => {};
  /** The messages in flight to this end, oldest first. */
  readonly #underWay: unknown[] = [];
  #calm = false;
  #arrivesAt = 0;

  /** @param clocks the clocks of the threads that own this end and the other end */
  constructor(
    world: Clock,
    clocks: readonly [HostClock, HostClock],
    random: Random,
    options: PortOptions,
    other?: SimulatedPort,
  ) {
    this.#world = world;
    this.#clock = clocks[0];
    this.#random = random;
    this.#options = options;
    this.other = other ?? new SimulatedPort(world, [clocks[1], clocks[0]], random, options, this);
  }

  on(_event: 'message', receive: (message: unknown) => void): this {
    this.#receive = receive;
    return this;
  }

  postMessage(message: unknown, transfer: readonly ArrayBuffer[]): void {
    this.other.#deliver(structuredClone(message, { transfer: [...transfer] }));
  }

  /** Holds back future messages to this end until `byMs` has elapsed. */
  holdUp(byMs: number): void {
    this.#arrivesAt = Math.max(this.#arrivesAt, this.#world.now() + byMs);
  }

  /** Stops simulating long delays on the thread that owns this end. */
  calm(): void {
    this.#calm = true;
  }

  #deliver(message: unknown): void {
    this.#underWay.push(message);
    const now = this.#world.now();
    this.#arrivesAt = Math.max(this.#arrivesAt, now + this.#delayMs());
    // Deliver the oldest message rather than this one, so that rounding errors cannot reorder
    // messages.
    const arrive = this.#clock.ofThisLife(() => this.#receive(this.#underWay.shift()));
    this.#world.after(this.#arrivesAt - now, arrive);
  }

  #delayMs(): number {
    const { busyPercent, maxBusyMs, maxDelayMs } = this.#options;
    const busy = !this.#calm && this.#random.int(0, 99) < busyPercent;
    return this.#random.int(0, (busy ? maxBusyMs : maxDelayMs) * 100) / 100;
  }
}
