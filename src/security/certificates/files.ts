import { chmod, rename, writeFile } from 'node:fs/promises';

/** The files in the directory of a server or a client. Kubernetes uses the same names in its TLS secrets. */
export const fileNames = { certificate: 'tls.crt', key: 'tls.key', authority: 'ca.crt' } as const;

/** Writes a private key, which only its owner can read. @returns false when the file exists already */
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

/** Writes a file so that readers find the old or the new content, and nothing between. */
export async function replaceFile(path: string, text: string): Promise<void> {
  await writeFile(`${path}.new`, text);
  await rename(`${path}.new`, path);
}
