import { access, constants } from 'node:fs/promises';
import type { Command } from 'commander';
import { UsageError } from '../base/errors.ts';
import { connectTo } from '../runtime/native/endpoints.ts';
import { addresses } from '../settings/setting-kinds.ts';
import { problemOfTls, type TlsFiles, tlsFilesOf } from '../settings/tls-files.ts';
import { type Dial, dialWithLogin, loginIn } from '../wire/socket.ts';
import type { Terminal } from './output/terminal.ts';
import { addSource } from './setting-sources.ts';
import { noteScheme, type ServersOptions } from './shared-options.ts';

/** Loaded on demand, because a command that is given its servers does not need it. */
const localServer = () => import('./local-server.ts');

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
  await fallBackOnVariable(command, environment);
  const source = command.getOptionValueSource('servers');
  const { DQLITED_DATA_DIR: value } = environment;
  if (value && (source ?? 'default') === 'default' && command.opts().dataDir === undefined)
    addSource(command, { flags: '--data-dir <DIR>', spelling: 'DQLITED_DATA_DIR', value });
  if (source === undefined) return;
  const status =
    source === 'default'
      ? await (await localServer()).findLocalServer(command, environment)
      : undefined;
  const options: ServersOptions = command.opts();
  const { tlsCa: ca, tlsCert, tlsDir, tlsKey } = options;
  const credential = options.authToken?.trim();
  const hasOnlyCa = credential && ca !== undefined && (tlsCert ?? tlsKey ?? tlsDir) === undefined;
  const problem = hasOnlyCa ? undefined : problemOfTls(options);
  if (problem !== undefined) throw new UsageError(problem);
  const files = hasOnlyCa ? { ca } : (tlsFilesOf(options) ?? (await readable(status?.tls?.files)));
  if (options.asksForTls === true && files === undefined) {
    throw new UsageError(
      'https:// asks for TLS, for which this command needs a certificate: name yours with --tls-dir, or pass --tls-ca with --auth-token',
    );
  }
  const connect = await dialWith(files, options.tls !== 'optional');
  const dial = Object.assign(connect.bind(undefined), connect, { administers: true });
  command.setOptionValue('dial', credential ? dialWithLogin(dial, loginIn(credential)) : dial);
}

/**
 * Applies DQLITED_SERVERS to a command that prefers the local server, if this machine has none. A
 * server that is merely down still counts, so that a check of it fails.
 */
async function fallBackOnVariable(
  command: Command,
  environment: Terminal['environment'],
): Promise<void> {
  const { dataDir, servers } = command.opts();
  if (!environment.DQLITED_SERVERS || (servers ?? dataDir) !== undefined) return;
  if ((await localServer()).hasLocalServer(environment)) return;
  const reading = addresses.read(environment.DQLITED_SERVERS);
  if (!('value' in reading)) throw new UsageError(`DQLITED_SERVERS must be ${reading.expected}`);
  command.setOptionValueWithSource('servers', reading.value, 'env');
  command.options.find(({ long }) => long === '--servers')?.env('DQLITED_SERVERS');
  noteScheme(command, environment.DQLITED_SERVERS);
}

async function dialWith(
  files: TlsFiles | Pick<TlsFiles, 'ca'> | undefined,
  required: boolean,
): Promise<Dial> {
  if (files === undefined) return connectTo;
  if (!('key' in files)) {
    const { dialWithTls, readTlsFiles } = await import('../wire/tls.ts');
    return dialWithTls(connectTo, readTlsFiles(files));
  }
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
