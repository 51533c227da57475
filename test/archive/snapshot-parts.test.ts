// Plan: long

import { randomBytes } from 'node:crypto';
import { Readable } from 'node:stream';
import t from 'tap';
import { unpack } from '../../src/archive/format/packing.ts';
import { packedParts } from '../../src/archive/format/snapshot-parts.ts';
import { loadHashing } from '../../src/base/hashing.ts';

const partBytes = 16 * 1024 ** 2;

t.test('a snapshot is split every 16 MiB, wherever its chunks end', async (t) => {
  const { h64Raw } = await loadHashing();
  const incompressible = randomBytes(partBytes + 300_001);
  for (const key of [undefined, randomBytes(32)]) {
    for (const size of [0, 1, partBytes, incompressible.length]) {
      const data = incompressible.subarray(0, size);
      let count = 0;
      for await (const part of packedParts(
        Readable.from([data.subarray(0, 7), data.subarray(7)]),
        key,
      )) {
        const expected = data.subarray(count * partBytes, ++count * partBytes);
        t.ok(expected.equals(await unpack('part', part.bytes, key)));
        t.strictSame(
          [part.contentBytes, part.digest],
          [expected.length, h64Raw(expected).toString(16)],
        );
      }
      t.equal(count, Math.ceil(size / partBytes));
    }
  }
});
