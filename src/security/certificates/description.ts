import { createHash, X509Certificate } from 'node:crypto';
import { commonDnsName } from './authority.ts';
import type { Holder } from './holder.ts';

/** The fields of a parsed certificate. */
export interface CertificateDescription extends Holder {
  readonly isAuthority: boolean;
  readonly validUntil: Date;
  /** The common name of the issuing CA. */
  readonly issuer: string;
  /** The SHA-256 fingerprint, formatted like the output of `openssl x509 -fingerprint -sha256`. */
  readonly fingerprint: string;
  /** The public key, in PEM format. */
  readonly publicKey: string;
}

/** The OID of the `serverAuth` extended key usage. */
const serverUse = '1.3.6.1.5.5.7.3.1';

/** Parses the certificates in a PEM string. Other blocks, such as keys, are ignored. */
export function describeCertificates(text: string): CertificateDescription[] {
  return splitCertificates(text).map((part) => describe(new X509Certificate(part)));
}

/** Splits a PEM string into its certificates, each terminated by a newline. */
export function splitCertificates(text: string): string[] {
  const parts = text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  return parts.map((part) => `${part}\n`);
}

/** Returns the raw SHA-256 fingerprint of a PEM certificate. */
export function certificateFingerprint(certificate: string): Buffer {
  return createHash('sha256').update(new X509Certificate(certificate).raw).digest();
}

/** Returns the host names and IP addresses in a certificate, excluding `commonDnsName`. */
export function hostsIn({
  subjectAltName = '',
}: Pick<X509Certificate, 'subjectAltName'>): string[] {
  return subjectAltName.split(', ').flatMap((name) => {
    const [, host] = /^(?:DNS|IP Address):(.+)$/.exec(name) ?? [];
    return host === undefined || host === commonDnsName ? [] : [host];
  });
}

function describe(certificate: X509Certificate): CertificateDescription {
  return {
    name: commonNameIn(certificate.subject),
    hosts: hostsIn(certificate),
    // A certificate without the extended key usage extension is valid for any purpose, including
    // server authentication.
    isServer: certificate.keyUsage?.includes(serverUse) ?? true,
    isAuthority: certificate.ca,
    validUntil: new Date(certificate.validTo),
    issuer: commonNameIn(certificate.issuer),
    fingerprint: certificate.fingerprint256,
    publicKey: certificate.publicKey.export({ type: 'spki', format: 'pem' }).toString(),
  };
}

/**
 * Extracts the common name from a distinguished name. Falls back to the whole distinguished name if
 * it has no CN.
 */
export function commonNameIn(distinguishedName: string): string {
  return /^CN=(.*)$/m.exec(distinguishedName)?.[1] ?? distinguishedName.replaceAll('\n', ', ');
}
