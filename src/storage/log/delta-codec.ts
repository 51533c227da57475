import { compressSync } from 'lz4-napi';
import type { Checksum, DeltaCodec } from '../../protocol/page-delta.ts';
import { crc } from '../disk/crc.ts';

/** @param checksum a faster implementation of `crc`, if there is one */
export function deltaCodec(checksum: Checksum = crc): DeltaCodec {
  // The library puts the content's length before the block.
  return { compress: (content, bases) => compressSync(content, bases).subarray(4), checksum };
}
