import { ClientError } from './errors.ts';
import type { ConnectOptions, TlsOptions } from './options.ts';
import { readTlsFiles } from './tls.ts';

const FORM = 'dqlite://HOST:PORT,HOST:PORT/DATABASE';

/** The options that a URL can have behind `?`. */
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
 * Reads a URL such as `dqlite://USER:PASSWORD@HOST:PORT,HOST:PORT/DATABASE?tls=DIRECTORY`. `options` take precedence.
 * @throws ClientError `misuse` that says what is wrong
 */
export function toOptions(url: string, options: Partial<ConnectOptions>): ConnectOptions {
  // The class URL knows no lists of hosts.
  const match = /^dqlite:\/\/(?:([^@/?]*)@)?([^/?]+)\/([^/?]+)(?:\?(.*))?$/.exec(url);
  if (match === null) throw new ClientError('misuse', `a URL of a database has the form ${FORM}`);
  const [, login, hosts = '', database = '', query = ''] = match;
  const given: Record<string, unknown> = {};
  for (const [name, text] of new URLSearchParams(query)) {
    const value = Object.hasOwn(readers, name)
      ? readers[name as keyof ConnectOptions]?.(text)
      : undefined;
    if (value === undefined) {
      const names = Object.keys(readers).join(', ');
      throw new ClientError('misuse', `"${name}=${text}" in the URL: it can have ${names}`);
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
    ...options,
  };
}

function boolean(text: string): boolean | undefined {
  return text === 'true' || text === 'false' ? text === 'true' : undefined;
}

function positive(text: string): number | undefined {
  const value = Number(text);
  return value > 0 ? value : undefined;
}

/** Reads the files that `dqlited cert` makes. A client with a password needs only the first. */
function credentialsIn(directory: string): TlsOptions {
  const { existsSync } = process.getBuiltinModule('node:fs');
  // The program may change its working directory before the files are read again.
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
