import { createInterface } from 'node:readline/promises';
import { Writable } from 'node:stream';
import type { Command } from 'commander';
import { UsageError } from '../base/errors.ts';
import { textOfFile } from '../base/text-file.ts';
import { addTokenCommands } from './commands/token-commands.ts';
import { print, type Terminal } from './output/terminal.ts';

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
