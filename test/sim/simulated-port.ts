import type { Clock } from '../../src/base/clock.ts';
import type { Random } from '../../src/base/random.ts';
import type { Port } from '../../src/threads/channel.ts';
import type { HostClock } from './host-clock.ts';

/** How long messages wait until a thread looks at them. Times are in milliseconds. */
export interface PortOptions {
  readonly maxDelayMs: number;
  /** How many of a hundred messages find the thread busy, and for how long at most. */
  readonly busyPercent: number;
  readonly maxBusyMs: number;
}

/**
 * One end of a message port between the two threads of a simulated host. Messages arrive in order, some time later, as
 * copies. Transferred memory is gone on the sender's side, as with real ports.
 */
export class SimulatedPort implements Port {
  /** The other end. */
  readonly other: SimulatedPort;
  readonly #world: Clock;
  /** Of the thread that has this end. */
  readonly #clock: HostClock;
  readonly #random: Random;
  readonly #options: PortOptions;
  #receive: (message: unknown) => void = () => {};
  /** Messages to this end that have not arrived, the oldest first. */
  readonly #underWay: unknown[] = [];
  #calm = false;
  #arrivesAt = 0;

  /** @param clocks of the thread with this end, and of the thread with the other end */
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

  /** Messages that are sent to this end from now on do not arrive before `byMs` have passed. */
  holdUp(byMs: number): void {
    this.#arrivesAt = Math.max(this.#arrivesAt, this.#world.now() + byMs);
  }

  /** From now on the thread with this end is never busy for long. */
  calm(): void {
    this.#calm = true;
  }

  #deliver(message: unknown): void {
    this.#underWay.push(message);
    const now = this.#world.now();
    this.#arrivesAt = Math.max(this.#arrivesAt, now + this.#delayMs());
    // The oldest message, not this one: rounding of times must not change the order.
    const arrive = this.#clock.ofThisLife(() => this.#receive(this.#underWay.shift()));
    this.#world.after(this.#arrivesAt - now, arrive);
  }

  #delayMs(): number {
    const { busyPercent, maxBusyMs, maxDelayMs } = this.#options;
    const busy = !this.#calm && this.#random.int(0, 99) < busyPercent;
    return this.#random.int(0, (busy ? maxBusyMs : maxDelayMs) * 100) / 100;
  }
}
