import type { Random } from '../../../src/base/random.ts';
import { anybody } from '../../../src/gateway/access/access.ts';
import type { Output } from '../../../src/gateway/ports/output.ts';
import type { RequestLoop } from '../../../src/gateway/request-loop.ts';
import type { Host } from './host.ts';
import type { SqlService } from './sql-service.ts';
import type { VirtualClock } from './virtual-clock.ts';

export interface GatewayLinkDependencies {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly host: Host<SqlService>;
  readonly maxDelayMs: number;
  /** Called with the bytes that the server sends. */
  readonly received: (bytes: Buffer) => void;
  /** Called when the server has closed the connection. */
  readonly ended: () => void;
}

/** Carries bytes between a client and a server's gateway, in order and with a random delay. */
export class GatewayLink implements Output {
  readonly client = 'a simulated client';
  readonly bufferedBytes = 0;
  readonly #deps: GatewayLinkDependencies;
  /**
   * The host's `run` counter when this connection was opened. The counter changes when the server
   * process exits or restarts, which ends the connection.
   */
  readonly #run: number;
  #session: RequestLoop | undefined;
  #sentUntil = 0;
  #receivedUntil = 0;

  /** @param first the bytes that the client sends immediately after connecting */
  constructor(deps: GatewayLinkDependencies, first: Buffer) {
    this.#deps = deps;
    this.#run = deps.host.run;
    this.#onServer((service) => {
      this.#session = service.gateway?.accept(this, anybody);
      this.#session?.receive(first);
    });
  }

  /** Whether the server process has exited. */
  get isDead(): boolean {
    return this.#deps.host.run !== this.#run;
  }

  send(bytes: Buffer): void {
    this.#onServer(() => this.#session?.receive(bytes));
  }

  /**
   * Closes the connection from the client's side. Bytes that were already sent are still delivered.
   */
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

  /**
   * Runs a function on the server after the network delay, unless the process has exited by then.
   */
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

  /**
   * Schedules a function after a random delay, but no earlier than `notBefore`. Returns the
   * scheduled time.
   */
  #later(notBefore: number, run: () => void): number {
    const { clock, maxDelayMs, random } = this.#deps;
    const now = clock.now();
    const at = Math.max(notBefore, now + random.int(0, maxDelayMs * 10) / 10);
    clock.after(at - now, run);
    return at;
  }
}
