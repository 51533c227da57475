import type { X509Certificate } from 'node:crypto';

/** Bounds the search for a path. No real client sends this many certificates. */
const maxPresented = 32;

/**
 * Returns a peer's leaf certificate, followed by the other certificates that it presented in the
 * handshake.
 */
export function presentedChain(leaf: X509Certificate): X509Certificate[] {
  const chain: X509Certificate[] = [];
  for (let next: X509Certificate | undefined = leaf; next; next = next.issuerCertificate) {
    if (isAmong(next, chain)) break;
    chain.push(next);
  }
  return chain;
}

/**
 * Returns the path from the first certificate of `presented` to a trusted root, or undefined if
 * there is none. Node.js does not expose the chain that OpenSSL verified, so this reconstructs it:
 * each certificate must be signed by the next, and the path must end at a self-signed certificate
 * in `authorities`. If there are several paths, as with a cross-signed CA, the one that expires
 * last is chosen. Presented certificates that are not on the path are ignored.
 *
 * This does not replace the handshake's verification, which also checks purposes and constraints.
 */
export function trustPath(
  presented: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): X509Certificate[] | undefined {
  return bestPath(presented, authorities, (last) => isRoot(last, authorities));
}

/**
 * Returns true if the first certificate chains to one of `authorities`, which need not be a root.
 */
export function reachesAuthority(
  presented: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): boolean {
  return bestPath(presented, authorities, (last) => isAmong(last, authorities)) !== undefined;
}

/**
 * Performs a best-first search. It always extends the path that expires last, so the first complete
 * path is the best one.
 */
function bestPath(
  presented: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
  isEnd: (certificate: X509Certificate) => boolean,
): X509Certificate[] | undefined {
  const intermediates = presented.slice(1, maxPresented).filter(({ ca }) => ca);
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

/** Returns the earliest expiry among these certificates, in milliseconds since the epoch. */
export function earliestExpiry(certificates: readonly X509Certificate[]): number {
  return Math.min(...certificates.map(({ validTo }) => Date.parse(validTo)));
}

/**
 * Sorts certificates by expiry, latest first. A CA that was reissued with the same key may be
 * listed twice, and its newer certificate should take precedence.
 */
function latestFirst(certificates: readonly X509Certificate[]): X509Certificate[] {
  return certificates.toSorted((a, b) => Date.parse(b.validTo) - Date.parse(a.validTo));
}

function isAmong({ fingerprint256 }: X509Certificate, others: readonly X509Certificate[]): boolean {
  return others.some((other) => other.fingerprint256 === fingerprint256);
}
