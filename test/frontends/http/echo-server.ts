import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { connect as connectSecurely, createServer as createTlsServer } from 'node:tls';
import type { Test } from 'tap';
import { nullLogger } from '../../../src/base/logger.ts';
import { originOf } from '../../../src/frontends/dqlite/client-origin.ts';
import type { Exchange } from '../../../src/frontends/http/exchange.ts';
import { HttpServer } from '../../../src/frontends/http/http-server.ts';
import { HttpLogin } from '../../../src/frontends/http/login.ts';
import type { Route } from '../../../src/frontends/http/route.ts';
import type { UpgradeRoute } from '../../../src/frontends/http/upgrade.ts';
import { ClientMemory } from '../../../src/gateway/sessions/client-memory.ts';
import { loadNativeAddon } from '../../../src/runtime/native/addon.ts';
import { clientReading } from '../../../src/runtime/sockets/client-reading.ts';
import { releaseSocket } from '../../../src/runtime/sockets/reading.ts';
import { handleOf } from '../../../src/runtime/sockets/stream-binding.ts';
import { ClientAccess } from '../../../src/security/access/client-access.ts';
import { NodeScratchFile } from '../../../src/storage/disk/scratch-file.ts';
import { VirtualClock } from '../../suites/sim/virtual-clock.ts';
import type { TestCertificate } from '../../support/certificates.ts';

/** How an `EchoServer` reads its connections. */
export interface Transport {
  /**
   * `node` passes on the accepted socket, as --http does. The others read the first bytes, as the
   * main port does. `stream` imitates a Node.js release whose sockets can be read only through their
   * streams.
   */
  readonly reader: 'node' | 'addon' | 'no addon' | 'stream';
  readonly tls?: { readonly version: 'TLSv1.2' | 'TLSv1.3' } & TestCertificate['texts'];
}

const maxBodyBytes = 64 * 1024 * 1024;
export const stallMs = 30_000;
/** The size of each piece of the response to `/stream`. */
export const pieceBytes = 50_000;

const readers = {
  addon: clientReading(loadNativeAddon().addon),
  'no addon': clientReading(undefined),
  stream: clientReading(undefined),
};
const access = await ClientAccess.open({ access: undefined, maxWrongPasswords: 10 }, nullLogger);

/** An in-process HTTP server whose routes describe the requests that they get. */
export class EchoServer {
  readonly http: HttpServer;
  /** One line for each request that reached a route. */
  readonly seen: string[] = [];
  /** The errors that the server has logged. */
  readonly errors: unknown[] = [];
  /** The number of requests to `/wait` whose client disconnected first. */
  abortCount = 0;
  /** The number of pieces that `/stream` has produced. */
  pieceCount = 0;
  readonly #transport: Transport;
  readonly #waiting: (() => void)[] = [];
  readonly #sockets: Socket[] = [];
  #port = 0;
  /** The server's periodic check, which runs only when a test calls it. */
  check: () => void;

  static async start(t: Test, transport: Transport): Promise<EchoServer> {
    const server = new EchoServer(transport);
    const { tls } = transport;
    const accept = (socket: Socket): void => server.#accept(socket);
    const listener =
      tls === undefined
        ? createServer({ pauseOnConnect: true, noDelay: true }, accept)
        : createTlsServer({ cert: tls.cert, key: tls.key, noDelay: true }, accept);
    await once(listener.listen(0, '127.0.0.1'), 'listening');
    server.#port = (listener.address() as AddressInfo).port;
    t.teardown(async () => {
      listener.close();
      await server.http.finishRequests(0);
    });
    return server;
  }

  private constructor(transport: Transport) {
    this.#transport = transport;
    const logger = {
      ...nullLogger,
      error: (fields: unknown) => void this.errors.push(fields),
    };
    this.http = new HttpServer({
      routes: this.#routes(),
      upgrades: [rawEcho],
      login: new HttpLogin(access),
      limits: { maxStalledQueryMs: stallMs },
      maxBodyBytes,
      memory: new ClientMemory(2 * maxBodyBytes, new VirtualClock(), [], () => {}),
      spool: {
        openFile: () => new NodeScratchFile(tmpdir()),
        freeBytes: maxBodyBytes,
        freeDiskBytes: () => 0,
        freeMemoryBytes: 0,
      },
      site: { hosts: [], origins: [] },
      logger,
      checkEvery: (_intervalMs, check) => {
        this.check = check;
        return { cancel: () => {} };
      },
    });
  }

  /** Whether a request is in flight. */
  get isBusy(): boolean {
    return this.#sockets.some((socket) => this.http.isBusy(socket));
  }

