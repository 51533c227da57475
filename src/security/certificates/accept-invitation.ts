import { createHash, X509Certificate } from 'node:crypto';
import { request } from 'node:https';
import { connect, type DetailedPeerCertificate } from 'node:tls';
import { type Endpoint, parseAddress } from '../../base/address.ts';
import { Failure } from '../../base/errors.ts';
import { connectTo } from '../../runtime/native/endpoints.ts';
import { requestStream } from '../../runtime/native/request-stream.ts';
import { commonDnsName } from './authority.ts';
import type { Enrollment } from './invitations.ts';
import type { JoinToken } from './token.ts';

/** The route to which a new server POSTs the contents of its join token. */
export const enrollmentPath = '/api/admission';

/** The body of an enrollment request. Binary fields are encoded as base64url. */
export interface EnrollmentRequest {
  readonly id: string;
  readonly secret: string;
  /** The new server's public key, in PEM format. */
  readonly publicKey: string;
  readonly hosts: readonly string[];
}

const timeoutMs = 10_000;

/**
 * Requests a certificate for a new server from the server that issued the token. The secret is sent
 * only after the remote end has proved that it holds a server certificate from the CA named in the
 * token.
 * @throws Failure with the server's reason for refusing, or if the remote end is not the expected
 * server
 */
export async function acceptInvitation(
  { address, authority, id, secret }: JoinToken,
  publicKey: string,
  hosts: readonly string[],
): Promise<Enrollment> {
  const endpoint = parseAddress(address);
  if (endpoint === undefined) throw new Failure(`the token names no address, but "${address}"`);
  const body: EnrollmentRequest = {
    id: id.toString('base64url'),
    secret: secret.toString('base64url'),
    publicKey,
    hosts,
  };
  try {
    const ca = await authorityOf(endpoint, [authority]);
    if (ca === undefined) {
      throw new Failure(
        `${address} does not belong to the CA that the token names: if the CA is being rotated, ask for a new token; otherwise find out what is listening there`,
      );
    }
    const { status, text } = await post(endpoint, ca, JSON.stringify(body));
    const response = JSON.parse(text);
    if (status !== 200)
      throw new Failure(`${address} did not issue a certificate: ${response.message}`);
    return response;
  } catch (error) {
    if (error instanceof Failure) throw error;
    const reason = (error as Error).message;
    throw new Failure(`cannot get a certificate from ${address}, which the token names: ${reason}`);
  }
}

/**
 * Searches a server's certificate chain for a CA with one of these SHA-256 fingerprints. The server
 * is not trusted yet, so nothing is sent on this connection. A matching fingerprint authenticates
 * the CA certificate regardless of who supplied it.
 * @returns the CA certificate in PEM format, or undefined if the server uses a different CA
 * @throws Error if no TLS connection can be established
 */
export async function authorityOf(
  endpoint: Endpoint,
  fingerprints: readonly Buffer[],
): Promise<string | undefined> {
  const plain = await connectTo(endpoint, { signal: AbortSignal.timeout(timeoutMs) });
  return new Promise((resolve, reject) => {
    const socket = connect({
      socket: plain,
      servername: commonDnsName,
      rejectUnauthorized: false,
    }).setTimeout(timeoutMs);
    socket.once('error', reject);
    socket.once('timeout', () => socket.destroy(new Error('no response')));
    socket.once('secureConnect', () => {
      const found = chainOf(socket.getPeerCertificate(true)).find((certificate) => {
        const hash = createHash('sha256').update(certificate).digest();
        return fingerprints.some((fingerprint) => fingerprint.equals(hash));
      });
      socket.destroy();
      resolve(found && new X509Certificate(found).toString());
    });
  });
}

/** Returns the certificates that a server presented, in DER format. */
function chainOf(first: DetailedPeerCertificate): Buffer[] {
  const chain = new Set<DetailedPeerCertificate>();
  for (let next = first; next?.raw && !chain.has(next); next = next.issuerCertificate) {
    chain.add(next);
  }
  return [...chain].map(({ raw }) => raw);
}

/**
 * POSTs to a server whose certificate is signed by `ca`. OpenSSL verifies the certificate before
 * the request is sent.
 */
async function post(endpoint: Endpoint, ca: string, body: string) {
  const socket = await connectTo(endpoint, { signal: AbortSignal.timeout(timeoutMs) });
  return new Promise<{ status: number | undefined; text: string }>((resolve, reject) => {
    const secure = connect({ socket, ca, servername: commonDnsName });
    const sent = request(
      {
        ...('host' in endpoint ? endpoint : { socketPath: endpoint.path }),
        path: enrollmentPath,
        method: 'POST',
        headers: { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body) },
        createConnection: () => requestStream(secure),
      },
      (response) => {
        response
          .toArray()
          .then(
            (pieces) => resolve({ status: response.statusCode, text: pieces.join('') }),
            reject,
          );
      },
    );
    sent.once('error', reject);
    secure.setTimeout(timeoutMs, () => sent.destroy(new Error('no response')));
    sent.end(body);
  });
}
