import type { SqliteCore } from '../../sql/engines/core.ts';
import type { Call, ScalarFunction } from './call.ts';

const uuidBytes = 16;
/**
 * The size of the timestamp that starts a version 7 UUID, in bytes. It counts milliseconds since
 * the Unix epoch.
 */
const timeBytes = 6;
const workPerUuid = 4000;

/**
 * Implements `uuid4()` and `uuid7()` (RFC 9562), which return strings. They use the same generator
 * as `random()`, so a replayed statement gets the same UUIDs.
 */
export function uuidFunction(core: SqliteCore, version: 4 | 7): ScalarFunction {
  const { memory } = core.build;
  const area = memory.allocate(uuidBytes);
  const run = (call: Call): string => {
    call.spend(workPerUuid);
    core.drawRandom(area, uuidBytes);
    const bytes = Buffer.from(memory.bytes.subarray(area, area + uuidBytes));
    if (version === 7)
      bytes.writeUIntBE(Math.floor(core.replayableHost.wallClockMs()), 0, timeBytes);
    bytes.writeUInt8((version << 4) | (bytes.readUInt8(6) & 0x0f), 6);
    bytes.writeUInt8(0x80 | (bytes.readUInt8(8) & 0x3f), 8);
    return bytes.toString('hex').replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
  };
  return { argumentCount: 0, deterministic: false, run };
}
