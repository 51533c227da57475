import { resolve } from 'node:path';
import type { Dial } from '../../../packages/client/src/socket.ts';
import { UsageError } from '../../base/errors.ts';
import { Listeners } from '../../base/listeners.ts';
import type { Logger } from '../../base/logger.ts';
import type { TlsFiles } from '../../operations/settings/tls-files.ts';
import { FileWatch } from '../../runtime/process/file-watch.ts';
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

/** What `ServerTls` works with. */
export interface ServerTlsOptions {
  readonly files: TlsFiles;
  /** The value `required` of --tls: no connections in plain text. */
  readonly required: boolean;
  /** For the audit trail. */
  readonly audit: {
    record(event: 'certificates changed', fields: { readonly [field: string]: unknown }): void;
  };
  readonly logger: Logger;
}

const DAY_MS = 24 * 3_600_000;
/** How long before its end a certificate is reported, in days. */
const WARNING_DAYS = 30;
/** How often certificates are checked for their end. */
const CHECK_MS = 3_600_000;

/**
 * The certificates of this server, for connections that it accepts and for those that it opens. They are read again when their
 * files change. When the new ones cannot be used, the old ones stay.
 */
export class ServerTls {
  readonly acceptor: TlsAcceptor;
  readonly #options: ServerTlsOptions;
  readonly #dialer: TlsDialer;
  readonly #watch: FileWatch;
  readonly #timer: NodeJS.Timeout;
  #credentials: TlsCredentials;
  /** The leader asks every second, and parsing certificates takes time. */
  #ends: { readonly of: TlsCredentials; readonly server: number; readonly ca: number } | undefined;
  /** Notified when there are new credentials. */
  readonly changes = new Listeners();

  /** @throws UsageError when the files cannot be used */
  static async open(options: ServerTlsOptions): Promise<ServerTls> {
    return new ServerTls(options, await readForServer(options.files));
  }

  private constructor(options: ServerTlsOptions, credentials: TlsCredentials) {
    this.#options = options;
    this.#credentials = credentials;
    this.acceptor = new TlsAcceptor(credentials);
    this.#dialer = new TlsDialer(credentials, options);
    const { cert, key, ca } = options.files;
    this.#watch = new FileWatch([cert, key, ...ca], () => void this.reload());
    this.#timer = setInterval(() => this.#checkDates(), CHECK_MS).unref();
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

  /** Reads the files again. */
  async reload(): Promise<void> {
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
      logger.error({ err: error }, 'the new certificates cannot be used: the old ones stay');
    }
  }

  status(): TlsStatus {
    const { files: given, required } = this.#options;
    // Commands may run in another directory.
    const files = {
      cert: resolve(given.cert),
      key: resolve(given.key),
      ca: given.ca.map((path) => resolve(path)),
    };
    const certificate = ownCertificate(this.#credentials);
    const end = new Date(certificate.validTo);
    const daysLeft = Math.floor((end.getTime() - Date.now()) / DAY_MS);
    const validUntil = end.toISOString();
    return { required, name: commonNameIn(certificate.subject), validUntil, daysLeft, files };
  }

  /** When the certificate and the CA that has signed it expire, in milliseconds since 1970. */
  get ends(): { readonly server: number; readonly ca: number } {
    const credentials = this.#credentials;
    if (this.#ends?.of !== credentials) {
      const own = ownCertificate(credentials);
      const trusted = authoritiesOf(credentials);
      // Behind an intermediate CA, no trusted one has signed the certificate itself.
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
    clearInterval(this.#timer);
  }

  /** Warns of the end of the own certificate. */
  #checkDates(): void {
    const { logger } = this.#options;
    const { name, validUntil, daysLeft } = this.status();
    if (daysLeft < 0) {
      logger.error({ name, validUntil }, 'the certificate has expired: nobody accepts it any more');
    } else if (daysLeft < WARNING_DAYS) {
      logger.warn({ name, validUntil }, `the certificate expires in ${daysLeft} days`);
    }
  }
}

/** @throws UsageError when the files cannot be used, or not by a server */
async function readForServer(files: TlsFiles): Promise<TlsCredentials> {
  const credentials = await readCredentials(files);
  if (describeCertificates(credentials.cert)[0]?.isServer === true) return credentials;
  throw new UsageError(
    `the certificate in ${files.cert} is one for clients: \`dqlited cert issue --server HOST\` makes one for a server`,
  );
}
