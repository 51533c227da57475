import { statSync } from 'node:fs';
import { isIP } from 'node:net';
import { join } from 'node:path';
import { type Command, InvalidArgumentError } from 'commander';
import { parseAddress } from '../../base/address.ts';
import { UsageError } from '../../base/errors.ts';
import { toJson } from '../../base/json.ts';
import type { CertificateDescription } from '../../security/certificates/description.ts';
import {
  clientNamed,
  isHostName,
  isWildcardName,
  serverName,
  serverOn,
} from '../../security/certificates/holder.ts';
import type { RotationStep } from '../../security/certificates/rotation.ts';
import { wildcardHosts } from '../../settings/setting-kinds.ts';
import { fieldList } from '../output/table.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import { parsePath, withJson } from '../shared-options.ts';

interface DirectoryOptions {
  readonly dir: string;
}

interface RenewOptions extends DirectoryOptions {
  readonly join?: string;
}

/** The common name in the operator's certificate. */
const operatorName = 'ops';

/** The directory that `dqlited cert init` creates, unless --dir overrides it. */
export const defaultDirectory = 'dqlited-certs';
const dayMs = 86_400_000;

/** How renewed certificates reach their holders. */
const handOut = `Copy each tls.crt and ca.crt to its server or user.
On a server that joined with a token, run \`dqlited cert renew --join TOKEN DIRECTORY\` instead, with a new token from \`dqlited cluster invite\`.`;

/** Describes the syntax of a server argument, for help and error messages. */
export const hostForm =
  'a host name or an IP address, or a comma-separated list of names for one server';

/** Adds `dqlited cert ...`, which issues TLS certificates for users who don't have their own CA. */
export function addCertCommands(program: Command, terminal: Terminal): void {
  const cert = program.command('cert').description('issue and inspect TLS certificates');
  addInit(cert, terminal);
  addIssue(cert, terminal);
  addRenew(cert, terminal);
  addRotate(cert, terminal);
  addShow(cert, terminal);
}

function withDirectory(command: Command): Command {
  return command.option(
    '--dir <DIR>',
    'the directory with the CA and its certificates',
    parsePath,
    defaultDirectory,
  );
}

function addInit(cert: Command, terminal: Terminal): void {
  withDirectory(cert.command('init'))
    .description('create a CA, a certificate for each server, and one for you')
    .argument('<host...>', `the servers, each as ${hostForm}`, addServer)
    .addHelpText(
      'after',
      `
Examples:
  dqlited cert init 10.0.0.1 10.0.0.2 db3.example.com,10.0.0.3
  dqlited cert init '*.db.example.com'    # one certificate for any number of servers`,
    )
    .action(async (servers: readonly (readonly string[])[], { dir }: DirectoryOptions) => {
      const { authorityKey, createDirectory, issue } = await import(
        '../../security/certificates/certificate-directory.ts'
      );
      const authority = await createDirectory(dir);
      // Servers on different ports of the same host share a certificate.
      const different = [...new Map(servers.map((hosts) => [hosts[0] ?? '', hosts]))];
      const made: { host: string; directory: string }[] = [];
      for (const [host, hosts] of different) {
        made.push({ host, directory: await issue(dir, authority, serverOn(hosts)) });
      }
      const own = await issue(dir, authority, clientNamed(operatorName));
      for (const directory of [...made.map((server) => server.directory), own]) {
        await print(terminal, `${directory}\n`);
      }
      for (const line of nextSteps(made, own)) say(terminal, line);
      say(
        terminal,
        `Keep ${join(dir, authorityKey)} secret: anyone who has it can issue certificates.`,
      );
    });
}

/** Returns ready-to-run commands that start these servers as a new cluster. */
function nextSteps(
  servers: readonly { readonly host: string; readonly directory: string }[],
  own: string,
): string[] {
  const addressOf = ({ host }: { readonly host: string }): string =>
    `${isIP(host) === 6 ? `[${host}]` : host.replace('*', 'HOST')}:9001`;
  const all = servers.map(addressOf).join(',');
  return [
    'Copy each directory to its server, and start the servers:',
    ...servers.map((server) => {
      const own = `--address ${addressOf(server)} --tls-dir ${server.directory}`;
      return `  dqlited start ${own} --cluster ${all}`;
    }),
    'Your own certificate has full access:',
    `  dqlited sql --servers ${all} --tls-dir ${own} app "SELECT 1"`,
  ];
}

function addIssue(cert: Command, terminal: Terminal): void {
  withDirectory(cert.command('issue'))
    .description('issue a certificate for a user, a program or an additional server')
    .argument('<name>', `the name of the user; with --server: ${hostForm}`)
    .option('--server', 'issue a server certificate')
    .action(async (name: string, { dir, server }: DirectoryOptions & { server?: boolean }) => {
      const { issue, readValidAuthority } = await import(
        '../../security/certificates/certificate-directory.ts'
      );
      const holder = server ? serverOn(parseHosts(name)) : clientNamed(parseName(name));
      await print(terminal, `${await issue(dir, await readValidAuthority(dir), holder)}\n`);
    });
}

