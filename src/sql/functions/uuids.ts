import type { SqliteCore } from '../engines/core.ts';
import type { Call, ScalarFunction } from './call.ts';

const uuidBytes = 16;
/** A UUID of version 7 begins with the milliseconds since 1970. */
const timeBytes = 6;
const workPerUuid = 4000;

/** `uuid4()` and `uuid7()`, as texts: RFC 9562. They draw as `random()` does, so a repeated statement gets the same ones. */
export function uuidFunctions(core: SqliteCore): ScalarFunction[] {
  const { memory } = core.build;
  const area = memory.allocate(uuidBytes);
  const uuid = (call: Call, version: 4 | 7): string => {
    call.spend(workPerUuid);
    core.drawRandom(area, uuidBytes);
    const bytes = Buffer.from(memory.bytes.subarray(area, area + uuidBytes));
    if (version === 7) bytes.writeUIntBE(Math.floor(core.chance.wallClockMs()), 0, timeBytes);
    bytes.writeUInt8((version << 4) | (bytes.readUInt8(6) & 0x0f), 6);
    bytes.writeUInt8(0x80 | (bytes.readUInt8(8) & 0x3f), 8);
    return bytes.toString('hex').replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
  };
  return [
    { name: 'uuid4', argumentCount: 0, deterministic: false, run: (call) => uuid(call, 4) },
    { name: 'uuid7', argumentCount: 0, deterministic: false, run: (call) => uuid(call, 7) },
  ];
}
