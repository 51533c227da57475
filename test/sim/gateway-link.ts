import type { Random } from '../../src/base/random.ts';
import { anybody } from '../../src/gateway/ports/access.ts';
import type { Output } from '../../src/gateway/ports/output.ts';
import type { RequestLoop } from '../../src/gateway/request-loop.ts';
import type { Host } from './host.ts';
import type { SqlService } from './sql-service.ts';
import type { VirtualClock } from './virtual-clock.ts';

/** What a link is made of. */
export interface GatewayLinkDependencies {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly host: Host<SqlService>;
  readonly maxDelayMs: number;
  /** Called with the bytes of the server. */
  readonly received: (bytes: Buffer) => void;
  /** Called when the server has closed the connection. */
  readonly ended: () => void;
}

/** Carries bytes between a client and the gateway of one server. They arrive in order, after a random delay. */
export class GatewayLink implements Output {
  readonly client = 'a simulated client';
  readonly bufferedBytes = 0;
  readonly #deps: GatewayLinkDependencies;
  /** The run of the server's process that this connection belongs to. */
  readonly #run: number;
  #session: RequestLoop | undefined;
  #sentUntil = 0;
  #receivedUntil = 0;

  /** @param first what the client sends at once */
  constructor(deps: GatewayLinkDependencies, first: Buffer) {
    this.#deps = deps;
    this.#run = deps.host.run;
    this.#onServer((service) => {
      this.#session = service.gateway?.accept(this, anybody);
      this.#session?.receive(first);
    });
  }

  /** The process at the other end has ended. */
  get isDead(): boolean {
    return this.#deps.host.run !== this.#run;
  }

  send(bytes: Buffer): void {
    this.#onServer(() => this.#session?.receive(bytes));
  }

  /** The client closes the connection. What it has sent before still arrives. */
  hangUp(): void {
    this.#onServer(() => this.#session?.close());
  }

  write(bytes: Uint8Array): boolean {
    const copy = Buffer.from(bytes);
    const { received } = this.#deps;
    this.#receivedUntil = this.#later(this.#receivedUntil, () => received(copy));
    return true;
  }

  readNow(): Buffer {
    return Buffer.alloc(0);
  }

  pauseReading(): void {}

  resumeReading(): void {}

  close(): void {
    this.#receivedUntil = this.#later(this.#receivedUntil, () => this.#deps.ended());
  }

  becomePeer(): void {
    throw new Error('clients do not send CONNECT');
  }

  /** Runs a function on the server after the delay of the network, unless its process has ended by then. */
  #onServer(run: (service: SqlService) => void): void {
    const { host } = this.#deps;
    this.#sentUntil = this.#later(this.#sentUntil, () => {
      if (this.isDead) return;
      host.mainClock.arrive(() => {
        const { life } = host;
        if (life !== undefined) run(life.service);
      });
    });
  }

  /** Runs a function after a random delay, and not before `notBefore`. @returns when */
  #later(notBefore: number, run: () => void): number {
    const { clock, maxDelayMs, random } = this.#deps;
    const now = clock.now();
    const at = Math.max(notBefore, now + random.int(0, maxDelayMs * 10) / 10);
    clock.after(at - now, run);
    return at;
  }
}
