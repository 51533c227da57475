import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Command } from 'commander';
import { parseAddress } from '../../base/address.ts';
import { Failure, UsageError } from '../../base/errors.ts';
import {
  askLocalServer,
  type LocalServerOptions,
  packagedService,
  serviceConfig,
  withLocalServer,
} from '../local-server.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import { parsePath } from '../shared-options.ts';
import { addServer, defaultFolder, hostForm } from './cert.ts';

interface InviteOptions extends LocalServerOptions {
  readonly dir?: string;
}

const TIMEOUT_MS = 10_000;

/** Adds `dqlited cluster invite`: makes tokens with which new servers get their certificates and join. */
export function addInviteCommand(cluster: Command, terminal: Terminal): void {
  withLocalServer(cluster.command('invite'), TIMEOUT_MS)
    .description('print a token with which a new server gets its certificate and joins')
    .argument(
      '[host...]',
      `a token for each of these servers, which is good for no other; each is ${hostForm}`,
      addServer,
    )
    .option('--dir <DIR>', `the folder with the CA (default: "${defaultFolder}")`, parsePath)
    .addHelpText(
      'after',
      `
Run it on a machine with a server and with the folder that \`dqlited cert init\` has made. A token is good once
and for an hour, as long as the server is not restarted.

Example:
  dqlited cluster invite
  dqlited start --address 10.0.0.2:9001 --join TOKEN       # on the new machine`,
    )
    .action(async (servers: readonly (readonly string[])[], options: InviteOptions) => {
      const { environment } = terminal;
      const { address, dataDir, tls } = await askLocalServer(options, environment, 'status');
      if (tls === undefined) {
        throw new UsageError(
          `the server at ${address} has no TLS, so a new server needs no token: start it with --join ${address}`,
        );
      }
      const folder = options.dir ?? folderOf(tls.files.cert);
      const signing = await authorityFor(address, folder);
      for (const hosts of servers.length === 0 ? [undefined] : servers) {
        const request = { authority: signing.authority, hosts };
        const made = await askLocalServer(options, environment, 'invite', request);
        if ('refused' in made) throw new Failure(made.refused);
        const { formatToken } = await import('../../security/certificates/token.ts');
        const token = { address, authority: signing.fingerprint, ...made };
        const text = formatToken(token);
        await print(terminal, `${text}\n`);
        if (dataDir !== packagedService.dataDir) continue;
        say(terminal, `On ${hosts?.[0] ?? 'the new machine'}, with the package installed:`, 'dim');
        say(terminal, serviceCommand(text, environment), 'dim');
      }
      say(terminal, 'A token is good once and for an hour.', 'dim');
      if (dataDir === packagedService.dataDir) return;
      say(terminal, 'On the new machine: dqlited start --address HOST:PORT --join TOKEN', 'dim');
    });
}

/** Makes the packaged service of another machine join with a token. It gets the same list of servers as the service here. */
function serviceCommand(token: string, environment: Terminal['environment']): string {
  const { cluster } = serviceConfig(environment) ?? {};
  const list = cluster === undefined ? '' : `cluster: ${cluster.join(',')}\\n`;
  return `printf '${list}join: ${token}\\n' | sudo tee -a ${packagedService.config} && sudo systemctl restart dqlited`;
}

/** The CA in a folder, and the fingerprint of its certificate that the server shows. */
async function authorityFor(address: string, folder: string) {
  const { authorityOf } = await import('../../security/certificates/accept-invitation.ts');
  const { fingerprintOf, splitCertificates } = await import(
    '../../security/certificates/description.ts'
  );
  const { readAuthority } = await import('../../security/certificates/folder.ts');
  const authority = await readAuthority(folder);
  const fingerprints = splitCertificates(authority.certificate).map(fingerprintOf);
  const endpoint = parseAddress(address);
  const shown =
    endpoint &&
    (await authorityOf(endpoint, fingerprints).catch((error: Error) => {
      throw new Failure(`new servers could not reach ${address}: ${error.message}`);
    }));
  if (shown !== undefined) return { authority, fingerprint: fingerprintOf(shown) };
  throw new UsageError(
    `the certificate of the server at ${address} is not from the CA in ${folder}: name the right folder with --dir`,
  );
}

/** The folder with the CA: the one in the working directory, or the one from which the server has its certificate. */
function folderOf(certificate: string): string {
  return existsSync(defaultFolder) ? defaultFolder : dirname(dirname(certificate));
}
