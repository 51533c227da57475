import t from 'tap';
import { pieceBytes, stringOf } from '../../../src/runtime/slices/long-bytes.ts';
import { inSlices } from '../../../src/runtime/slices/time-slice.ts';

t.test(
  'a long string is decoded as UTF-8, wherever its first non-ASCII character is',
  async (t) => {
    for (const length of [0, pieceBytes - 1, pieceBytes, 3 * pieceBytes]) {
      for (const last of ['x', 'é']) {
        const text = 'x'.repeat(length) + last;
        t.ok(
          (await inSlices(stringOf(Buffer.from(text)))) === text,
          `${last} after ${length} bytes`,
        );
      }
    }
  },
);
