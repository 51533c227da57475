import type { TlsFiles } from '../../settings/tls-files.ts';

/** The state of a server's certificate, as shown in its status. */
export type TlsStatus = {
  /** Whether the server rejects plaintext connections. */
  readonly required: boolean;
  /** The common name. */
  readonly name: string;
  /** The expiry time, in ISO 8601 format. */
  readonly validUntil: string;
  /** The number of days until the certificate expires. Negative once it has expired. */
  readonly daysLeft: number;
  readonly files: TlsFiles;
};
