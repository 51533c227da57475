import { access, constants } from 'node:fs/promises';
import type { Command } from 'commander';
import { type Dial, dialWithLogin } from '../../packages/client/src/socket.ts';
import { UsageError } from '../base/errors.ts';
import { connectTo } from '../native/endpoints.ts';
import { problemOfTls, type TlsFiles, tlsFilesOf } from '../operations/settings/tls-files.ts';
import { findLocalServer } from './local-server.ts';
import type { Terminal } from './output/terminal.ts';
import type { ServersOptions } from './shared-options.ts';

/**
 * Before a command with `--servers` runs: finds the server, and sets the option `dial`. Without options for TLS, a command for the
 * server on this machine uses the certificates of that server, if this user may read them.
 * @throws UsageError when the options for TLS do not fit together, or their files cannot be used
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
  // Loaded only when it is needed, because it takes time.
  const [{ readCredentials }, { TlsDialer }] = await Promise.all([
    import('../security/tls/credentials.ts'),
    import('../security/tls/tls-dialer.ts'),
  ]);
  // Commands such as `watch` and the shell may run for longer than a certificate is valid.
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
