import { uncompressSync } from 'lz4-napi';
import t from 'tap';
import { crc } from '../../src/storage/disk/crc.ts';
import { deltaCodec } from '../../src/storage/log/delta-codec.ts';
import { DeltaMarker } from '../../src/storage/log/delta-marker.ts';
import { entry } from './store-support.ts';
import { directory, entries, tracedDisk } from './traced-disk.ts';

const delta = (index: number) => entry(index, 1, Buffer.of(1, 6));

t.test('the marker is needed for the first delta only, and is created durably', async (t) => {
  const files = await tracedDisk({});
  const marker = new DeltaMarker(files.disk, directory);
  marker.found(await files.names());
  t.notOk(marker.isNeededFor(entries(1, 1)));
  t.ok(marker.isNeededFor([delta(2), ...entries(3, 3)]));
  await marker.create();
  t.same([await files.names(), files.isDurable()], [['deltas'], true]);
  t.notOk(marker.isNeededFor([delta(4)]));
  const restarted = new DeltaMarker(files.disk, directory);
  restarted.found(await files.names());
  t.notOk(restarted.isNeededFor([delta(4)]));
});

t.test('a delta is a bare LZ4 block that refers to the previous contents', async (t) => {
  const page = Buffer.from(Array.from({ length: 200 }, (_, at) => at));
  const { checksum, compress } = deltaCodec();
  const block = compress(page, page);
  t.ok(block.length < 20);
  t.same(uncompressSync(Buffer.concat([Buffer.of(200, 0, 0, 0), block]), page), page);
  t.equal(checksum(page), crc(page));
});
