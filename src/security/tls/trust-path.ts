import type { X509Certificate } from 'node:crypto';

/** OpenSSL's own limit is far higher, but no real CA nests this deep. */
const MAX_PATH_LENGTH = 16;

/** The certificate of a peer, followed by the others that it sent in its handshake. */
export function presentedChain(leaf: X509Certificate): X509Certificate[] {
  const chain: X509Certificate[] = [];
  for (let next: X509Certificate | undefined = leaf; next; next = next.issuerCertificate) {
    if (isAmong(next, chain)) break;
    chain.push(next);
  }
  return chain;
}

/**
 * The path from the first certificate of `presented` to a trusted root, or undefined if there is
 * none. Node.js does not expose the chain that OpenSSL verified, so this retraces it by the same
 * rules: every step is a signature, trusted issuers come before presented ones, and the path ends
 * at a self-signed certificate in `authorities`. A certificate that the peer merely sends along
 * therefore counts for nothing.
 *
 * It does not replace the handshake's verification, which also checks purposes and constraints.
 */
export function trustPath(
  presented: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): X509Certificate[] | undefined {
  const path = issuersOf(presented, authorities);
  const last = path.at(-1);
  return last !== undefined && isRoot(last, authorities) ? path : undefined;
}

/** Whether one of `authorities`, be it a root or not, is on the path of the first certificate. */
export function reachesAuthority(
  presented: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): boolean {
  return issuersOf(presented, authorities).some((one) => isAmong(one, authorities));
}

/** The first certificate, its issuer and so on, up to a trusted root or as far as they are known. */
function issuersOf(
  presented: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): X509Certificate[] {
  const issuers = [...latestFirst(authorities), ...latestFirst(presented.filter(({ ca }) => ca))];
  const path: X509Certificate[] = [];
  let next = presented[0];
  while (next !== undefined && path.length < MAX_PATH_LENGTH) {
    const certificate: X509Certificate = next;
    path.push(certificate);
    if (isRoot(certificate, authorities)) break;
    next = issuers.find(
      (issuer) =>
        !isAmong(issuer, path) &&
        certificate.checkIssued(issuer) &&
        certificate.verify(issuer.publicKey),
    );
  }
  return path;
}

function isRoot(certificate: X509Certificate, authorities: readonly X509Certificate[]): boolean {
  return certificate.subject === certificate.issuer && isAmong(certificate, authorities);
}

/** When the first of these certificates expires, in milliseconds since 1970. */
export function earliestExpiry(certificates: readonly X509Certificate[]): number {
  return Math.min(...certificates.map(({ validTo }) => Date.parse(validTo)));
}

/** A CA that was reissued with the same key may be listed twice, and its newer certificate counts. */
function latestFirst(certificates: readonly X509Certificate[]): X509Certificate[] {
  return certificates.toSorted((a, b) => Date.parse(b.validTo) - Date.parse(a.validTo));
}

function isAmong({ fingerprint256 }: X509Certificate, others: readonly X509Certificate[]): boolean {
  return others.some((other) => other.fingerprint256 === fingerprint256);
}
