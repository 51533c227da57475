import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import {
  type Credentials,
  createAuthority,
  createKey,
  publicKeyOf,
  signCertificate,
} from '../../src/security/certificates/authority.ts';
import { replaceFile } from './replace-file.ts';

/** The paths and contents of one program's TLS files. */
export interface TestCertificate {
  readonly files: { readonly cert: string; readonly key: string; readonly ca: string };
  readonly texts: { readonly cert: string; readonly key: string; readonly ca: string };
  /** The TLS flags for `dqlited start` and for client commands. */
  readonly flags: readonly string[];
}

/** A test CA that writes the certificates that it issues to a directory. */
export class TestAuthority {
  readonly authority: Credentials;
  readonly #directory: string;

  private constructor(directory: string, authority: Credentials) {
    this.#directory = directory;
    this.authority = authority;
  }

  static async create(directory: string): Promise<TestAuthority> {
    return new TestAuthority(directory, await createAuthority());
  }

  /**
   * Issues a certificate for a local server or for a client.
   * @param trusted the CAs that the certificate's owner trusts
   * @param days the number of days for which the certificate is valid, counted from yesterday
   */
  async issue(
    name: string,
    isServer: boolean,
    trusted: readonly TestAuthority[] = [this],
    days?: number,
  ): Promise<TestCertificate> {
    const key = createKey();
    const hosts = isServer ? ['127.0.0.1', 'localhost'] : [];
    const holder = { name, hosts, isServer };
    const cert = await signCertificate(this.authority, holder, publicKeyOf(key), days);
    return this.write(name, cert, key, trusted);
  }

  /** Writes a program's TLS files, replacing any existing ones. */
  write(
    name: string,
    cert: string,
    key: string,
    trusted: readonly TestAuthority[] = [this],
  ): TestCertificate {
    const directory = join(this.#directory, name);
    mkdirSync(directory, { recursive: true });
    const texts = { cert, key, ca: trusted.map((one) => one.authority.certificate).join('') };
    const files = {
      cert: join(directory, 'tls.crt'),
      key: join(directory, 'tls.key'),
      ca: join(directory, 'ca.crt'),
    };
    for (const part of ['cert', 'key', 'ca'] as const) replaceFile(files[part], texts[part]);
    const flags = ['--tls-cert', files.cert, '--tls-key', files.key, '--tls-ca', files.ca];
    return { files, texts, flags };
  }
}
