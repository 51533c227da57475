import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import type { Test } from 'tap';
import { freePort } from './ports.ts';

/** What happens once, at the first chunk in either direction that meets the condition. */
export interface Fault {
  /** The condition: this many bytes have passed. */
  readonly afterBytes?: number;
  /** The condition: the chunk holds this text. */
  readonly atText?: string;
  /** A bit changes in the middle of a long chunk, where pages are. */
  readonly flips?: boolean;
  /** The chunk passes, and the connection is cut when the next one comes from the server. The action runs then. */
  readonly losesAnswer?: boolean;
  /** The connection is cut after the action, and the chunk is lost. */
  readonly cuts?: boolean;
  /** The chunk waits for it. */
  readonly action?: () => unknown;
}

const longChunkBytes = 8192;

/** Stands between a command and the servers of a test, so that a fault comes at an exact point of their conversation. */
export class FaultyProxy {
  readonly addresses: string[] = [];
  /** Connections and chunks from commands so far. */
  readonly counts = { connections: 0, requests: 0 };
  readonly #servers: readonly string[];
  #fault: Fault | undefined;
  #passedBytes = 0;

  private constructor(servers: readonly string[]) {
    this.#servers = servers;
  }

  static async before(t: Test, servers: readonly string[]): Promise<FaultyProxy> {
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

  /** Sets the next fault. Returns whether the one before has happened. */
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
        if (from === client) this.counts.requests++;
        else if (losing !== undefined) return void (await losing.action?.());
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

  /** Answers name the proxy instead of the server. All ports of tests have five digits. */
  #renamed(chunk: Buffer): Buffer {
    for (const [i, address] of this.#servers.entries()) {
      const at = chunk.indexOf(address);
      if (at >= 0) chunk.write(this.addresses[i] ?? '', at);
    }
    return chunk;
  }
}