function addRenew(cert: Command, terminal: Terminal): void {
  withDirectory(cert.command('renew'))
    .description('renew certificates, keeping their keys and names')
    .argument('[directory...]', 'the certificate directories (default: all in --dir)')
    .option(
      '--join <TOKEN>',
      'a token from `dqlited cluster invite`, to renew on a machine without the CA',
    )
    .action(async (given: readonly string[], { dir, join: token }: RenewOptions) => {
      const { directoriesOf, readValidAuthority } = await import(
        '../../security/certificates/certificate-directory.ts'
      );
      const { renew, renewByToken } = await import('../../security/certificates/renew.ts');
      const tell = ({ validUntil }: CertificateDescription, directory: string) =>
        print(terminal, `${directory} is valid until ${dateOf(validUntil)}\n`);
      if (token !== undefined) {
        const [directory, ...others] = given;
        if (directory === undefined || others.length > 0) {
          throw new UsageError('a token renews one certificate: name its directory');
        }
        return tell(await renewByToken(token, directory), directory);
      }
      const authority = await readValidAuthority(dir);
      for (const directory of given.length > 0 ? given : await directoriesOf(dir)) {
        await tell(await renew(authority, directory), directory);
      }
      say(terminal, `The keys have not changed.\n${handOut}`);
    });
}

/** The instructions that are printed for the operator after each step of rotating the CA. */
const rotationSteps: { readonly [step in RotationStep]: string } = {
  introduced: `Step 1 of 3: a new CA has been created, but certificates are still signed by the old one.
${handOut}
When all have them, run this command again.`,
  'in use': `Step 2 of 3: certificates are now signed by the new CA, and the old one is still trusted.
${handOut}
When all have them, run this command again.`,
  alone: `Step 3 of 3: the old CA is no longer trusted.
${handOut}
Then you are done.`,
  replaced: `The CA had expired, so it has been replaced in a single step.
${handOut}`,
};

function addRotate(cert: Command, terminal: Terminal): void {
  withDirectory(cert.command('rotate'))
    .description(
      'replace the CA without downtime, in three runs: the first adds a new CA, the second reissues the certificates, and the third removes the old CA; after each run, copy the certificates to all servers and clients',
    )
    .action(async ({ dir }: DirectoryOptions) => {
      const { rotateAuthority } = await import('../../security/certificates/rotation.ts');
      say(terminal, rotationSteps[await rotateAuthority(dir)]);
    });
}

function addShow(cert: Command, terminal: Terminal): void {
  withJson(withDirectory(cert.command('show')))
    .description('show the holder, expiry date and issuer of certificates')
    .argument('[path...]', 'files, or directories with tls.crt (default: all in --dir)')
    .action(
      async (given: readonly string[], { dir, json }: DirectoryOptions & { json?: boolean }) => {
        const { fileNames } = await import('../../security/certificates/files.ts');
        const { directoriesOf, readAuthority, readCertificates } = await import(
          '../../security/certificates/certificate-directory.ts'
        );
        if (given.length === 0) await readAuthority(dir);
        const paths =
          given.length > 0
            ? given
            : [join(dir, fileNames.authority), ...(await directoriesOf(dir))];
        const shown = await Promise.all(
          paths.map(async (path) => {
            const isDirectory = statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
            const file = isDirectory ? join(path, fileNames.certificate) : path;
            const certificates = await readCertificates(file);
            // In a leaf certificate's file, the CA chain follows the leaf. Show only the leaf.
            const isOwn = certificates[0]?.isAuthority === false;
            return (isOwn ? certificates.slice(0, 1) : certificates).map((one) => ({
              file,
              ...one,
            }));
          }),
        );
        const text = json ? certificatesJson(shown.flat()) : shown.flat().map(textOf).join('\n');
        await print(terminal, text);
      },
    );
}

type Shown = CertificateDescription & { readonly file: string };

function textOf({
  file,
  fingerprint,
  hosts,
  isAuthority,
  issuer,
  name,
  validUntil,
}: Shown): string {
  const days = Math.floor((validUntil.getTime() - Date.now()) / dayMs);
  const left = days < 0 ? 'expired' : `${days} days left`;
  return fieldList([
    ['file', file],
    ['name', name],
    ['hosts', hosts.join(', ') || undefined],
    ['valid until', `${dateOf(validUntil)} (${left})`],
    ['signed by', isAuthority && issuer === name ? undefined : issuer],
    ['SHA-256', fingerprint],
  ]);
}

function certificatesJson(certificates: readonly Shown[]): string {
  const list = certificates.map(({ publicKey: _, validUntil, ...rest }) => ({
    ...rest,
    validUntil: validUntil.toISOString(),
  }));
  return `${toJson(list)}\n`;
}

function dateOf(date: Date): string {
  return date.toISOString().slice(0, 10);
}

/** Validates a user name, which becomes a directory name and a key in the access file. */
function parseName(text: string): string {
  if (text === serverName) {
    throw new UsageError(
      `servers have the name "${text}": make a certificate for one with --server HOST`,
    );
  }
  if (/^\w[\w.@-]{0,63}$/.test(text)) return text;
  throw new UsageError(
    `a name must consist of at most 64 letters, digits and characters from "_.@-", not "${text}"; for a server use --server HOST`,
  );
}

/** Parses one server argument and appends it to the previous ones. */
export function addServer(text: string, before: readonly (readonly string[])[] = []) {
  return [...before, parseHosts(text)];
}

/**
 * Parses a comma-separated list of hosts. Full addresses are accepted too, and their ports are
 * ignored.
 */
function parseHosts(text: string): readonly string[] {
  return text.split(',').map((part) => {
    const endpoint = isIP(part) === 0 ? parseAddress(part) : { host: part };
    const host = endpoint !== undefined && 'host' in endpoint ? endpoint.host : undefined;
    if (host && isHostName(host) && !wildcardHosts.includes(host)) return host;
    if (host && isWildcardName(host)) return host;
    const form = part.includes('*') ? 'a host name, or a wildcard like *.example.com' : hostForm;
    throw new InvalidArgumentError(`It must be ${form}.`);
  });
}
