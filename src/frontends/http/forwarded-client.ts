import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http';
import type { Identity } from '../../gateway/ports/access.ts';

/** A client that is known by its connection, which a forwarded request leaves behind. */
export type ForwardedClient = Pick<Identity, 'name' | 'proof'>;

/** Its value is `PROOF:NAME`, percent-encoded. Only servers are believed. */
const header = 'dqlited-client';

/** Passwords and tokens travel with the request, and the next server checks them itself. */
const proofs = ['certificate', 'unix socket', 'same process', 'nothing'] as const;

/** The headers with which a server names the client whose request it forwards. */
export function headersFor({ name, proof }: Identity): OutgoingHttpHeaders {
  if (!proofs.some((one) => one === proof)) return {};
  return { [header]: encodeURIComponent(`${proof}:${name}`) };
}

/** The client that these headers name, if any. */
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
