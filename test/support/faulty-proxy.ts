import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import type { Test } from 'tap';
import { freePort } from './ports.ts';

/** A one-time fault, triggered by the first chunk in either direction that meets its condition. */
export interface Fault {
  /** Triggers the fault once this many bytes have passed. */
  readonly afterBytes?: number;
  /** Triggers the fault on a chunk that contains this string. */
  readonly atText?: string;
  /** If true, the fault flips a bit in the middle of a long chunk, where the page data is. */
  readonly flips?: boolean;
  /**
   * If true, the fault loses a response: the proxy forwards the triggering chunk, and when the
   * server's next chunk arrives, it runs `action` and cuts the connection.
   */
  readonly losesAnswer?: boolean;
  /**
   * If true, the fault drops the triggering chunk, and cuts the connection after `action` has run.
   */
  readonly cuts?: boolean;
  /** An action that must complete before the chunk is forwarded. */
  readonly action?: () => unknown;
}

const longChunkBytes = 8192;

/**
 * A proxy between a `dqlited` CLI command and the test's servers, which injects a fault at an exact
 * point in their conversation.
 */
export class FaultyProxy {
  readonly addresses: string[] = [];
  /** The number of connections and data chunks received from CLI commands so far. */
  readonly counts = { connections: 0, requests: 0 };
  /** If set, each chunk in either direction waits for this. */
  delay: (() => Promise<unknown>) | undefined;
  /** If set, it is called with each chunk that a client sends. */
  onRequest: ((chunk: Buffer, client: Socket) => void) | undefined;
  readonly #servers: readonly string[];
  #fault: Fault | undefined;
  #passedBytes = 0;

  private constructor(servers: readonly string[]) {
    this.#servers = servers;
  }

  static async before(t: Pick<Test, 'teardown'>, servers: readonly string[]): Promise<FaultyProxy> {
    const proxy = new FaultyProxy(servers);
    for (const address of servers) {
      const listener = createServer({ noDelay: true }, (client) => proxy.#serve(client, address));
      const port = await freePort();
      await once(listener.listen(port, '127.0.0.1'), 'listening');
      proxy.addresses.push(`127.0.0.1:${port}`);
      t.teardown(() => void listener.close());
    }
    return proxy;
  }

  /** Arms the next fault. Returns whether the previous one was triggered. */
  arm(fault: Fault | undefined): boolean {
    const hasHappened = this.#fault === undefined;
    this.#fault = fault;
    this.#passedBytes = 0;
    return hasHappened;
  }

  #serve(client: Socket, address: string): void {
    this.counts.connections++;
    const server = connect({
      port: Number(address.split(':')[1]),
      host: '127.0.0.1',
      noDelay: true,
    });
    let losing: Fault | undefined;
    const pass = async (from: Socket, to: Socket): Promise<void> => {
      for await (const chunk of from) {
        if (from === client) {
          this.counts.requests++;
          this.onRequest?.(chunk, client);
        } else if (losing !== undefined) return void (await losing.action?.());
        if (this.delay !== undefined) await this.delay();
        const fault = this.#faultAt(chunk);
        if (fault?.losesAnswer) losing = fault;
        else await fault?.action?.();
        if (fault?.cuts) return;
        if (fault?.flips) chunk[chunk.length >> 1] ^= 4;
        await new Promise((resolve) =>
          to.write(from === server ? this.#renamed(chunk) : chunk, resolve),
        );
      }
    };
    const end = (): void => {
      client.destroy();
      server.destroy();
    };
    for (const socket of [client, server]) socket.on('error', () => {});
    pass(client, server).then(end, end);
    pass(server, client).then(end, end);
  }

  #faultAt(chunk: Buffer): Fault | undefined {
    const fault = this.#fault;
    this.#passedBytes += chunk.length;
    if (fault === undefined || (fault.flips && chunk.length < longChunkBytes)) return undefined;
    if (this.#passedBytes < (fault.afterBytes ?? 0)) return undefined;
    if (fault.atText !== undefined && !chunk.includes(fault.atText)) return undefined;
    this.#fault = undefined;
    return fault;
  }

  /**
   * Replaces server addresses in a response with the proxy's. The length is unchanged because all
   * test ports have five digits.
   */
  #renamed(chunk: Buffer): Buffer {
    for (const [i, address] of this.#servers.entries()) {
      const at = chunk.indexOf(address);
      if (at >= 0) chunk.write(this.addresses[i] ?? '', at);
    }
    return chunk;
  }
}
