import { randomUUID } from 'node:crypto';
import { openSync, unlinkSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Failure } from '../base/errors.ts';

/**
 * Creates and immediately unlinks a temporary file, so that nothing is left behind however the
 * process exits. Returns its descriptor.
 */
export function openTemporaryFile(): number {
  const path = join(tmpdir(), `dqlited-${randomUUID()}`);
  try {
    const descriptor = openSync(path, 'wx+', 0o600);
    unlinkSync(path);
    return descriptor;
  } catch (error) {
    throw temporaryFileError(error as Error);
  }
}

/**
 * Writes all of `bytes` to a temporary file.
 * @throws Failure
 */
export function writeTemporary(descriptor: number, bytes: Uint8Array, position: number): void {
  try {
    for (let at = 0; at < bytes.length; ) {
      at += writeSync(descriptor, bytes, at, bytes.length - at, position + at);
    }
  } catch (error) {
    throw temporaryFileError(error as Error);
  }
}

function temporaryFileError({ message }: Error): Failure {
  return new Failure(
    `a temporary file cannot be written in ${tmpdir()} (${message.split(',')[0]}): name another directory in TMPDIR`,
  );
}
