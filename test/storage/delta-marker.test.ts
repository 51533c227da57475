import { uncompressSync } from 'lz4-napi';
import t from 'tap';
import { crc } from '../../src/storage/disk/crc.ts';
import { deltaCodec } from '../../src/storage/log/delta-codec.ts';
import { DeltaMarker } from '../../src/storage/log/delta-marker.ts';
import { entry } from './store-support.ts';
import { directory, entries, tracedDisk } from './traced-disk.ts';

const delta = (index: number) => entry(index, 1, Buffer.of(1, 6));

t.test('the marker is needed for the first delta, and follows the last', async (t) => {
  const marker = new DeltaMarker(undefined, directory);
  marker.found(['open-1'], 9);
  marker.recordTruncation(1);
  marker.recordAppend(entries(1, 1));
  t.same([marker.lastIndex === undefined, marker.isNeededFor(entries(2, 2))], [true, false]);
  const mixed = [delta(2), delta(3), ...entries(4, 4)];
  t.ok(marker.isNeededFor(mixed));
  marker.recordAppend(mixed);
  marker.recordAppend(entries(5, 5));
  marker.recordTruncation(5);
  t.same([marker.lastIndex, marker.isNeededFor([delta(5)])], [3, false]);
  marker.recordTruncation(3);
  t.equal(marker.lastIndex, 2);
});

t.test('the marker file is created and removed durably, and covers the whole log', async (t) => {
  const files = await tracedDisk({ deltas: Buffer.alloc(0) });
  const marker = new DeltaMarker(files.disk, directory);
  marker.found(await files.names(), 9);
  t.equal(marker.lastIndex, 9);
  await marker.create();
  t.same([await files.names(), files.isDurable()], [['deltas'], true]);
  await marker.remove();
  t.same([await files.names(), files.isDurable()], [[], true]);
  t.equal(marker.lastIndex, undefined);
});

t.test('a delta is a bare LZ4 block that refers to the previous contents', async (t) => {
  const page = Buffer.from(Array.from({ length: 200 }, (_, at) => at));
  const { checksum, compress } = deltaCodec();
  const block = compress(page, page);
  t.ok(block.length < 20);
  t.same(uncompressSync(Buffer.concat([Buffer.of(200, 0, 0, 0), block]), page), page);
  t.equal(checksum(page), crc(page));
});
