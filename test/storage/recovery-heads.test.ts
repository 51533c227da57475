import t from 'tap';
import { knownFormats } from '../../src/protocol/report.ts';
import { crc } from '../../src/storage/disk/crc.ts';
import { closedSegments } from '../../src/storage/log/segment-names.ts';
import { HeadsAhead } from '../../src/storage/recovery/heads-ahead.ts';
import {
  firstBytes,
  readHeads,
  shortBatchBytes,
} from '../../src/storage/recovery/segment-heads.ts';
import {
  change,
  closed,
  directory,
  diskWith,
  failing,
  flip,
  part,
  segmentOf,
  watch,
} from './recovery-files.ts';
import { entry } from './store-support.ts';

const segment = { path: `${directory}/log` };
const small = (index: number) => entry(index, 1, 8);
const many = (length: number, sizeBytes: number) =>
  Array.from({ length }, (_, at) => entry(at + 1, 1, sizeBytes));

/** Reads a segment that starts with entry 1. Also returns the size of each read. */
async function heads(bytes: Buffer, covered: number, verifiesParts?: boolean) {
  const reads: number[] = [];
  async function read(target: Buffer, offset: number): Promise<number> {
    reads.push(target.length);
    return bytes.copy(target, 0, offset);
  }
  const from = { segment, file: { sizeBytes: bytes.length, read }, checksum: crc };
  const found = await readHeads(from, 1, covered, verifiesParts);
  return { found, entries: found?.map(({ entry }) => entry), reads };
}

/** Gives the first entry of a segment an unknown type, under a valid checksum. */
function withUnknownType(bytes: Buffer): Buffer {
  bytes[32] = 9;
  bytes.writeUInt32LE(crc(bytes.subarray(16, 40)), 8);
  return bytes;
}

t.test('entries that the checkpoint includes are listed without reading them', async (t) => {
  const bytes = segmentOf([entry(1, 1, 20_000), entry(2, 2, 16)], [small(3)]);
  const { found } = await heads(flip(100)(bytes), 2);
  const unread = { data: undefined, extension: knownFormats };
  t.strictSame(found, [
    {
      entry: { index: 1, term: 1, ...unread, sizeBytes: 20_000, weightBytes: 20_000 },
      location: undefined,
    },
    {
      entry: { index: 2, term: 2, ...unread, sizeBytes: 16, weightBytes: 16 },
      location: undefined,
    },
    { entry: small(3), location: { segment, batchAt: 20_072, batchBytes: 40, dataAt: 20_104 } },
  ]);
});

t.test(
  'in a batch that spans the checkpoint, only the later entries keep their payloads',
  async (t) => {
    const { entries, found } = await heads(segmentOf([part(1), small(2), small(3)]), 2);
    t.strictSame(
      entries.map(({ data }) => data),
      [undefined, undefined, small(3).data],
    );
    t.strictSame(
      found.map(({ location }) => location?.batchAt),
      [undefined, undefined, 8],
    );
    t.match(entries[0], { index: 1, stub: { rest: { batchAt: 8 } } });
  },
);

t.test('a configuration change is read and verified, also before the checkpoint', async (t) => {
  const bytes = segmentOf([small(1), change(2, 'voter')]);
  const { entries } = await heads(bytes, 9);
  t.equal(entries[0].data, undefined);
  t.strictSame(entries[1], change(2, 'voter'));
  t.equal((await heads(flip(bytes.length - 1)(bytes), 9)).found, undefined);
});

t.test('the pages of a part are located, and read only on request', async (t) => {
  const { data } = part(2, 3);
  const headBytes = data.length - 3 * 4096;
  const bytes = segmentOf([small(1)], [part(2, 3)]);
  t.strictSame((await heads(bytes, 0, true)).entries, [small(1), part(2, 3)]);
  flip(bytes.length - 1)(bytes);
  t.equal((await heads(bytes, 0, true)).found, undefined);
  const rest = { segment, batchAt: 48, batchBytes: 32 + data.length, restAt: 80 + headBytes };
  const sizes = { sizeBytes: data.length, weightBytes: data.length };
  const stub = { head: data.subarray(0, headBytes), rest };
  t.strictSame((await heads(bytes, 0)).found[1], {
    entry: { index: 2, term: 1, data: undefined, ...sizes, extension: 1, stub },
    location: undefined,
  });
});

