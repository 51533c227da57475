import { isIP } from 'node:net';
import { flag, path, paths, type SettingKind } from './setting-kinds.ts';
import { optional, setting } from './setting-row.ts';

/**
 * A comma-separated list.
 * @param readItem returns the normalized form of an item, or undefined if it is invalid
 */
function listOf(
  item: string,
  items: string,
  readItem: (text: string) => string | undefined,
): SettingKind<readonly string[]> {
  const allowed = `${items}, separated by commas`;
  return {
    placeholder: `${item}[,${item}…]`,
    allowed,
    brief: items,
    type: 'string | readonly string[]',
    read(text) {
      const value = text.split(',').map((part) => readItem(part.trim()));
      return value.every((one) => one !== undefined) ? { value } : { expected: allowed };
    },
    print: (value) => value.join(','),
  };
}

function readHostName(text: string): string | undefined {
  return /^((?:\*\.)?[\w-]+(?:\.[\w-]+)*)\.?(?::\d+)?$/.exec(text.toLowerCase())?.[1];
}

function readOrigin(text: string): string | undefined {
  if (!/^[a-z][a-z\d+.-]*:\/\/[^\s/?#@*]+\/?$/i.test(text) || !URL.canParse(text)) return undefined;
  const { host, protocol } = new URL(text);
  return `${protocol}//${host}`;
}

function readNetwork(text: string): string | undefined {
  const [, address = '', bits = '0'] = /^([^/%]+)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  const version = isIP(address);
  return version !== 0 && Number(bits) <= (version === 4 ? 32 : 128) ? text : undefined;
}

/** The settings for serving HTTP on the internet or behind a proxy. */
export const webSettings = {
  jwtKeyFile: optional({
    kind: paths,
    unset: 'none; tokens are not accepted',
    group: 'security',
    shares: 'presence',
    doc: 'Ed25519 public keys for verifying the signed tokens (JWTs) of clients',
    note: 'With this setting, even local clients need a token, a password or a certificate to access data. See [security](../operations/security.md).',
  }),
  jwtAudience: optional({
    kind: listOf('NAME', 'audiences like https://db.example.com', (text) => text || undefined),
    unset: 'none; tokens with an aud claim are rejected',
    group: 'security',
    shares: 'value',
    doc: 'Values of the aud claim that identify this cluster',
    note: 'A token without an aud claim is always accepted.',
  }),
  httpTlsCert: optional({
    kind: path('FILE'),
    unset: 'the value of --tls-cert',
    group: 'security',
    shares: 'nothing',
    doc: 'Certificate chain for the address given with --http',
  }),
  httpTlsKey: optional({
    kind: path('FILE'),
    unset: 'none',
    group: 'security',
    shares: 'nothing',
    doc: 'Private key for --http-tls-cert',
  }),
  httpHost: optional({
    kind: listOf('NAME', 'host names like db.example.com or *.example.com', readHostName),
    unset: 'none',
    group: 'security',
    shares: 'nothing',
    doc: "Host names to accept in plain HTTP requests, besides the server's own; other public names get status 421",
  }),
  httpOrigin: optional({
    kind: listOf('ORIGIN', 'origins like https://app.example.com', readOrigin),
    unset: 'none',
    group: 'security',
    shares: 'nothing',
    doc: 'Origins of web pages that may send HTTP requests and open WebSockets',
  }),
  trustedProxy: optional({
    kind: listOf('ADDRESS', 'IP addresses, or networks like 10.0.0.0/24', readNetwork),
    unset: 'none',
    group: 'security',
    shares: 'nothing',
    doc: 'Proxies that may forward clients over plain HTTP, and whose X-Forwarded-For is trusted',
    note: 'Clients that connect through them need a password or a token.',
  }),
  databaseByHost: setting({
    kind: flag,
    fallback: false,
    group: 'server',
    shares: 'value',
    doc: 'Take the database from the Host header (shop for shop.example.com) if an HTTP request names none',
  }),
} as const;
