import { isIP } from 'node:net';
import { flag, path, paths, type SettingKind } from './setting-kinds.ts';
import { optional, setting } from './setting-row.ts';

/** Items, separated by commas. @param readItem returns the usual spelling of an item, or undefined */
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

/** The settings for HTTP on the internet, and behind a proxy. */
export const webSettings = {
  jwtKeyFile: optional({
    kind: paths,
    unset: 'none: there are no tokens',
    group: 'security',
    doc: 'Ed25519 public keys that sign the tokens of clients: see docs/security.md',
    note: 'Data then needs a token, a password or a certificate, also on this machine.',
  }),
  jwtAudience: optional({
    kind: listOf('NAME', 'audiences like https://db.example.com', (text) => text || undefined),
    unset: 'none: tokens with the claim aud are refused',
    group: 'security',
    doc: 'Audiences that stand for this cluster in the claim aud of a token',
    note: 'A token without that claim is accepted in any case.',
  }),
  httpTlsCert: optional({
    kind: path('FILE'),
    unset: 'that of --tls-cert',
    group: 'security',
    doc: 'Certificate for the address of --http, with those that lead to its CA',
  }),
  httpTlsKey: optional({
    kind: path('FILE'),
    unset: 'none',
    group: 'security',
    doc: 'Private key of the certificate for --http',
  }),
  httpHost: optional({
    kind: listOf('NAME', 'host names like db.example.com or *.example.com', readHostName),
    unset: 'none',
    group: 'security',
    doc: 'Further host names under which this server answers HTTP without TLS',
  }),
  httpOrigin: optional({
    kind: listOf('ORIGIN', 'origins like https://app.example.com', readOrigin),
    unset: 'none',
    group: 'security',
    doc: 'Web pages that may use HTTP and WebSockets',
  }),
  trustedProxy: optional({
    kind: listOf('ADDRESS', 'IP addresses, or networks like 10.0.0.0/24', readNetwork),
    unset: 'none',
    group: 'security',
    doc: 'Proxies that may bring clients over plain HTTP, and whose X-Forwarded-For counts',
    note: 'Their clients need a password or a token.',
  }),
  databaseByHost: setting({
    kind: flag,
    fallback: false,
    group: 'server',
    doc: 'Whether the first label of the host names the database of a URL that names none',
  }),
} as const;
