import type { Logger } from '../../base/logger.ts';
import type { Settings } from '../../settings/options.ts';
import type { TlsSettings } from '../../settings/tls-files.ts';
import { tlsFilesOf } from '../../settings/tls-files.ts';
import type { HttpTls } from './http-tls.ts';
import type { ServerTls, ServerTlsOptions } from './server-tls.ts';

/**
 * Loads a server's certificates, or returns undefined if none are configured. The TLS code is
 * imported on demand to save startup time and memory.
 * @throws UsageError if the files are unreadable or invalid
 */
export async function openTls(
  settings: TlsSettings,
  audit: ServerTlsOptions['audit'],
  logger: Logger,
): Promise<ServerTls | undefined> {
  const files = tlsFilesOf(settings);
  if (files === undefined) return undefined;
  const { ServerTls } = await import('./server-tls.ts');
  return ServerTls.open({ files, required: settings.tls !== 'optional', audit, logger });
}

/** Like `openTls`, but for the certificate of the --http address. */
export async function openHttpTls(
  { httpTlsCert: cert, httpTlsKey: key }: Pick<Settings, 'httpTlsCert' | 'httpTlsKey'>,
  audit: ServerTlsOptions['audit'],
  logger: Logger,
): Promise<HttpTls | undefined> {
  if (cert === undefined || key === undefined) return undefined;
  const { HttpTls } = await import('./http-tls.ts');
  return HttpTls.open({ files: { cert, key }, audit, logger });
}
