import type { TlsFiles } from '../../operations/settings/tls-files.ts';

/** The certificate of a server. */
export type TlsStatus = {
  /** The server refuses connections in plain text. */
  readonly required: boolean;
  /** The common name. */
  readonly name: string;
  /** In the form of ISO 8601. */
  readonly validUntil: string;
  /** How many days the certificate is still valid. Negative when it has expired. */
  readonly daysLeft: number;
  readonly files: TlsFiles;
};
