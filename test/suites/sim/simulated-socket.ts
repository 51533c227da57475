import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { type Endpoint, parseAddress } from '../../../src/base/address.ts';
import type { Random } from '../../../src/base/random.ts';
import { GatewayLink } from './gateway-link.ts';
import type { Host } from './host.ts';
import type { SqlService } from './sql-service.ts';
import type { VirtualClock } from './virtual-clock.ts';

/** The maximum delay between a client and a server. */
const defaultMaxDelayMs = 2;
/** How late a request may arrive after its client has abandoned the connection. */
const maxLateMs = 60;
/** How long a server's kernel takes to reset the connections of a process that has exited. */
const resetMs = 20;

/**
 * Returns the function with which the client library connects to these servers.
 * @param brokenPercent returns the percentage of requests that lose their connection
 * @param onBreak called with each of those requests
 */
export function dialIn(
  clock: VirtualClock,
  random: Random,
  hosts: readonly Host<SqlService>[],
  brokenPercent: () => number,
  onBreak: (request: Buffer) => void = () => {},
): (endpoint: Endpoint) => Socket {
  return (endpoint) => {
    const host = hosts.find(({ address }) => {
      const own = parseAddress(address);
      return own !== undefined && JSON.stringify(own) === JSON.stringify(endpoint);
    });
    const socket = new SimulatedSocket(clock, random, host, brokenPercent).on('broken', onBreak);
    // The cast is safe because the client uses the socket only as a stream.
    return socket as Duplex as Socket;
  };
}

/** A connection from the client library to a simulated server's gateway. */
class SimulatedSocket extends Duplex {
  readonly #clock: VirtualClock;
  readonly #random: Random;
  #link: GatewayLink | undefined;
  readonly #brokenPercent: () => number;

  constructor(
    clock: VirtualClock,
    random: Random,
    host: Host<SqlService> | undefined,
    brokenPercent: () => number,
  ) {
    super();
    this.#clock = clock;
    this.#random = random;
    this.#brokenPercent = brokenPercent;
    if (host?.life === undefined) {
      this.#break('ECONNREFUSED');
      return;
    }
    const received = (bytes: Buffer): void => void (this.destroyed || this.push(bytes));
    const ended = (): void => void this.destroy();
    const maxDelayMs = defaultMaxDelayMs;
    this.#link = new GatewayLink(
      { clock, random, host, maxDelayMs, received, ended },
      Buffer.alloc(0),
    );
    clock.after(1, () => this.emit('connect'));
    this.#watch(this.#link);
  }

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    if (this.#random.int(0, 99) < this.#brokenPercent()) this.#breakDuring(chunk);
    else this.#link?.send(chunk);
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#link?.hangUp();
    done(error);
  }

  /**
   * Breaks the connection during a request, which is either lost or arrives after the client has
   * given up on it.
   */
  #breakDuring(chunk: Buffer): void {
    const link = this.#link;
    this.#link = undefined;
    const arrives = this.#random.int(0, 1) === 0;
    this.#clock.after(this.#random.int(0, maxLateMs), () => {
      if (arrives) link?.send(chunk);
      link?.hangUp();
    });
    this.emit('broken', chunk);
    this.#break('ECONNRESET');
  }

  #break(code: string): void {
    this.destroy(Object.assign(new Error(code), { code }));
  }

  #watch(link: GatewayLink): void {
    this.#clock.after(resetMs, () => {
      if (this.destroyed) return;
      if (link.isDead) this.#break('ECONNRESET');
      else this.#watch(link);
    });
  }
}
