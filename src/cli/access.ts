import { createInterface } from 'node:readline/promises';
import { Writable } from 'node:stream';
import { type Command, Option } from 'commander';
import { Databases } from '../admin/databases.ts';
import { LeaderAccess } from '../admin/leader-access.ts';
import { UsageError } from '../base/errors.ts';
import { textOfFile } from '../base/text-file.ts';
import { signalOf } from '../wire/deadline.ts';
import { addTokenCommands } from './commands/token-commands.ts';
import { print, say, type Terminal } from './output/terminal.ts';
import { type ServersOptions, withServers } from './shared-options.ts';

/** Adds `dqlited access ...`. */
export function addAccessCommands(program: Command, terminal: Terminal): void {
  const access = program
    .command('access')
    .description('create password hashes, keys and tokens for clients');
  access
    .command('password')
    .description('read a password and print its hash for the access file')
    .addHelpText(
      'after',
      `
The password is read from the terminal without echo, or from stdin. It cannot be recovered from the hash.

Example of a line in the access file:
  grafana: { shop: read, password: "scrypt:..." }`,
    )
    .action(async () => {
      const password =
        terminal.in.isTTY === true ? await askTwice(terminal) : await firstLine(terminal);
      if (password === '')
        throw new UsageError('the password is empty: type one, or pipe it to stdin');
      const { hashPassword } = await import('../security/access/password-hash.ts');
      await print(terminal, `${hashPassword(password)}\n`);
    });
  addTokenCommands(access, terminal);
  withServers(access.command('revoke'), revokeTimeoutMs)
    .description(
      'invalidate the tokens that have been issued so far for a database, or to a holder',
    )
    .addOption(
      new Option(
        '--database <NAME>',
        'tokens that name this database lose their access to it',
      ).conflicts('name'),
    )
    .option(
      '--name <HOLDER>',
      'invalidate the tokens that were issued with this --name (the claim "sub")',
    )
    .action((options: RevokeOptions) => revoke(terminal, options));
}

const revokeTimeoutMs = 30_000;

interface RevokeOptions extends ServersOptions {
  readonly database?: string;
  readonly name?: string;
}

async function revoke(terminal: Terminal, options: RevokeOptions): Promise<void> {
  const { database, dial, name, servers, timeout } = options;
  const subject = database ?? name;
  if (!subject) throw new UsageError('say whose tokens to end: --database NAME or --name HOLDER');
  const databases = new Databases(
    new LeaderAccess(servers, dial, signalOf({ timeoutMs: timeout })),
  );
  await databases.revoke(database === undefined ? 'holder' : 'database', subject);
  say(
    terminal,
    `revoked the tokens issued so far ${database === undefined ? 'to' : 'for'} ${subject}`,
  );
  if (database !== undefined && !(await databases.exists(database).catch(() => true)))
    say(terminal, `warning: there is no database "${database}"`);
}

async function firstLine({ in: input }: Terminal): Promise<string> {
  const pieces: Buffer[] = [];
  for await (const piece of input) {
    pieces.push(Buffer.from(piece));
    if (piece.includes('\n')) break;
  }
  // Decode the piped password as a text file. Otherwise a byte order mark or UTF-16 encoding would
  // become part of the hashed password, and nobody could type a password that matches.
  return textOfFile(Buffer.concat(pieces)).split('\n', 1)[0] ?? '';
}

async function askTwice(terminal: Terminal): Promise<string> {
  const password = await ask(terminal, 'Password: ');
  if (password !== (await ask(terminal, 'Repeat the password: '))) {
    throw new UsageError('the passwords differ: try again');
  }
  return password;
}

/** Reads a line from the terminal without echoing it. */
async function ask({ in: input, err }: Terminal, question: string): Promise<string> {
  err.write(question);
  const nowhere = new Writable({ write: (_bytes, _encoding, done) => done() });
  const lines = createInterface({ input, output: nowhere, terminal: true });
  try {
    return await new Promise<string>((resolve, reject) => {
      lines.once('line', resolve);
      // The user pressed Ctrl-C or Ctrl-D.
      lines.once('close', () => reject(new UsageError('no password was typed')));
    });
  } finally {
    lines.close();
    err.write('\n');
  }
}
