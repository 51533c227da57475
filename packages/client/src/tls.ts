import type { X509Certificate } from 'node:crypto';
import type { SecureContext } from 'node:tls';
import type { Endpoint } from '../../../src/base/address.ts';
import { textOfFile } from '../../../src/base/text-file.ts';
import { ClientError } from './errors.ts';
import type { TlsOptions, TlsPaths } from './options.ts';
import type { Dial } from './socket.ts';

/** Loaded with the first TLS connection, because it takes time and memory. */
const load = () => ({
  tls: process.getBuiltinModule('node:tls'),
  crypto: process.getBuiltinModule('node:crypto'),
});

/** More settings of a connection. Only servers use them. */
export interface TlsDialSettings {
  /** Tells the other end what will be spoken on the connection (ALPN). */
  readonly protocol?: string;
}

/**
 * Returns a function that connects with `dial`, and speaks TLS on the connection. The socket emits `secureConnect` when it is
 * ready.
 *
 * The certificate of the server must be signed by a CA in `options.ca`. It must also have one of two names: the first DNS name in
 * the certificate of this client, or the host in the address. The first is the rule of go-dqlite, where all certificates of a
 * cluster begin with a common name.
 * @throws ClientError `misuse` when certificate or key cannot be used
 */
export function dialWithTls(
  dial: Dial,
  options: TlsOptions,
  { protocol }: TlsDialSettings = {},
): Dial {
  const { tls } = load();
  let credentials = credentialsOf(options);
  // TLS reads the socket by itself.
  return (endpoint, { onread: _, ...tcpOptions }) => {
    credentials = renewed(credentials);
    const { commonName, secureContext } = credentials;
    const names = [commonName, hostOf(endpoint)].filter((name) => name !== undefined);
    const servername = names.find((name) => /[^\d.:]/.test(name) && !name.includes(':'));
    return tls.connect({
      socket: dial(endpoint, tcpOptions),
      secureContext,
      ...(servername === undefined ? {} : { servername }),
      ...(protocol === undefined ? {} : { ALPNProtocols: [protocol] }),
      checkServerIdentity: (_, certificate) => {
        const problems = names.map((name) => tls.checkServerIdentity(name, certificate));
        if (problems.includes(undefined)) return undefined;
        const message = `the certificate of the server is not for ${names.join(' or ')}`;
        return Object.assign(new Error(message), { code: 'ERR_TLS_CERT_ALTNAME_INVALID' });
      },
    });
  };
}

/** Reads the texts for `dialWithTls`, which will then follow changes of the files. */
export function readTlsFiles(files: TlsPaths): TlsOptions {
  const { readFileSync } = process.getBuiltinModule('node:fs');
  const textOf = (path: string): string => textOfFile(readFileSync(path));
  const ca = files.ca.map(textOf).join('\n');
  if (files.cert === undefined || files.key === undefined) return { ca, files };
  return { ca, cert: textOf(files.cert), key: textOf(files.key), files };
}

/** Options in the form in which connections use them. */
interface Credentials {
  readonly options: TlsOptions;
  readonly secureContext: SecureContext;
  readonly commonName: string | undefined;
}

/** @throws ClientError `misuse` when certificate or key cannot be used */
function credentialsOf(options: TlsOptions): Credentials {
  const { tls, crypto } = load();
  const { ca, cert, key } = options;
  try {
    return {
      options,
      secureContext: tls.createSecureContext({ ca: [ca].flat(), cert, key, minVersion: 'TLSv1.2' }),
      commonName: cert === undefined ? undefined : firstDnsName(new crypto.X509Certificate(cert)),
    };
  } catch (error) {
    const message = `TLS cannot use the certificate or the key: ${(error as Error).message}`;
    throw new ClientError('misuse', message, { cause: error });
  }
}

/**
 * The credentials that are in the files now. While the files are being replaced they may be
 * missing, incomplete or mismatched, and then the previous credentials stay in use.
 */
function renewed(previous: Credentials): Credentials {
  const { ca, cert, files, key } = previous.options;
  if (files === undefined) return previous;
  try {
    const now = readTlsFiles(files);
    const isSame = now.ca === ca && now.cert === cert && now.key === key;
    // OpenSSL takes a text without a certificate for an empty list of CAs.
    const hasAuthority = String(now.ca).includes('-----END CERTIFICATE-----');
    return isSame || !hasAuthority || now.key === '' ? previous : credentialsOf(now);
  } catch {
    return previous;
  }
}

/** The first DNS name of a certificate. */
function firstDnsName({ subjectAltName }: X509Certificate): string | undefined {
  return /(?:^|, )DNS:([^,]+)/.exec(subjectAltName ?? '')?.[1];
}

function hostOf(endpoint: Endpoint): string | undefined {
  return 'host' in endpoint ? endpoint.host : undefined;
}
