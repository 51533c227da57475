import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { UsageError } from '../../base/errors.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { FileWatcher } from '../../runtime/process/file-watcher.ts';
import { type KeyPair, ownCertificate, readKeyPair } from './credentials.ts';
import { Handshaker } from './handshaker.ts';
import type { ServerTlsOptions } from './server-tls.ts';

export interface HttpTlsOptions extends Pick<ServerTlsOptions, 'audit' | 'logger'> {
  readonly files: KeyPair;
}

interface Loaded {
  readonly pair: KeyPair;
  readonly handshaker: Handshaker;
  readonly endMs: number;
}

/**
 * Terminates TLS on the --http address, usually with a certificate from a public CA. The
 * certificate is reloaded when its files change. No client certificate is requested, because
 * browsers would prompt the user for one.
 */
export class HttpTls {
  readonly #options: HttpTlsOptions;
  readonly #watch: FileWatcher;
  /** Serializes reloads, so that a slow one cannot overwrite the result of a later one. */
  readonly #reloads = new SerialQueue();
  #loaded: Loaded;

  /** @throws UsageError if the files are unreadable or invalid */
  static async open(options: HttpTlsOptions): Promise<HttpTls> {
    return new HttpTls(options, await load(options.files));
  }

  private constructor(options: HttpTlsOptions, loaded: Loaded) {
    this.#options = options;
    this.#loaded = loaded;
    this.#watch = new FileWatcher(
      [options.files.cert, options.files.key],
      () => void this.reload(),
    );
  }

  /** When the certificate expires, in milliseconds since the epoch. */
  get endMs(): number {
    return this.#loaded.endMs;
  }

  /** Starts a handshake. See `Handshaker.accept`. */
  accept(
    socket: Socket,
    secured: (socket: TLSSocket) => void,
    failed: (error: Error) => void,
  ): void {
    this.#loaded.handshaker.accept(socket, secured, failed);
  }

  /** Reloads the certificate and key. Existing connections are unaffected. */
  reload(): Promise<void> {
    return this.#reloads.run(() => this.#reload());
  }

  async #reload(): Promise<void> {
    const { audit, files, logger } = this.#options;
    try {
      const loaded = await load(files);
      if (loaded.pair.cert === this.#loaded.pair.cert) return;
      this.#loaded = loaded;
      const validUntil = new Date(loaded.endMs).toISOString();
      audit.record('certificates changed', { name: '--http', validUntil, closedConnections: 0 });
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      logger.error(
        { err: error },
        'cannot load the new certificate for --http: keeping the previous one',
      );
    }
  }

  close(): void {
    this.#watch.close();
  }
}

async function load(files: KeyPair): Promise<Loaded> {
  const pair = await readKeyPair(files, 'renew it');
  try {
    const endMs = Date.parse(ownCertificate(pair).validTo);
    const handshaker = new Handshaker({ ...pair, ALPNProtocols: ['http/1.1', 'http/1.0'] });
    return { pair, endMs, handshaker };
  } catch (cause) {
    throw new UsageError(`TLS cannot use ${files.cert}: ${(cause as Error).message}`, { cause });
  }
}
