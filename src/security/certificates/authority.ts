import { createPrivateKey, createPublicKey, generateKeyPairSync, webcrypto } from 'node:crypto';
import { isIP } from 'node:net';
import type { Holder } from './holder.ts';

/** A certificate with its private key, both as PEM. */
export interface Credentials {
  readonly certificate: string;
  readonly key: string;
}

/**
 * The first DNS name of every certificate. Clients of dqlite expect the first name of their own certificate from the
 * server, so all certificates of a cluster have the same one.
 */
export const COMMON_DNS_NAME = 'dqlited';

/** The longest that all browsers and operating systems accept. */
const CERTIFICATE_DAYS = 825;
const AUTHORITY_DAYS = 3650;

/** Certificates are valid from a day ago, because the clocks of machines differ. */
const CLOCK_ERROR_DAYS = 1;

const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };

/** Makes a private key, as PEM. */
export function createKey(): string {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  return privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();
}

/** The public key of a private key or of a certificate, as PEM. */
export function publicKeyOf(pem: string): string {
  return createPublicKey(pem).export({ type: 'spki', format: 'pem' }).toString();
}

/** Makes a certificate authority (CA). Its name has the day, so that two of them can be told apart. */
export async function createAuthority(): Promise<Credentials> {
  const x509 = await loadLibrary();
  const key = createKey();
  const publicKey = await x509.imported(publicKeyOf(key));
  const mark = Buffer.from(webcrypto.getRandomValues(new Uint8Array(3))).toString('hex');
  const name = [{ CN: [`dqlited CA ${new Date().toISOString().slice(0, 10)} ${mark}`] }];
  const { keyCertSign, cRLSign } = x509.KeyUsageFlags;
  const certificate = await x509.X509CertificateGenerator.create({
    ...validity(AUTHORITY_DAYS),
    subject: name,
    issuer: name,
    publicKey,
    signingKey: await signingKey(key),
    signingAlgorithm: algorithm,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      // Python 3.13 refuses a CA without this extension.
      new x509.KeyUsagesExtension(keyCertSign | cRLSign, true),
      await x509.SubjectKeyIdentifierExtension.create(publicKey),
    ],
  });
  return { certificate: pemOf(certificate), key };
}

/**
 * Signs a certificate for `publicKey` (PEM). Returns the certificate with that of the CA behind it: some clients trust only
 * the CAs in the file of their own certificate.
 */
export async function signCertificate(
  authority: Credentials,
  { name, hosts, isServer }: Holder,
  publicKey: string,
  days = CERTIFICATE_DAYS,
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
      new x509.SubjectAlternativeNameExtension([{ type: 'dns', value: COMMON_DNS_NAME }, ...names]),
      await x509.SubjectKeyIdentifierExtension.create(subjectKey),
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  });
  return pemOf(certificate) + authority.certificate;
}

/** Loads the library for X.509, which only the commands that make certificates need. */
async function loadLibrary() {
  // The library needs this polyfill, and it has to come first.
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
  return { notBefore: fromNow(-CLOCK_ERROR_DAYS), notAfter: fromNow(days - CLOCK_ERROR_DAYS) };
}
