import { createHash, X509Certificate } from 'node:crypto';
import { COMMON_DNS_NAME } from './authority.ts';
import type { Holder } from './holder.ts';

/** What a certificate says. */
export interface CertificateDescription extends Holder {
  readonly isAuthority: boolean;
  readonly validUntil: Date;
  /** The common name of the CA that has signed the certificate. */
  readonly issuer: string;
  /** SHA-256 of the certificate, in the form that `openssl x509 -fingerprint -sha256` prints. */
  readonly fingerprint: string;
  /** As PEM. */
  readonly publicKey: string;
}

/** The extended key usage of certificates that convince clients. */
const SERVER_USE = '1.3.6.1.5.5.7.3.1';

/** Describes the certificates in a PEM text. Other parts of the text, such as keys, are ignored. */
export function describeCertificates(text: string): CertificateDescription[] {
  return splitCertificates(text).map((part) => describe(new X509Certificate(part)));
}

/** The certificates in a PEM text, each with a line feed behind it. */
export function splitCertificates(text: string): string[] {
  const parts = text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  return parts.map((part) => `${part}\n`);
}

/** SHA-256 of a certificate in PEM form, in bytes. */
export function fingerprintOf(certificate: string): Buffer {
  return createHash('sha256').update(new X509Certificate(certificate).raw).digest();
}

/** The host names and IP addresses in a certificate, without the DNS name that all certificates have. */
export function hostsIn({
  subjectAltName = '',
}: Pick<X509Certificate, 'subjectAltName'>): string[] {
  return subjectAltName.split(', ').flatMap((name) => {
    const [, host] = /^(?:DNS|IP Address):(.+)$/.exec(name) ?? [];
    return host === undefined || host === COMMON_DNS_NAME ? [] : [host];
  });
}

function describe(certificate: X509Certificate): CertificateDescription {
  return {
    name: commonNameIn(certificate.subject),
    hosts: hostsIn(certificate),
    // Without the extension, a certificate may be used for everything.
    isServer: certificate.keyUsage?.includes(SERVER_USE) ?? true,
    isAuthority: certificate.ca,
    validUntil: new Date(certificate.validTo),
    issuer: commonNameIn(certificate.issuer),
    fingerprint: certificate.fingerprint256,
    publicKey: certificate.publicKey.export({ type: 'spki', format: 'pem' }).toString(),
  };
}

/** The common name in the subject of a certificate. The whole subject when it has none. */
export function commonNameIn(distinguishedName: string): string {
  return /^CN=(.*)$/m.exec(distinguishedName)?.[1] ?? distinguishedName.replaceAll('\n', ', ');
}
