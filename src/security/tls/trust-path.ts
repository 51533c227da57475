import type { X509Certificate } from 'node:crypto';

/** Bounds the search for a path. No real client sends this many certificates. */
const MAX_PRESENTED = 32;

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
 * none. Node.js does not expose the chain that OpenSSL verified, so this retraces it: every step is
 * a signature, and the path ends at a self-signed certificate in `authorities`. Of several paths,
 * as with a cross-signed CA, the one that lasts longest counts. A certificate that the peer merely
 * sends along counts for nothing.
 *
 * It does not replace the handshake's verification, which also checks purposes and constraints.
 */
export function trustPath(
  presented: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): X509Certificate[] | undefined {
  return bestPath(presented, authorities, (last) => isRoot(last, authorities));
}

/** Whether one of `authorities`, be it a root or not, is on the path of the first certificate. */
export function reachesAuthority(
  presented: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): boolean {
  return bestPath(presented, authorities, (last) => isAmong(last, authorities)) !== undefined;
}

/** Always extends the path that expires last, so the first one that reaches an end is the best. */
function bestPath(
  presented: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
  isEnd: (certificate: X509Certificate) => boolean,
): X509Certificate[] | undefined {
  const intermediates = presented.slice(1, MAX_PRESENTED).filter(({ ca }) => ca);
  const unreached = new Set([...latestFirst(authorities), ...latestFirst(intermediates)]);
  const paths = [presented.slice(0, 1)];
  for (let path = paths.shift(); path !== undefined; path = paths.shift()) {
    const last = path.at(-1);
    if (last === undefined) break;
    if (isEnd(last)) return path;
    for (const issuer of unreached) {
      if (!last.checkIssued(issuer) || !last.verify(issuer.publicKey)) continue;
      unreached.delete(issuer);
      paths.push([...path, issuer]);
    }
    paths.sort((a, b) => earliestExpiry(b) - earliestExpiry(a));
  }
  return undefined;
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