t.test('a part is read in full if it shares its batch, or if its size is unexpected', async (t) => {
  const padded = entry(1, 1, Buffer.concat([part(1).data, Buffer.alloc(8)]));
  for (const batch of [[part(1), small(2)], [padded]]) {
    t.strictSame((await heads(segmentOf(batch), 0)).entries, batch);
  }
});

t.test('an impossible page number in a part leaves the segment to the full scan', async (t) => {
  const bytes = segmentOf([part(1)]);
  t.equal((await heads(flip(bytes.length - 4096 - 1)(bytes), 0)).found, undefined);
});

t.test('batches and headers of any size are read across the ends of the reads', async (t) => {
  const cases = [
    [many(600, 0)],
    [[entry(1, 1, 8144)], [small(2)]],
    [[entry(1, 1, 8152)], [entry(2, 1, 30_000)], [small(3)]],
  ];
  for (const batches of cases) {
    const { entries } = await heads(segmentOf(...batches), 0);
    t.ok(segmentOf(entries).equals(segmentOf(batches.flat())));
  }
});

t.test('long batches cost one small read each, and short ones are read together', async (t) => {
  const readsOf = async (entries, covered) =>
    (await heads(segmentOf(...entries.map((one) => [one])), covered)).reads;
  t.strictSame(await readsOf([small(1), small(2)], 0), [88]);
  t.ok((await readsOf(many(100, 2000), 0)).length <= 8);
  const long = await readsOf(many(3, 2 * shortBatchBytes), 3);
  t.ok(long.length <= 4 && Math.max(...long) <= firstBytes, `${long}`);
});

t.test('any flaw in a segment leaves it to the full scan', async (t) => {
  const flaws = {
    'shorter than its format': (bytes) => bytes.subarray(0, 7),
    'an unknown format': flip(0),
    'an impossible count': flip(20),
    'a wrong header checksum': flip(8),
    'cut off in the header': (bytes) => bytes.subarray(0, 16),
    'cut off in the data': (bytes) => bytes.subarray(0, 47),
    'zeros at the end': (bytes) => Buffer.concat([bytes, Buffer.alloc(64)]),
    'a few bytes at the end': (bytes) => Buffer.concat([bytes, Buffer.alloc(3)]),
    'an unknown type': withUnknownType,
  };
  for (const [name, flaw] of Object.entries(flaws)) {
    for (const covered of [0, 1]) {
      t.equal((await heads(flaw(segmentOf([small(1)])), covered)).found, undefined, name);
    }
  }
  t.equal((await heads(flip(40)(segmentOf([small(1)])), 0)).found, undefined, 'wrong data');
});

async function ahead(files, fails?) {
  const disk = await diskWith(files);
  const seen = watch(disk, fails);
  const segments = closedSegments(await disk.list(directory));
  const reader = new HeadsAhead({ disk, directory }, 0, segments);
  const next = async () => (await reader.next())?.map(({ entry }) => entry.index);
  return { next, seen };
}

t.test('segments are read ahead a few at a time, and returned in order', async (t) => {
  const indexes = Array.from({ length: 20 }, (_, at) => at + 1);
  const { next, seen } = await ahead(indexes.map((index) => closed(index, index)));
  for (const index of indexes) t.strictSame(await next(), [index]);
  t.equal(await next(), undefined);
  t.ok(seen.maxOpen > 1 && seen.maxOpen < 20, `${seen.maxOpen} files at once`);
  t.equal(seen.open, 0);
});

t.test('a flawed or unreadable segment affects only its own turn', async (t) => {
  const cut = closed(1, 2, (bytes) => bytes.subarray(0, 48));
  const files = [cut, closed(3, 4, flip(0)), closed(5, 6), closed(7, 8)];
  const { next, seen } = await ahead(files, failing('5-6', 'EACCES'));
  t.strictSame([await next(), await next()], [undefined, undefined]);
  await t.rejects(next(), { code: 'EACCES' });
  t.strictSame(await next(), [7, 8]);
  t.equal(seen.open, 0);
});
