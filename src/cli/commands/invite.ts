import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Command } from 'commander';
import { Failure, UsageError } from '../../base/errors.ts';
import { isWildcardName } from '../../security/certificates/holder.ts';
import { parsePinnedAddress } from '../../wire/dialing/shared-names.ts';
import { packagedService, serviceConfig } from '../local-server.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import {
  firstReply,
  type RunningServerOptions,
  selectedServers,
  withRunningServer,
} from '../running-server.ts';
import { parsePath } from '../shared-options.ts';
import { addServer, defaultDirectory, hostForm } from './cert.ts';

interface InviteOptions extends RunningServerOptions {
  readonly dir?: string;
}

const timeoutMs = 10_000;

/**
 * Adds `dqlited cluster invite`, which issues the tokens that new servers use to get a certificate
 * and join.
 */
export function addInviteCommand(cluster: Command, terminal: Terminal): void {
  withRunningServer(cluster.command('invite'), timeoutMs)
    .description('print a token that lets a new server obtain a certificate and join')
    .argument(
      '[host...]',
      `print one token per server, valid only for that server; each is ${hostForm}`,
      addServer,
    )
    .option('--dir <DIR>', `the directory with the CA (default: "${defaultDirectory}")`, parsePath)
    .addHelpText(
      'after',
      `
Run it where the directory created by \`dqlited cert init\` is. It passes the CA's key to one server, which signs the
new certificate. A token can be used once. It expires after an hour, or when that server restarts.

Example:
  dqlited cluster invite
  dqlited start --address 10.0.0.2:9001 --join TOKEN       # on the new machine`,
    )
    .action(async (servers: readonly (readonly string[])[], options: InviteOptions) => {
      if (servers.flat().some(isWildcardName)) {
        throw new UsageError(
          'a token is for one server: name its host, or issue a wildcard certificate with `dqlited cert issue --server`',
        );
      }
      const { environment } = terminal;
      const { server, value: status } = await firstReply(
        await selectedServers(options, environment),
        (one) => one.ask('status', { limit: 0 }),
      );
      const { address, dataDir, tls } = status;
      if (tls === undefined) {
        throw new UsageError(
          `the server at ${address} has no TLS, so a new server needs no token: start it with --join ${address}`,
        );
      }
      const directory =
        options.dir ??
        (server.address === undefined ? directoryOf(tls.files.cert) : defaultDirectory);
      const signing = await authorityFor(server.address ?? address, directory);
      for (const hosts of servers.length === 0 ? [undefined] : servers) {
        const request = { authority: signing.authority, hosts };
        const made = await server.ask('invite', request);
        if ('refused' in made) throw new Failure(made.refused);
        const { formatToken } = await import('../../security/certificates/token.ts');
        // A remote server adds its own address, which may differ behind a load balancer.
        const token = { address, authority: signing.fingerprint, ...made };
        const text = formatToken(token);
        await print(terminal, `${text}\n`);
        if (dataDir !== packagedService.dataDir) continue;
        say(terminal, `On ${hosts?.[0] ?? 'the new machine'}, with the package installed:`, 'dim');
        say(terminal, serviceCommand(text, environment), 'dim');
      }
      say(terminal, 'A token can be used once, and expires after an hour.', 'dim');
      if (dataDir === packagedService.dataDir) return;
      say(terminal, 'On the new machine: dqlited start --address HOST:PORT --join TOKEN', 'dim');
    });
}

/**
 * Returns a shell command to run on another machine where the dqlited package is installed. The
 * command adds the invitation token and this machine's `cluster` setting to that machine's
 * configuration file, and restarts its service so that it joins the cluster.
 */
function serviceCommand(token: string, environment: Terminal['environment']): string {
  const { cluster } = serviceConfig(environment) ?? {};
  const list = cluster === undefined ? '' : `cluster: ${cluster.join(',')}\\n`;
  return `printf '${list}join: ${token}\\n' | sudo tee -a ${packagedService.config} && sudo systemctl restart dqlited`;
}

/**
 * Reads the CA from a directory, and finds the fingerprint of the CA certificate that the server
 * presents.
 */
async function authorityFor(address: string, directory: string) {
  const { authorityOf } = await import('../../security/certificates/accept-invitation.ts');
  const { certificateFingerprint, splitCertificates } = await import(
    '../../security/certificates/description.ts'
  );
  const { readValidAuthority } = await import(
    '../../security/certificates/certificate-directory.ts'
  );
  const authority = await readValidAuthority(directory);
  const fingerprints = splitCertificates(authority.certificate).map(certificateFingerprint);
  const endpoint = parsePinnedAddress(address);
  const shown =
    endpoint &&
    (await authorityOf(endpoint, fingerprints).catch((error: Error) => {
      throw new Failure(`new servers could not reach ${address}: ${error.message}`);
    }));
  if (shown !== undefined) return { authority, fingerprint: certificateFingerprint(shown) };
  throw new UsageError(
    `the certificate of the server at ${address} is not from the CA in ${directory}: name the right directory with --dir`,
  );
}

/**
 * Locates the directory that holds the CA. This is `dqlited-certs` in the working directory if it
 * exists, and otherwise the parent of the directory that holds the server's certificate.
 */
function directoryOf(certificate: string): string {
  return existsSync(defaultDirectory) ? defaultDirectory : dirname(dirname(certificate));
}
