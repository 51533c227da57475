import { access, constants } from 'node:fs/promises';
import type { Command } from 'commander';
import { type Dial, dialWithLogin } from '../../packages/client/src/internal.ts';
import { UsageError } from '../base/errors.ts';
import { connectTo } from '../runtime/native/endpoints.ts';
import { problemOfTls, type TlsFiles, tlsFilesOf } from '../settings/tls-files.ts';
import { findLocalServer } from './local-server.ts';
import type { Terminal } from './output/terminal.ts';
import type { ServersOptions } from './shared-options.ts';

/**
 * Runs before each command that has `--servers`, to locate the server and set the `dial` option. If
 * no TLS options are given and the command targets the local server, it uses that server's
 * certificates, provided that this user can read them.
 * @throws UsageError if the TLS options conflict, or their files are unusable
 */
export async function prepareConnection(
  command: Command,
  environment: Terminal['environment'],
): Promise<void> {
  if (command.getOptionValueSource('servers') === undefined) return;
  const status = await findLocalServer(command, environment);
  const options: ServersOptions = command.opts();
  const problem = problemOfTls(options);
  if (problem !== undefined) throw new UsageError(problem);
  const files = tlsFilesOf(options) ?? (await readable(status?.tls?.files));
  const dial = await dialWith(files, options.tls !== 'optional');
  const password = options.authToken?.trim();
  command.setOptionValue('dial', password ? dialWithLogin(dial, { user: '', password }) : dial);
}

async function dialWith(files: TlsFiles | undefined, required: boolean): Promise<Dial> {
  if (files === undefined) return connectTo;
  // Imported on demand, because the TLS code is slow to load.
  const [{ readCredentials }, { TlsDialer }] = await Promise.all([
    import('../security/tls/credentials.ts'),
    import('../security/tls/tls-dialer.ts'),
  ]);
  // Pass the paths too, so that long-running commands such as `watch` and the shell can reload a
  // renewed certificate.
  const credentials = { ...(await readCredentials(files)), files };
  return new TlsDialer(credentials, { required }).dial;
}

async function readable(files: TlsFiles | undefined): Promise<TlsFiles | undefined> {
  if (files === undefined) return undefined;
  return access(files.key, constants.R_OK).then(
    () => files,
    () => undefined,
  );
}
