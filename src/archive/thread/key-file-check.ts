import { statSync } from 'node:fs';
import { readKeyring } from '../format/keyring.ts';

/** What the key file holds now, which is what a restore or a restarted server would get. */
export interface KeyFileState {
  readonly fingerprints: readonly string[];
  /** Why the file cannot be used, if it cannot. */
  readonly problem?: string;
}

/** Reads the key file again. Returns undefined if there is none, or if reading it might block. */
export function checkKeyFile(file: string | undefined): KeyFileState | undefined {
  try {
    if (file === undefined || statSync(file, { throwIfNoEntry: false })?.isFIFO()) return undefined;
    return { fingerprints: readKeyring(file).fingerprints };
  } catch (error) {
    return { fingerprints: [], problem: (error as Error).message };
  }
}
