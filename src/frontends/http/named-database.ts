import { isUtf8 } from 'node:buffer';
import { isIP } from 'node:net';
import { type Identity, refusalToRead } from '../../gateway/access/access.ts';
import { nameOfText } from '../../protocol/kinds.ts';
import type { SessionTarget } from '../forwarding/idle-sessions.ts';
import type { Names } from './exchange.ts';
import { HttpError, malformed } from './http-error.ts';
import { hostNameOf } from './origin.ts';
import { headerValues, type RequestHead } from './request-head.ts';

/**
 * Returns the database named by the request's path, header or host, in that order of precedence, or
 * undefined if none names one.
 * @param byHost the value of --database-by-host
 * @throws HttpError if the name is ambiguous
 */
export function namedDatabase(
  request: RequestHead,
  names: Names,
  byHost: boolean,
): string | undefined {
  const name = names.database ?? inHeader(request) ?? (byHost ? inHost(request) : undefined);
  return name === undefined ? undefined : checkedName(name);
}

/** @throws HttpError */
export function checkedName(name: string): string {
  if (name !== '' && !name.includes('\0')) return name;
  throw malformed('the name of a database cannot be empty, or have a NUL character');
}

/** @throws HttpError if the client's token doesn't cover this database */
export function openingFor(identity: Identity, database: string): SessionTarget {
  const refusal = identity.proof === 'token' && refusalToRead(identity, nameOfText(database));
  if (refusal) throw new HttpError(403, 'SQLITE_AUTH', refusal.message);
  return { database, identity };
}

function inHeader(request: RequestHead): string | undefined {
  const { headers } = request;
  if ((headers['x-namespace'] ?? headers['x-namespace-bin']) === undefined) return undefined;
  const texts = headerValues(request, 'x-namespace');
  const encoded = headerValues(request, 'x-namespace-bin');
  const [name, ...others] = [
    ...texts.map((text) => Buffer.from(text, 'latin1')),
    ...encoded.map((text) => Buffer.from(text, 'base64')),
  ];
  if (name !== undefined && isUtf8(name) && others.every((other) => other.equals(name))) {
    return name.toString();
  }
  throw malformed('the header x-namespace must have one name, in UTF-8');
}

function inHost(request: RequestHead): string | undefined {
  const host = hostNameOf(request);
  return host.includes('.') && isIP(host) === 0 ? host.slice(0, host.indexOf('.')) : undefined;
}
