import { createPrivateKey, createPublicKey, generateKeyPairSync, webcrypto } from 'node:crypto';
import { isIP } from 'node:net';
import type { Holder } from './holder.ts';

/** A certificate and its private key, both in PEM format. */
export interface Credentials {
  readonly certificate: string;
  readonly key: string;
}

/**
 * The first DNS name in every certificate. A dqlite client takes the first DNS name in its own
 * certificate and expects the server's certificate to have that name too, so all certificates of a
 * cluster share it.
 */
export const commonDnsName = 'dqlited';

/** The longest validity that all browsers and operating systems accept. */
const certificateDays = 825;
const authorityDays = 3650;

/** Certificates are backdated by a day to allow for clock skew. */
const clockErrorDays = 1;

const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };

/** Generates a private key in PEM format. */
export function createKey(): string {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  return privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();
}

/** Extracts the public key from a private key or a certificate, in PEM format. */
export function publicKeyOf(pem: string): string {
  return createPublicKey(pem).export({ type: 'spki', format: 'pem' }).toString();
}

/**
 * Creates a certificate authority (CA). Its name includes the date, so that operators can tell CAs
 * apart.
 */
export async function createAuthority(days = authorityDays): Promise<Credentials> {
  const x509 = await loadLibrary();
  const key = createKey();
  const publicKey = await x509.imported(publicKeyOf(key));
  const mark = Buffer.from(webcrypto.getRandomValues(new Uint8Array(3))).toString('hex');
  const name = [{ CN: [`dqlited CA ${new Date().toISOString().slice(0, 10)} ${mark}`] }];
  const { keyCertSign, cRLSign } = x509.KeyUsageFlags;
  const certificate = await x509.X509CertificateGenerator.create({
    ...validity(days),
    subject: name,
    issuer: name,
    publicKey,
    signingKey: await signingKey(key),
    signingAlgorithm: algorithm,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      // Python 3.13 rejects a CA without this extension.
      new x509.KeyUsagesExtension(keyCertSign | cRLSign, true),
      await x509.SubjectKeyIdentifierExtension.create(publicKey),
    ],
  });
  return { certificate: pemOf(certificate), key };
}

/**
 * Issues a certificate for `publicKey` (PEM). The CA certificate is appended to the result, because
 * some clients trust only the CAs that they find in their own certificate file.
 */
export async function signCertificate(
  authority: Credentials,
  { name, hosts, isServer }: Holder,
  publicKey: string,
  days = certificateDays,
): Promise<string> {
  const x509 = await loadLibrary();
  const issuer = new x509.X509Certificate(authority.certificate);
  const subjectKey = await x509.imported(publicKey);
  const { clientAuth, serverAuth } = x509.ExtendedKeyUsage;
  const names = hosts.map((host) =>
    isIP(host) === 0
      ? ({ type: 'dns', value: host } as const)
      : ({ type: 'ip', value: host } as const),
  );
  const certificate = await x509.X509CertificateGenerator.create({
    ...validity(days),
    subject: [{ CN: [name] }],
    issuer: issuer.subjectName.toJSON(),
    publicKey: subjectKey,
    signingKey: await signingKey(authority.key),
    signingAlgorithm: algorithm,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension(isServer ? [serverAuth, clientAuth] : [clientAuth]),
      new x509.SubjectAlternativeNameExtension([{ type: 'dns', value: commonDnsName }, ...names]),
      await x509.SubjectKeyIdentifierExtension.create(subjectKey),
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  });
  return pemOf(certificate) + authority.certificate;
}

/** Loads the X.509 library on demand, since only the commands that issue certificates need it. */
async function loadLibrary() {
  // This polyfill must be loaded before the library.
  await import('reflect-metadata');
  const x509 = await import('@peculiar/x509');
  const imported = (pem: string) =>
    webcrypto.subtle.importKey('spki', derOf(pem), algorithm, true, ['verify']);
  return { ...x509, imported };
}

function signingKey(pem: string): Promise<webcrypto.CryptoKey> {
  const der = createPrivateKey(pem).export({ type: 'pkcs8', format: 'der' });
  return webcrypto.subtle.importKey('pkcs8', der, algorithm, false, ['sign']);
}

function derOf(publicKey: string): Buffer {
  return createPublicKey(publicKey).export({ type: 'spki', format: 'der' });
}

function pemOf(certificate: { toString(format: 'pem'): string }): string {
  return `${certificate.toString('pem').trim()}\n`;
}

function validity(days: number): { notBefore: Date; notAfter: Date } {
  const fromNow = (count: number): Date => new Date(Date.now() + count * 86_400_000);
  return { notBefore: fromNow(-clockErrorDays), notAfter: fromNow(days - clockErrorDays) };
}
