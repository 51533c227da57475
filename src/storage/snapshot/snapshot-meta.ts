import { WireError } from '../../base/errors.ts';
import type { Index } from '../../base/ids.ts';
import { decodeConfiguration, encodeConfiguration } from '../../protocol/configuration.ts';
import type { SnapshotMeta } from '../../raft/types.ts';
import type { SnapshotId } from '../directory/file-names.ts';
import { crc } from '../disk/crc.ts';

/**
 * The layout of a snapshot's metadata file. The term and index are in the file name.
 *
 *   u64 format               1
 *   u64 crc                  of everything that follows, in the low 32 bits
 *   u64 configuration index
 *   u64 length
 *   configuration            encoded as in a `change` entry
 */
const headerBytes = 32;
const checkedFrom = 16;
const lengthLimit = 1024 * 1024;

/** The maximum size of a metadata file. Larger files are not read. */
export const snapshotMetaBytesLimit = headerBytes + lengthLimit;

/** Encodes a `.meta` file. */
export function encodeSnapshotMeta(meta: SnapshotMeta): Buffer {
  const configuration = encodeConfiguration(meta.configuration);
  const bytes = Buffer.alloc(headerBytes + configuration.length);
  bytes.writeUInt32LE(1, 0);
  bytes.writeBigUInt64LE(BigInt(meta.configurationIndex), 16);
  bytes.writeUInt32LE(configuration.length, 24);
  configuration.copy(bytes, headerBytes);
  bytes.writeUInt32LE(crc(bytes.subarray(checkedFrom)), 8);
  return bytes;
}

/** Decodes a `.meta` file. If it is corrupt, returns a string that describes the problem. */
export function decodeSnapshotMeta(id: SnapshotId, bytes: Buffer): SnapshotMeta | string {
  if (bytes.length < headerBytes) return 'the file is truncated';
  const format = bytes.readBigUInt64LE(0);
  if (format !== 1n) return `unknown format ${format}`;
  const length = bytes.readBigUInt64LE(24);
  if (length === 0n || length > BigInt(lengthLimit)) {
    return `a configuration of ${length} bytes is not possible`;
  }
  if (BigInt(bytes.length - headerBytes) !== length) {
    return `${bytes.length} bytes instead of ${headerBytes + Number(length)}`;
  }
  if (bytes.readBigUInt64LE(8) !== BigInt(crc(bytes.subarray(checkedFrom)))) {
    return 'the checksum is wrong';
  }
  try {
    return {
      index: id.index,
      term: id.term,
      configuration: decodeConfiguration(bytes.subarray(headerBytes)),
      configurationIndex: Number(bytes.readBigUInt64LE(16)) as Index,
    };
  } catch (error) {
    if (error instanceof WireError) return `the configuration is damaged (${error.message})`;
    throw error;
  }
}
