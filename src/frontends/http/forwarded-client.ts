import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http';
import type { Identity } from '../../gateway/access/access.ts';

/**
 * A client that was authenticated by its connection rather than by a password or token. Its
 * identity must be passed along explicitly when its request is forwarded.
 */
export type ForwardedClient = Pick<Identity, 'name' | 'proof'>;

/**
 * The header that identifies the original client. Its value is `PROOF:NAME`, percent-encoded, where
 * PROOF is the authentication method. It is trusted only if it comes from a server.
 */
const header = 'dqlited-client';

/**
 * The authentication methods for which the forwarding server vouches for the client in the
 * `dqlited-client` header. Passwords and tokens are not listed, because they are forwarded with the
 * request and verified again by the receiving server.
 */
const proofs = ['certificate', 'unix socket', 'same process', 'nothing'] as const;

/** The part of an `Exchange` that says who its client is. */
interface Original {
  readonly identity: ForwardedClient;
  readonly request: { readonly headers: IncomingHttpHeaders };
  readonly sender: { readonly forwardedFor: string | undefined } | undefined;
}

/** Returns the headers that identify the original client of a forwarded request. */
export function headersFor({ identity, request, sender }: Original): OutgoingHttpHeaders {
  const { name, proof } = identity;
  const { authorization } = request.headers;
  const isVouchedFor = proofs.some((one) => one === proof);
  return {
    ...(isVouchedFor && { [header]: encodeURIComponent(`${proof}:${name}`) }),
    ...(authorization && { authorization }),
    ...(sender?.forwardedFor && { 'x-forwarded-for': sender.forwardedFor }),
  };
}

/** Returns the original client named in these headers, if any. */
export function clientIn(headers: IncomingHttpHeaders): ForwardedClient | undefined {
  const value = headers[header];
  if (typeof value !== 'string') return undefined;
  try {
    const text = decodeURIComponent(value);
    const proof = proofs.find((one) => text.startsWith(`${one}:`));
    return proof && { proof, name: text.slice(proof.length + 1) };
  } catch {
    return undefined;
  }
}
