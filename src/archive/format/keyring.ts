import { createHmac } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { UsageError } from '../../base/errors.ts';
import { textOfFile } from '../../base/text-file.ts';
import { noKey } from '../../protocol/backup.ts';
import { type ArchiveKey, isEncrypted, Undecryptable, unpackBlocks } from './packing.ts';

const fingerprintDigits = 16;

/** Names a key without revealing it. The result is `noKey` for plaintext. */
export function keyFingerprint(key: ArchiveKey): string {
  if (key === undefined) return noKey;
  const digest = createHmac('sha256', key).update('dqlited archive key').digest('hex');
  return digest.slice(0, fingerprintDigits);
}

/** The keys of a key file. New timelines are encrypted with the first, and all of them decrypt. */
export class Keyring {
  readonly keys: readonly Buffer[];
  readonly fingerprints: readonly string[];
  #onPlaintext: (() => void) | undefined;

  /** @param onPlaintext called the first time that an object is not encrypted, if there are keys */
  constructor(keys: readonly Uint8Array[] = [], onPlaintext?: () => void) {
    this.keys = keys.map((key) => Buffer.from(key));
    this.fingerprints = this.keys.map(keyFingerprint);
    if (keys.length > 0) this.#onPlaintext = onPlaintext;
  }

  get first(): ArchiveKey {
    return this.keys[0];
  }

  /** Returns the key with this fingerprint, or undefined if there is none. */
  find(fingerprint: string | undefined): ArchiveKey {
    return this.keys.find((_, at) => this.fingerprints[at] === fingerprint);
  }

  /** Like `unpack`, but tries every key. Also returns the one that fits. */
  async open(name: string, bytes: Buffer): Promise<{ content: Buffer; key: ArchiveKey }> {
    const { blocks, key } = await this.openBlocks(name, bytes);
    return { content: Buffer.concat(blocks), key };
  }

  /** Like `open`, with the content as `unpackBlocks` returns it. */
  async openBlocks(name: string, bytes: Buffer): Promise<{ blocks: Buffer[]; key: ArchiveKey }> {
    if (!isEncrypted(bytes)) {
      const blocks = await unpackBlocks(name, bytes, undefined);
      this.#onPlaintext?.();
      this.#onPlaintext = undefined;
      return { blocks, key: undefined };
    }
    for (let at = 0; ; at++) {
      const key = this.keys[at];
      try {
        return { blocks: await unpackBlocks(name, bytes, key), key };
      } catch (error) {
        if (!(error instanceof Undecryptable) || at + 1 >= this.keys.length) throw error;
      }
    }
  }
}

/** The contents of key files that are pipes, cached because a pipe can be read only once. */
const pipeContents = new Map<string, Buffer>();

function contentsOf(file: string): Buffer {
  const stats = statSync(file, { throwIfNoEntry: false });
  if (!stats?.isFIFO()) return readFileSync(file);
  const pipe = `${stats.dev} ${stats.ino} ${stats.birthtimeMs}`;
  const contents = pipeContents.get(pipe) ?? readFileSync(file);
  pipeContents.set(pipe, contents);
  return contents;
}

/**
 * Reads a key file, which has one key per line. Without a file, there are no keys.
 * @throws UsageError if the file is missing, or has no key, or has a line that is not a key
 */
export function readKeyring(file: string | undefined, onPlaintext?: () => void): Keyring {
  if (file === undefined) return new Keyring();
  let lines: string[];
  try {
    lines = textOfFile(contentsOf(file))
      .split('\n')
      .map((line) => line.trim());
  } catch (error) {
    throw new UsageError(`cannot read the archive's encryption key: ${(error as Error).message}`);
  }
  const keys = new Set(lines.filter((line) => line !== '').map((line) => line.toLowerCase()));
  const wrong = lines.findIndex((line) => !/^([0-9a-f]{64})?$/i.test(line));
  if (keys.size === 0 || wrong >= 0) {
    const where = wrong >= 0 ? `line ${wrong + 1} of ${file}` : file;
    throw new UsageError(
      `${where} must hold 64 hexadecimal digits: \`openssl rand -hex 32\` generates a key`,
    );
  }
  return new Keyring(
    [...keys].map((key) => Buffer.from(key, 'hex')),
    onPlaintext,
  );
}