  /** Lets the requests to `/wait` and `/late` continue. */
  release(): void {
    for (const resume of this.#waiting.splice(0)) resume();
  }

  /** Opens a connection that the server has accepted by the time this resolves. */
  async connect(t: Test): Promise<RawClient> {
    const { tls } = this.#transport;
    const options = { port: this.#port, host: '127.0.0.1', allowHalfOpen: true };
    const socket = tls
      ? connectSecurely({ ...options, ca: tls.ca, maxVersion: tls.version })
      : connect(options);
    t.teardown(() => void socket.destroy());
    await once(socket, tls ? 'secureConnect' : 'connect');
    await settle();
    return new RawClient(socket.setNoDelay());
  }

  #accept(socket: Socket): void {
    const { reader } = this.#transport;
    const origin = originOf(socket);
    const serve = (served: Socket): void => {
      this.#sockets.push(served);
      this.http.accept(served, origin);
    };
    if (reader === 'node') {
      serve(socket);
      return;
    }
    if (reader === 'stream') Object.assign(handleOf(socket) ?? {}, { useUserBuffer: undefined });
    const reading = readers[reader](socket, (first) => {
      const released = releaseSocket(reading);
      released.unshift(first);
      serve(released);
    });
    reading.socket.on('error', () => {});
  }

  #routes(): Route[] {
    const released = () => new Promise<void>((resolve) => this.#waiting.push(resolve));
    const read = async (exchange: Exchange): Promise<string> => {
      const { method, url } = exchange.request;
      const line = JSON.stringify([method, url, (await exchange.body()).length]);
      this.seen.push(line);
      return line;
    };
    const echo = async (exchange: Exchange) => exchange.send(await read(exchange), 'text/plain');
    const handlers: Record<string, Route['handle']> = {
      '/echo': echo,
      '/late': (exchange) => released().then(() => echo(exchange)),
      '/wait': async (exchange) => {
        const line = await read(exchange);
        const count = (): number => this.abortCount++;
        exchange.response.on('close', count);
        await released();
        exchange.response.off('close', count);
        exchange.send(line, 'text/plain');
      },
      '/sized/:bytes': async (exchange) => {
        await read(exchange);
        exchange.send(Buffer.alloc(Number(exchange.names.bytes), 'ab'), 'text/plain');
      },
      '/stream/:count': async (exchange) => {
        await read(exchange);
        await exchange.sendText(this.#pieces(Number(exchange.names.count)), 'text/plain');
      },
    };
    return Object.entries(handlers).flatMap(([path, handle]) =>
      (['GET', 'POST', 'PUT'] as const).map(
        (method): Route => ({ method, path, handle, needs: 'nothing' }),
      ),
    );
  }

  *#pieces(count: number): Generator<string> {
    for (let i = 0; i < count; i++) {
      this.pieceCount++;
      yield String(i % 10).repeat(pieceBytes);
    }
  }
}

/** After the upgrade, sends back every byte. */
const rawEcho: UpgradeRoute = {
  method: 'GET',
  path: '/echo',
  accept({ head, socket }) {
    socket.write(`HTTP/1.1 101 Switching Protocols\r\n\r\n${head.toString('latin1')}`, 'latin1');
    socket.on('data', (bytes) => socket.write(bytes)).resume();
    return { isAdmitted: true, isBusy: false, tick: () => {}, finish: () => {} };
  },
};

/** A client that sends exactly the given bytes, and records what it receives. */
export class RawClient {
  readonly socket: Socket;
  /** Everything received so far, as Latin-1. */
  received = '';
  /** Whether the server has closed its end. */
  hasEnded = false;

  constructor(socket: Socket) {
    this.socket = socket;
    const ended = (): void => {
      this.hasEnded = true;
    };
    socket.on('error', ended).on('end', ended).on('close', ended);
    socket.on('data', (bytes: Buffer) => {
      this.received += bytes.toString('latin1');
    });
  }

  /** Sends Latin-1 text, and waits until the server has done what it can with it. */
  async send(text: string): Promise<void> {
    if (!this.hasEnded) this.socket.write(text, 'latin1');
    await this.settle();
  }

  /** Waits until nothing more arrives. */
  async settle(): Promise<void> {
    for (let length = -1; length !== this.received.length; await settle()) {
      length = this.received.length;
    }
  }
}

/**
 * Lets both ends react to what has been sent. Loopback delivers during the write, so this takes a
 * fixed number of event loop iterations on any machine.
 */
export async function settle(): Promise<void> {
  for (let turn = 0; turn < 12; turn++) await new Promise((resolve) => setImmediate(resolve));
}

/** Formats a request with a `Content-Length`. Each of `headers` ends with CRLF. */
export function post(path: string, body = 'hello', headers = ''): string {
  return `POST ${path} HTTP/1.1\r\nHost: h\r\n${headers}Content-Length: ${body.length}\r\n\r\n${body}`;
}
