import type { NativeAddon } from '../../runtime/native/addon.ts';
import { crc } from './crc.ts';

/** Below this size, computing the checksum in JavaScript is faster than calling the addon. */
const minNativeBytes = 256;

/**
 * Returns the fastest implementation of the checksum in crc.ts. The addon's is used if available,
 * since it is faster, especially before V8 has warmed up.
 */
export function fastestCrc(addon: NativeAddon | undefined): typeof crc {
  if (addon === undefined) return crc;
  return (bytes, previous = 0) =>
    bytes.length < minNativeBytes ? crc(bytes, previous) : addon.crc(bytes, previous);
}
