import t from 'tap';
import { crc } from '../../src/storage/disk/crc.ts';
import { partAt, visitLocations } from '../../src/storage/log/entry-location.ts';
import { EntryReader } from '../../src/storage/log/entry-reader.ts';
import { logReading } from '../../src/storage/log/log-access.ts';
import {
  batchCount,
  dataBytesAt,
  encodeBatch,
  encodeSegment,
  mayStartBatch,
} from '../../src/storage/log/segment.ts';
import { closedSegments, openSegments } from '../../src/storage/log/segment-names.ts';
import {
  isUnwritten,
  listBatches,
  listRuns,
  readBatchAt,
  scanSegment,
  windowBytes,
} from '../../src/storage/log/segment-reader.ts';
import { entry } from './store-support.ts';
import { entries, flipped, segmentOf } from './traced-disk.ts';

const mib = 1024 * 1024;
const zeros = Buffer.alloc;
/** A batch of 40 bytes: checksums at 0 and 4, count at 8, type at 24, length at 28, data at 32. */
const one = encodeBatch(entries(1, 1));
const empty = encodeBatch([entry(1, 1, 0)]);

function fileOf(bytes: Buffer) {
  const file = {
    sizeBytes: bytes.length,
    reads: [],
    isClosed: false,
    async read(target: Buffer, offset: number) {
      file.reads.push(offset);
      return bytes.copy(target, 0, Math.min(offset, bytes.length));
    },
    async close() {
      file.isClosed = true;
    },
  };
  return file;
}

/** Returns `one` with a different word in its header, and a checksum to match. */
function oneWith(at: number, value: number): Buffer {
  const batch = Buffer.from(one);
  batch.writeUInt32LE(value, at);
  batch.writeUInt32LE(crc(batch.subarray(8, 32)), 0);
  return batch;
}

const scan = (bytes: Buffer) => scanSegment(fileOf(bytes), 1, () => {});

t.test('a scan returns each entry as it was encoded, with the place of its payload', async (t) => {
  const first = [entry(7, 2 ** 40 + 3, 16), { ...entry(8, 2, 0), type: 'barrier' }, entry(9, 2, 8)];
  const second = [{ ...entry(10, 3, 24), type: 'change' }];
  const segment = { path: 'a' };
  const seen = [];
  const result = await scanSegment(fileOf(segmentOf(first, second)), 7, (batch) =>
    visitLocations(batch, segment, (...found) => seen.push(found)),
  );
  t.strictSame(result, { batches: 2, entries: 4, usedBytes: 152, end: { kind: 'exact' } });
  t.strictSame(seen, [
    ...first.map((e, i) => [e, { segment, batchAt: 8, batchBytes: 88, dataAt: i ? 88 : 72 }]),
    [second[0], { segment, batchAt: 96, batchBytes: 56, dataAt: 128 }],
  ]);
  t.same(encodeSegment(first), segmentOf(first));
  t.same(
    [0, 1, 2].map((at) => dataBytesAt(encodeBatch(first), at)),
    [16, 0, 8],
  );
});

t.test('a file without a known format has no entries', async (t) => {
  const damaged = (what, wholeBatchAt?) => ({ kind: 'damaged', offset: 0, what, wholeBatchAt });
  for (const [bytes, end] of [
    [zeros(0), { kind: 'exact' }],
    [zeros(3), { kind: 'zeros' }],
    [Buffer.of(1, 0, 0, 0), damaged('the file is truncated in its first word')],
    [Buffer.concat([zeros(8), one]), damaged('unknown segment format 0', 8)],
    [flipped(segmentOf(), 1), damaged('unknown segment format 257')],
  ]) {
    t.strictSame(await scan(bytes), { batches: 0, entries: 0, usedBytes: 0, end });
  }
});

