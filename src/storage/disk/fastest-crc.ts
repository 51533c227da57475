import type { NativeAddon } from '../../native/addon.ts';
import { crc } from './crc.ts';

/** A shorter checksum is faster in JavaScript than a call into the addon. */
const leastNativeBytes = 256;

/** The checksum of crc.ts. The addon computes it if there is one: it is faster, above all before V8 has optimized anything. */
export function fastestCrc(addon: NativeAddon | undefined): typeof crc {
  if (addon === undefined) return crc;
  return (bytes, previous = 0) =>
    bytes.length < leastNativeBytes ? crc(bytes, previous) : addon.crc(bytes, previous);
}
