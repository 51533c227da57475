import { ClientError } from '../wire/client-error.ts';
import { readTlsFiles } from '../wire/tls.ts';
import type { TlsOptions } from '../wire/tls-options.ts';
import type { ClusterOptions, ConnectOptions } from './options.ts';

const urlForm = 'dqlite://HOST:PORT,HOST:PORT/DATABASE';

/** The parsers for the options that a URL's query string may set. */
const readers: {
  readonly [Name in keyof ConnectOptions]?: (text: string) => ConnectOptions[Name] | undefined;
} = {
  tls: credentialsIn,
  authToken: (text) => text || undefined,
  integers: (text) => (text === 'mixed' || text === 'bigint' ? text : undefined),
  timeoutMs: positive,
  connections: positive,
  readFrom: (text) => (text === 'leader' || text === 'all' ? text : undefined),
  maxStalenessMs: positive,
  exactlyOnce: boolean,
  declaredTypes: boolean,
};

/**
 * Parses a URL such as
 * `dqlite://USER:PASSWORD@HOST:PORT,HOST:PORT/DATABASE?tls=DIRECTORY`. `options` take precedence
 * over the URL.
 * @throws ClientError `misuse` if the URL is invalid
 */
export function toOptions(url: string, options: Partial<ConnectOptions>): ConnectOptions {
  const { database, ...given } = parseUrl(url);
  if (database === '') throw new ClientError('misuse', `a database URL has the form ${urlForm}`);
  return { database, ...given, ...options };
}

/** Like `toOptions`, for a URL without a database. */
export function clusterOptionsOf(url: string, options: Partial<ClusterOptions>): ClusterOptions {
  const { database, ...given } = parseUrl(url);
  if (database !== '') throw new ClientError('misuse', 'the URL of a cluster names no database');
  return { ...given, ...options };
}

function parseUrl(url: string): ConnectOptions {
  // The built-in `URL` class cannot parse a list of hosts.
  const match = /^dqlite:\/\/(?:([^@/?]*)@)?([^/?]+)(?:\/([^/?]*))?(?:\?(.*))?$/.exec(url);
  if (match === null) throw new ClientError('misuse', `a database URL has the form ${urlForm}`);
  const [, login, hosts = '', database = '', query = ''] = match;
  const given: Record<string, unknown> = {};
  for (const [name, text] of new URLSearchParams(query)) {
    const value = Object.hasOwn(readers, name)
      ? readers[name as keyof ConnectOptions]?.(text)
      : undefined;
    if (value === undefined) {
      const names = Object.keys(readers).join(', ');
      throw new ClientError(
        'misuse',
        `"${name}=${text}" in the URL: the supported options are ${names}`,
      );
    }
    given[name] = value;
  }
  if (login !== undefined) {
    const [user = '', password = ''] = login.split(':').map(decodeURIComponent);
    Object.assign(given, { user, password });
  }
  return {
    servers: hosts.split(','),
    database: decodeURIComponent(database),
    ...given,
  };
}

function boolean(text: string): boolean | undefined {
  return text === 'true' || text === 'false' ? text === 'true' : undefined;
}

function positive(text: string): number | undefined {
  const value = Number(text);
  return value > 0 ? value : undefined;
}

/**
 * Reads the files that `dqlited cert` creates. A client that logs in with a password needs only
 * `ca.crt`.
 */
function credentialsIn(directory: string): TlsOptions {
  const { existsSync } = process.getBuiltinModule('node:fs');
  // Use absolute paths, because the working directory may change before the files are reloaded.
  const pathOf = (name: string): string =>
    process.getBuiltinModule('node:path').resolve(directory, name);
  const own = { cert: pathOf('tls.crt'), key: pathOf('tls.key') };
  try {
    return readTlsFiles({ ca: [pathOf('ca.crt')], ...(existsSync(own.cert) && own) });
  } catch (cause) {
    throw new ClientError(
      'misuse',
      `tls must be a directory with ca.crt: ${(cause as Error).message}`,
      {
        cause,
      },
    );
  }
}