t.test('a scan says what follows the last intact batch, and where the next one is', async (t) => {
  const cutOff = 'the file ends in the middle of a batch';
  const invalid = 'a batch header is invalid';
  const header = 'the checksum of a batch header is wrong';
  const data = 'the checksum of the data of a batch is wrong';
  const type = 'a batch holds an entry of an unknown type';
  const nested = encodeBatch([entry(2, 1, Buffer.concat([one, zeros(8)]))]);
  for (const [rest, what, wholeBatchAt] of [
    [[one.subarray(0, 15)], cutOff],
    [[one.subarray(0, 16)], invalid],
    [[one.subarray(0, 31)], invalid],
    [[one.subarray(0, 32)], cutOff],
    [[one.subarray(0, 39)], cutOff],
    [[oneWith(8, 0)], invalid],
    [[oneWith(12, 1)], invalid],
    [[flipped(one, 16)], header],
    [[flipped(one, 16), flipped(one), one, zeros(8)], header, 128],
    [[zeros(8), empty], invalid, 56],
    [[flipped(one)], data],
    [[flipped(one), empty], data, 88],
    // A payload that looks like a batch does not turn a torn write into corruption.
    [[flipped(nested)], data],
    [[oneWith(24, 0)], type, 48],
    [[oneWith(24, 4), one], type, 48],
  ]) {
    const end = { kind: 'damaged', offset: 48, what, wholeBatchAt };
    t.strictSame(await scan(segmentOf(one, ...rest)), {
      batches: 1,
      entries: 1,
      usedBytes: 48,
      end,
    });
  }
  t.same((await scan(segmentOf(one, zeros(8)))).end, { kind: 'zeros' });
});

t.test('an intact batch is found at any distance after the damage', async (t) => {
  for (const gap of [mib / 2 - 8, mib / 2, mib / 2 + 8, mib / 2 + 16, mib + 64]) {
    const { end } = await scan(segmentOf(zeros(gap), empty));
    t.equal(end.wholeBatchAt, 8 + gap);
  }
});

t.test('the search for an intact batch never reaches back into the one before', async (t) => {
  const bytes = segmentOf([entry(1, 1, one.subarray(0, 8))], one.subarray(8));
  t.strictSame((await scan(bytes)).end.wholeBatchAt, undefined);
  t.equal((await listRuns(fileOf(bytes))).length, 1);
});

t.test('a batch that is cut off is located only if its header is complete', async (t) => {
  const start = { offset: 8, first: 0 };
  const large = encodeBatch([entry(1, 1, mib)]).subarray(0, mib / 2);
  t.strictSame(await listRuns(fileOf(segmentOf(large))), [
    { batches: [start], end: { offset: 40 + mib, first: 1 } },
  ]);
  t.strictSame(await listRuns(fileOf(segmentOf(oneWith(8, 2).subarray(0, 32)))), [
    { batches: [], end: start },
  ]);
});

t.test('a header is plausible only if its count, type and length are possible', async (t) => {
  const most = 2 ** 20;
  for (const [at, value, remainingBytes, count, mayStart] of [
    [8, 0, 40, undefined, false],
    [8, 2, 48, 2, true],
    [8, 2, 47, undefined, false],
    [8, most, 32 * most, most, true],
    [8, most + 1, 32 * most, undefined, false],
    [12, 1, 40, undefined, false],
    ...[0, 1, 3, 4].map((type) => [24, type, 40, 1, type % 4 !== 0]),
    [28, 4, 40, 1, false],
    [28, 40, 40, 1, false],
  ]) {
    const batch = oneWith(at, value);
    t.equal(batchCount(batch, remainingBytes), count);
    t.equal(mayStartBatch(Buffer.concat([zeros(64, 255), batch]), 64, remainingBytes), mayStart);
  }
});

t.test('a batch is whole only if both of its checksums are right', async (t) => {
  t.ok(logReading.isWholeBatch(encodeBatch(entries(1, 3))));
  for (const bytes of [zeros(8), zeros(40), one.subarray(0, 39), flipped(one), flipped(one, 16)]) {
    t.equal(logReading.isWholeBatch(bytes), false);
  }
});

t.test('a file is unwritten only if every byte is zero', async (t) => {
  const bytes = zeros(2 * mib + 8);
  t.ok(await isUnwritten(fileOf(bytes)));
  t.ok(await isUnwritten(fileOf(zeros(0))));
  for (const at of [0, mib - 1, mib, bytes.length - 1]) {
    t.notOk(await isUnwritten(fileOf(bytes.fill(1, at, at + 1))));
    bytes[at] = 0;
  }
});

