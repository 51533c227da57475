import type { Random } from '../../../src/base/random.ts';
import { decodeResponse, type Response } from '../../../src/protocol/responses.ts';
import { handshake } from '../../support/wire.ts';
import { GatewayLink } from './gateway-link.ts';
import type { Host } from './host.ts';
import type { SqlService } from './sql-service.ts';
import type { VirtualClock } from './virtual-clock.ts';

/**
 * The connection closed or the request timed out, so the client cannot tell whether it was
 * executed.
 */
export class NoResponse extends Error {
  override readonly name = 'NoResponse';
}

const headerBytes = 8;

/** A client's connection to the gateway of one server. */
export class GatewayConnection {
  readonly host: Host<SqlService>;
  readonly #clock: VirtualClock;
  readonly #link: GatewayLink;
  #received = Buffer.alloc(0);
  #waiting: ((response: Response | undefined) => void) | undefined;
  #ready: Response[] = [];
  #closed = false;

  constructor(clock: VirtualClock, random: Random, host: Host<SqlService>, maxDelayMs: number) {
    this.host = host;
    this.#clock = clock;
    const received = (bytes: Buffer): void => this.#receive(bytes);
    const ended = (): void => {
      this.#closed = true;
      this.#waiting?.(undefined);
    };
    this.#link = new GatewayLink({ clock, random, host, maxDelayMs, received, ended }, handshake);
  }

  get closed(): boolean {
    return this.#closed;
  }

  /**
   * Sends a request and resolves to its first response.
   * @throws NoResponse
   */
  async call(request: Buffer, timeoutMs: number): Promise<Response> {
    this.#link.send(request);
    return this.next(timeoutMs);
  }

  /**
   * Waits for the next response.
   * @throws NoResponse
   */
  async next(timeoutMs: number): Promise<Response> {
    if (this.#closed) throw new NoResponse('closed');
    const ready = this.#ready.shift();
    if (ready !== undefined) return ready;
    const response = await new Promise<Response | undefined>((resolve) => {
      this.#waiting = resolve;
      this.#clock.after(timeoutMs, () => resolve(undefined));
    });
    this.#waiting = undefined;
    if (response !== undefined) return response;
    this.hangUp();
    throw new NoResponse('no response');
  }

  /** Closes the connection from the client's side. */
  hangUp(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#link.hangUp();
  }

  #receive(bytes: Buffer): void {
    this.#received = Buffer.concat([this.#received, bytes]);
    while (this.#received.length >= headerBytes) {
      const size = headerBytes + 8 * this.#received.readUInt32LE(0);
      if (this.#received.length < size) return;
      const [type = 0, schema = 0] = this.#received.subarray(4, 6);
      const body = this.#received.subarray(headerBytes, size);
      this.#received = this.#received.subarray(size);
      const response = decodeResponse({ type, schema, body });
      if (response === undefined) throw new Error(`a response of unknown type ${type}`);
      if (this.#waiting === undefined) this.#ready.push(response);
      else this.#waiting(response);
      this.#waiting = undefined;
    }
  }
}
