import 'reflect-metadata';
import { KeyObject, webcrypto } from 'node:crypto';
import * as x509 from '@peculiar/x509';

const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
const dayMs = 86_400_000;

/**
 * A certificate with its key pair, issued by the test code itself. Tests need these because
 * `dqlited cert` does not create intermediate CAs.
 */
export interface Issued {
  readonly name: string;
  readonly keys: webcrypto.CryptoKeyPair;
  readonly key: string;
  /** The certificate alone. */
  readonly pem: string;
  /** The certificate and its chain. */
  readonly cert: string;
}

interface Shape {
  /** The issuer, or undefined for a self-signed certificate. */
  readonly by?: Issued;
  readonly isCa?: boolean;
  /** An address for which the certificate is valid too. */
  readonly ip?: string;
  /** The number of days for which the certificate is valid, starting now. */
  readonly days?: number;
  /** An earlier certificate's key pair to reuse. */
  readonly keys?: webcrypto.CryptoKeyPair;
}

export async function issue(name: string, shape: Shape = {}): Promise<Issued> {
  const { by, days = 1000, isCa = by === undefined } = shape;
  const keys = shape.keys ?? (await webcrypto.subtle.generateKey(algorithm, true, ['sign']));
  const certificate = await x509.X509CertificateGenerator.create({
    subject: `CN=${name}`,
    issuer: `CN=${by?.name ?? name}`,
    notBefore: new Date(Date.now() - dayMs),
    notAfter: new Date(Date.now() + days * dayMs),
    publicKey: keys.publicKey,
    signingKey: (by?.keys ?? keys).privateKey,
    signingAlgorithm: algorithm,
    extensions: [
      new x509.BasicConstraintsExtension(isCa, undefined, true),
      new x509.SubjectAlternativeNameExtension([
        { type: 'dns', value: 'dqlited' },
        ...(shape.ip === undefined ? [] : [{ type: 'ip', value: shape.ip } as const]),
      ]),
    ],
  });
  const pem = `${certificate.toString('pem')}\n`;
  const key = String(KeyObject.from(keys.privateKey).export({ type: 'pkcs8', format: 'pem' }));
  return { name, keys, key, pem, cert: pem + (by?.cert ?? '') };
}
