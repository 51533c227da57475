import { chmod, rename, writeFile } from 'node:fs/promises';

/**
 * The file names in the certificate directory of a server or client. They match the keys of a
 * Kubernetes TLS secret.
 */
export const fileNames = { certificate: 'tls.crt', key: 'tls.key', authority: 'ca.crt' } as const;

/**
 * Writes a private key that only its owner can read.
 * @returns false if the file already exists
 */
export async function writeKey(path: string, key: string): Promise<boolean> {
  try {
    await writeFile(path, key, { mode: 0o600, flag: 'wx' });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return false;
    throw error;
  }
  await chmod(path, 0o600);
  return true;
}

/** Replaces a file atomically, so that readers see either the old or the new contents. */
export async function replaceFile(path: string, text: string): Promise<void> {
  await writeFile(`${path}.new`, text);
  await rename(`${path}.new`, path);
}
