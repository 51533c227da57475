import { createHash, X509Certificate } from 'node:crypto';
import { request } from 'node:https';
import { connect, type DetailedPeerCertificate } from 'node:tls';
import { type Endpoint, parseAddress } from '../../base/address.ts';
import { Failure } from '../../base/errors.ts';
import { COMMON_DNS_NAME } from './authority.ts';
import type { Admission } from './invitations.ts';
import type { JoinToken } from './token.ts';

/** Where servers answer to a POST request with the contents of a token. */
export const ADMISSION_PATH = '/api/admission';

/** The body of the request. Bytes are in base64url. */
export interface AdmissionRequest {
  readonly id: string;
  readonly secret: string;
  /** As PEM. */
  readonly publicKey: string;
  readonly hosts: readonly string[];
}

const TIMEOUT_MS = 10_000;

/**
 * Gets the certificate for a new server from the server that has made the token. The secret leaves only over a connection whose
 * other end has proved to be a server of the CA that the token names.
 * @throws Failure with the reason of the server, or when somebody else answers
 */
export async function acceptInvitation(
  { address, authority, id, secret }: JoinToken,
  publicKey: string,
  hosts: readonly string[],
): Promise<Admission> {
  const endpoint = parseAddress(address);
  if (endpoint === undefined) throw new Failure(`the token names no address, but "${address}"`);
  const body: AdmissionRequest = {
    id: id.toString('base64url'),
    secret: secret.toString('base64url'),
    publicKey,
    hosts,
  };
  try {
    const ca = await authorityOf(endpoint, [authority]);
    if (ca === undefined) {
      throw new Failure(
        `${address} does not belong to the CA that the token names: find out who answers there, and ask for a new token`,
      );
    }
    const { status, text } = await post(endpoint, ca, JSON.stringify(body));
    const answer = JSON.parse(text);
    if (status !== 200) throw new Failure(`${address} gives no certificate: ${answer.message}`);
    return answer;
  } catch (error) {
    if (error instanceof Failure) throw error;
    const reason = (error as Error).message;
    throw new Failure(`cannot get a certificate from ${address}, which the token names: ${reason}`);
  }
}

/**
 * Finds the CA with one of these fingerprints (SHA-256) behind the certificate of a server. Nothing is known of the server yet, so
 * nothing else is said on this connection. The fingerprint proves the certificate, wherever it comes from.
 * @returns the certificate of the CA, as PEM. Undefined when the server has a certificate of another CA
 * @throws Error when nobody answers with TLS
 */
export function authorityOf(
  endpoint: Endpoint,
  fingerprints: readonly Buffer[],
): Promise<string | undefined> {
  return new Promise((resolve, reject) => {
    const socket = connect({
      ...endpoint,
      servername: COMMON_DNS_NAME,
      rejectUnauthorized: false,
      timeout: TIMEOUT_MS,
    });
    socket.once('error', reject);
    socket.once('timeout', () => socket.destroy(new Error('no answer')));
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

/** The certificates that a server has sent, as DER. */
function chainOf(first: DetailedPeerCertificate): Buffer[] {
  const chain = new Set<DetailedPeerCertificate>();
  for (let next = first; next?.raw && !chain.has(next); next = next.issuerCertificate) {
    chain.add(next);
  }
  return [...chain].map(({ raw }) => raw);
}

/** Sends a request to a server that `ca` has signed a certificate for. OpenSSL checks that before the request leaves. */
function post(endpoint: Endpoint, ca: string, body: string) {
  return new Promise<{ status: number | undefined; text: string }>((resolve, reject) => {
    const sent = request(
      {
        ...('host' in endpoint ? endpoint : { socketPath: endpoint.path }),
        path: ADMISSION_PATH,
        method: 'POST',
        headers: { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body) },
        ca,
        servername: COMMON_DNS_NAME,
        agent: false,
        timeout: TIMEOUT_MS,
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
    sent.once('timeout', () => sent.destroy(new Error('no answer')));
    sent.end(body);
  });
}
