import type { X509Certificate } from 'node:crypto';
import type { SecureContext } from 'node:tls';
import { textOfFile } from '../base/text-file.ts';
import { ClientError } from './client-error.ts';
import { type Dial, whenReady } from './socket.ts';
import type { TlsOptions, TlsPaths } from './tls-options.ts';

/** Loads Node's TLS and crypto modules on demand, because they cost startup time and memory. */
const load = () => ({
  tls: process.getBuiltinModule('node:tls'),
  crypto: process.getBuiltinModule('node:crypto'),
});

/** Additional connection settings, used only by servers. */
export interface TlsDialSettings {
  /** The application protocol to negotiate through ALPN. */
  readonly protocol?: string;
  /** Whether a server behind a shared name may have a certificate for its IP address instead. */
  readonly acceptsPinnedIp?: boolean;
}

/**
 * Returns a dialer that wraps `dial` in TLS.
 *
 * The server's certificate must be signed by a CA in `options.ca`. It must also be valid for one of
 * two names: the host in the server's address, or the first DNS name in the client's own
 * certificate. The latter is accepted for compatibility with go-dqlite, where all certificates of a
 * cluster have the same first DNS name.
 * @throws ClientError `misuse` if the certificate or key is invalid
 */
export function dialWithTls(
  dial: Dial,
  options: TlsOptions,
  { acceptsPinnedIp, protocol }: TlsDialSettings = {},
): Dial {
  const { tls } = load();
  let credentials = credentialsOf(options);
  // Drop `onread`, because the TLS layer reads from the socket itself.
  const dialSecure: Dial = async (endpoint, { onread: _, ...tcpOptions }) => {
    const socket = await dial(endpoint, tcpOptions);
    credentials = renewed(credentials);
    const { commonName, secureContext } = credentials;
    const { host, ip } = 'host' in endpoint ? endpoint : {};
    const names = [commonName, host, acceptsPinnedIp ? ip : undefined].filter(
      (name) => name !== undefined,
    );
    const servername = names.find((name) => /[^\d.:]/.test(name) && !name.includes(':'));
    const secure = tls.connect({
      socket,
      secureContext,
      ...(servername === undefined ? {} : { servername }),
      ...(protocol === undefined ? {} : { ALPNProtocols: [protocol] }),
      checkServerIdentity: (_, certificate) => {
        const problems = names.map((name) => tls.checkServerIdentity(name, certificate));
        if (problems.includes(undefined)) return undefined;
        const message = `the server certificate is not valid for ${names.join(' or ')}`;
        return Object.assign(new Error(message), { code: 'ERR_TLS_CERT_ALTNAME_INVALID' });
      },
    });
    return whenReady(secure, tcpOptions.signal);
  };
  return Object.assign(dialSecure, { resolver: dial.resolver });
}

/** Reads the PEM files for `dialWithTls`, which will pick up later changes to them. */
export function readTlsFiles(files: TlsPaths): TlsOptions {
  const { readFileSync } = process.getBuiltinModule('node:fs');
  const textOf = (path: string): string => textOfFile(readFileSync(path));
  const ca = files.ca.map(textOf).join('\n');
  if (files.cert === undefined || files.key === undefined) return { ca, files };
  return { ca, cert: textOf(files.cert), key: textOf(files.key), files };
}

/** The TLS options, parsed and ready for use by connections. */
interface Credentials {
  readonly options: TlsOptions;
  readonly secureContext: SecureContext;
  readonly commonName: string | undefined;
}

/** @throws ClientError `misuse` if the certificate or key is invalid */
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
 * Reloads the credentials from their files. During a rotation the files may be missing, incomplete
 * or mismatched, in which case the previous credentials stay in use.
 */
function renewed(previous: Credentials): Credentials {
  const { ca, cert, files, key } = previous.options;
  if (files === undefined) return previous;
  try {
    const now = readTlsFiles(files);
    const isSame = now.ca === ca && now.cert === cert && now.key === key;
    // Check that the CA file contains a certificate, because OpenSSL would accept a truncated file
    // as an empty CA list.
    const hasAuthority = String(now.ca).includes('-----END CERTIFICATE-----');
    return isSame || !hasAuthority || now.key === '' ? previous : credentialsOf(now);
  } catch {
    return previous;
  }
}

/** Returns the first DNS name in a certificate's subjectAltName. */
function firstDnsName({ subjectAltName }: X509Certificate): string | undefined {
  return /(?:^|, )DNS:([^,]+)/.exec(subjectAltName ?? '')?.[1];
}