t.test('a scan reads one window at a time, or one batch if that is larger', async (t) => {
  const batches = [
    [entry(1, 1, windowBytes - 80)],
    entries(2, 2),
    [entry(3, 1, windowBytes)],
    entries(4, 4),
  ];
  const file = fileOf(segmentOf(...batches));
  const payloads = [];
  await scanSegment(file, 1, ({ entries }) => void payloads.push(entries[0].data));
  t.ok(batches.every(([{ data }], at) => data.equals(payloads[at])));
  t.same(file.reads.slice(-2), [windowBytes, 2 * windowBytes + 32]);
  t.ok(file.reads.length <= 4);
});

t.test('a file that shrinks during a scan reads as zeros from there on', async (t) => {
  const read = async (target: Buffer) => segmentOf(one).copy(target.fill(255));
  t.match(await scanSegment({ sizeBytes: 88, read }, 1, () => {}), {
    entries: 1,
    end: { kind: 'zeros' },
  });
});

t.test('batches are located by their headers, in runs between the corrupt ones', async (t) => {
  const at = (offset: number, first: number) => ({ offset, first });
  const parts = [entries(1, 2), flipped(one), flipped(one, 16), one, zeros(8), empty];
  for (const rest of [zeros(0), zeros(8), zeros(8, 1), zeros(64)]) {
    const file = fileOf(segmentOf(...parts, rest));
    t.strictSame(await listBatches(file, 5), [at(8, 5), at(72, 7)]);
    t.strictSame(await listRuns(file), [
      { batches: [at(8, 0), at(72, 2)], end: at(112, 3) },
      { batches: [at(152, 0)], end: at(192, 1) },
      { batches: [at(200, 0)], end: at(232, 1) },
    ]);
    t.same(await readBatchAt(file, at(8, 1)), { offset: 8, sizeBytes: 64, entries: entries(1, 2) });
    t.equal(await readBatchAt(file, at(72, 3)), undefined);
  }
});

t.test('entries are read back in whole batches, up to a size or a corrupt batch', async (t) => {
  const corrupt = flipped(encodeBatch(entries(11, 11)));
  const bytes = segmentOf(entries(5, 6), entries(7, 8), entries(9, 10), corrupt, entries(12, 12));
  const segment = { first: 5, last: 12 };
  const reader = new EntryReader();
  for (const [from, wantedBytes, expected] of [
    [5, 16, entries(5, 6)],
    [5, 17, entries(5, 8)],
    [6, 9, entries(6, 8)],
    [7, 0, entries(7, 8)],
    [8, 999, entries(8, 10)],
    [11, 999, []],
    [12, 999, entries(12, 12)],
    [4, 999, []],
  ]) {
    const file = fileOf(bytes);
    t.strictSame(await reader.read({ file, segment }, from, wantedBytes), expected);
    t.ok(file.isClosed);
    if (from === 12) t.same(file.reads, [240], 'it seeks to the batch');
  }
  const otherChecksum = new EntryReader(() => 0);
  t.same(await otherChecksum.read({ file: fileOf(bytes), segment }, 5, 8), []);
});

t.test('the pages of a part can stay in the log once its whole head has been read', async (t) => {
  // The command's header, the name, the time, the part's number, the count and one page number.
  const head = Buffer.concat(
    [[1, 5], [97], [], [], [1], [2]].map((w) => Buffer.concat([Buffer.from(w)], 8)),
  );
  const where = { segment: { path: 'a' }, batchAt: 8, batchBytes: 4176 };
  const partIn = (data: Buffer, type = 'command') =>
    partAt({ data, type }, { ...where, dataAt: 40 });
  const part = { head, rest: { ...where, restAt: 88 } };
  t.strictSame(partIn(head), part);
  t.strictSame(partIn(Buffer.concat([head, zeros(4096)])), part);
  t.equal(partIn(head.subarray(0, 40)), undefined);
  t.equal(partIn(head, 'change'), undefined);
  t.equal(partIn(zeros(48)), undefined);
});

t.test('segments are told from other files, and open ones are ordered by number', async (t) => {
  const name = '0000000000000002-0000000000000003';
  const names = ['open-9', 'metadata1', 'open-10', name, 'open-2'];
  t.strictSame(closedSegments(names), [{ name, first: 2, last: 3 }]);
  t.strictSame(
    openSegments(names),
    [2, 9, 10].map((counter) => ({ name: `open-${counter}`, counter })),
  );
});
