import { resolve } from 'node:path';
import type { Timer } from '../../base/clock.ts';
import { UsageError } from '../../base/errors.ts';
import { Listeners } from '../../base/listeners.ts';
import type { Logger } from '../../base/logger.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { FileWatcher } from '../../runtime/process/file-watcher.ts';
import { checkEvery } from '../../runtime/process/node-clock.ts';
import type { TlsFiles } from '../../settings/tls-files.ts';
import type { Dial } from '../../wire/socket.ts';
import { commonNameIn, describeCertificates } from '../certificates/description.ts';
import {
  authoritiesOf,
  ownCertificate,
  readCredentials,
  type TlsCredentials,
} from './credentials.ts';
import { TlsAcceptor } from './tls-acceptor.ts';
import { TlsDialer } from './tls-dialer.ts';
import type { TlsStatus } from './tls-status.ts';
import { reachesAuthority } from './trust-path.ts';

export interface ServerTlsOptions {
  readonly files: TlsFiles;
  /** True for `--tls required`, which forbids plaintext connections. */
  readonly required: boolean;
  /** Records certificate changes in the audit trail. */
  readonly audit: {
    record(event: 'certificates changed', fields: { readonly [field: string]: unknown }): void;
  };
  readonly logger: Logger;
}

const dayMs = 24 * 3_600_000;
/** How many days before a certificate expires the warnings start. */
const warningDays = 30;
/** The interval between expiry checks. */
const checkMs = 3_600_000;

/**
 * Holds this server's certificates, for both inbound and outbound connections. They are reloaded
 * when their files change. If the new ones are invalid, the old ones remain in use.
 */
export class ServerTls {
  readonly acceptor: TlsAcceptor;
  readonly #options: ServerTlsOptions;
  readonly #dialer: TlsDialer;
  readonly #watch: FileWatcher;
  /** Serializes reloads, so that a slow one cannot overwrite the result of a later one. */
  readonly #reloads = new SerialQueue();
  readonly #timer: Timer;
  #credentials: TlsCredentials;
  /**
   * Caches the expiry times of the certificate and the CA, because the leader asks each member for
   * them every second and parsing certificates is slow.
   */
  #ends: { readonly of: TlsCredentials; readonly server: number; readonly ca: number } | undefined;
  /** Notified when new credentials have been loaded. */
  readonly changes = new Listeners();

  /** @throws UsageError if the files are unreadable or invalid */
  static async open(options: ServerTlsOptions): Promise<ServerTls> {
    return new ServerTls(options, await readForServer(options.files));
  }

  private constructor(options: ServerTlsOptions, credentials: TlsCredentials) {
    this.#options = options;
    this.#credentials = credentials;
    this.acceptor = new TlsAcceptor(credentials);
    this.#dialer = new TlsDialer(credentials, options);
    const { cert, key, ca } = options.files;
    this.#watch = new FileWatcher([cert, key, ...ca], () => void this.reload());
    this.#timer = checkEvery(checkMs, () => this.#checkDates());
    this.#checkDates();
  }

  get credentials(): TlsCredentials {
    return this.#credentials;
  }

  get required(): boolean {
    return this.#options.required;
  }

  /** Connects to other servers. */
  get dial(): Dial {
    return this.#dialer.dial;
  }

  /** Reloads the certificates, and closes the connections that they no longer trust. */
  reload(): Promise<void> {
    return this.#reloads.run(() => this.#reload());
  }

  async #reload(): Promise<void> {
    const { audit, files, logger } = this.#options;
    try {
      const credentials = await readForServer(files);
      const { cert, key, ca } = this.#credentials;
      if (credentials.cert === cert && credentials.key === key && credentials.ca === ca) return;
      this.acceptor.use(credentials);
      this.#dialer.use(credentials);
      this.#credentials = credentials;
      this.changes.notify();
      const { name, validUntil } = this.status();
      const closedConnections = this.acceptor.closeOutdated();
      audit.record('certificates changed', { name, validUntil, closedConnections });
      this.#checkDates();
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      logger.error({ err: error }, 'cannot load the new certificates: keeping the previous ones');
    }
  }

  status(): TlsStatus {
    const { files: given, required } = this.#options;
    // Report absolute paths, because the CLI may run in a different working directory.
    const files = {
      cert: resolve(given.cert),
      key: resolve(given.key),
      ca: given.ca.map((path) => resolve(path)),
    };
    const certificate = ownCertificate(this.#credentials);
    const end = new Date(certificate.validTo);
    const daysLeft = Math.floor((end.getTime() - Date.now()) / dayMs);
    const validUntil = end.toISOString();
    return { required, name: commonNameIn(certificate.subject), validUntil, daysLeft, files };
  }

  /** The expiry times of the certificate and of its issuing CA, in milliseconds since the epoch. */
  get ends(): { readonly server: number; readonly ca: number } {
    const credentials = this.#credentials;
    if (this.#ends?.of !== credentials) {
      const own = ownCertificate(credentials);
      const trusted = authoritiesOf(credentials);
      // Find the trusted CA that signed this server's certificate. If an intermediate CA issued it,
      // no trusted CA signed it directly, so use the latest expiry among all trusted CAs instead.
      const signers = trusted.filter((authority) => reachesAuthority([own], [authority]));
      const ends = (signers.length > 0 ? signers : trusted).map(({ validTo }) =>
        Date.parse(validTo),
      );
      this.#ends = { of: credentials, server: Date.parse(own.validTo), ca: Math.max(...ends) };
    }
    return { server: this.#ends.server, ca: this.#ends.ca };
  }

  close(): void {
    this.#watch.close();
    this.#timer.cancel();
  }

  /** Logs a warning or an error if this server's certificate is about to expire or has expired. */
  #checkDates(): void {
    const { logger } = this.#options;
    const { name, validUntil, daysLeft } = this.status();
    if (daysLeft < 0) {
      logger.error(
        { name, validUntil },
        'the certificate has expired: clients and other servers will reject it',
      );
    } else if (daysLeft < warningDays) {
      logger.warn({ name, validUntil }, `the certificate expires in ${daysLeft} days`);
    }
  }
}

/** @throws UsageError if the files are invalid, or hold a client certificate */
async function readForServer(files: TlsFiles): Promise<TlsCredentials> {
  const credentials = await readCredentials(files);
  if (describeCertificates(credentials.cert)[0]?.isServer === true) return credentials;
  throw new UsageError(
    `the certificate in ${files.cert} is a client certificate: \`dqlited cert issue --server HOST\` issues a server certificate`,
  );
}
