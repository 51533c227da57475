import { generateKeyPairSync } from 'node:crypto';
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { type Command, InvalidArgumentError, Option } from 'commander';
import { UsageError } from '../../base/errors.ts';
import { parseTime } from '../../base/quantities.ts';
import { signToken } from '../../client/internal.ts';
import { readSigningKey } from '../../security/access/token-keys.ts';
import { print, say, type Terminal } from '../output/terminal.ts';
import { parsePath } from '../shared-options.ts';

interface TokenOptions {
  readonly key: string;
  readonly database?: readonly string[];
  readonly readOnly?: boolean;
  readonly pages?: boolean;
  /** The token's lifetime, in seconds. */
  readonly expires?: number;
  readonly name?: string;
}

/** Adds `key` and `token` to `dqlited access`. */
export function addTokenCommands(access: Command, terminal: Terminal): void {
  access
    .command('key')
    .description(
      'generate a key pair: the private key signs tokens, and servers verify them with the public key',
    )
    .argument(
      '[file]',
      'the file for the private key; the public key gets the extension .pub',
      parsePath,
      'jwt.key',
    )
    .action(async (path: string) => {
      const publicPath = await writeKeys(path);
      say(
        terminal,
        `${path} is the private key: keep it secret, and sign with dqlited access token --key ${path}`,
      );
      say(terminal, `${publicPath} is the public key: dqlited start --jwt-key-file ${publicPath}`);
    });
  access
    .command('token')
    .description('print a signed token')
    .requiredOption('--key <FILE>', 'the private key', parsePath)
    .option(
      '--database <NAME>',
      'a database that the token may use; may be repeated (default: all)',
      addName,
    )
    .option('--read-only', 'grant read-only access')
    .addOption(
      new Option('--pages', 'also allow writes through `dqlited run`').conflicts('readOnly'),
    )
    .option(
      '--expires <TIME>',
      'how long the token is valid, such as 30d or 15min (default: forever)',
      parseSeconds,
    )
    .option('--name <NAME>', 'the holder of the token, for the audit trail')
    .action(async (options: TokenOptions) => {
      const token = signToken({
        key: await readSigningKey(options.key),
        databases: options.database ?? 'all',
        readOnly: options.readOnly,
        pages: options.pages,
        expiresInSeconds: options.expires,
        holder: options.name,
      });
      if (token.length > maxTokenBytes) {
        say(
          terminal,
          `this token has ${token.length} bytes, and one of more than ${maxTokenBytes} fails on the dqlite protocol and through followers: name fewer databases`,
        );
      }
      await print(terminal, `${token}\n`);
    });
}

/**
 * The maximum size of a token. Until a client has opened a database, the server accepts messages of
 * at most 4096 bytes, and the login message that carries the token must fit within that limit.
 */
const maxTokenBytes = 4000;

/** Generates and writes a key pair. Returns the path of the public key. */
async function writeKeys(path: string): Promise<string> {
  const publicPath = `${path.replace(/\.(key|pem)$/, '')}.pub`;
  const taken = [path, publicPath].find((one) => existsSync(one));
  if (taken !== undefined) {
    throw new UsageError(`${taken} exists, and tokens may depend on it: name another file`);
  }
  const { privateKey, publicKey } = generateKeyPairSync('ed25519', {
    privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
    publicKeyEncoding: { type: 'spki', format: 'pem' },
  });
  try {
    await writeFile(path, privateKey, { flag: 'wx', mode: 0o600 });
    await writeFile(publicPath, publicKey, { flag: 'wx' });
  } catch (cause) {
    throw new UsageError(`cannot write the keys: ${(cause as Error).message}`, { cause });
  }
  return publicPath;
}

function addName(name: string, before: readonly string[] = []): readonly string[] {
  if (name === '') throw new InvalidArgumentError('It must not be empty.');
  return [...before, name];
}

function parseSeconds(text: string): number {
  const ms = parseTime(text.trim());
  if (ms !== undefined && ms >= 1000) return ms / 1000;
  throw new InvalidArgumentError(
    'It must be a time of at least a second, with a unit: 30d, 12h or 15min.',
  );
}
