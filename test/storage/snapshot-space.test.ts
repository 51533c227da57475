import t from 'tap';
import {
  leavingSpace,
  recheckAfterBytes,
  shareLeft,
} from '../../src/storage/snapshot/snapshot-space.ts';

const mib = 1024 ** 2;

/**
 * Streams a snapshot of `chunkCount` 1 MiB chunks through the check for free disk space, until it
 * ends or the check fails. `freeBytes` simulates the free space that is left once `taken` bytes
 * have been streamed.
 */
async function takenFrom(chunkCount: number, freeBytes?: (taken: number) => number) {
  let taken = 0;
  async function* chunks() {
    for (let i = 0; i < chunkCount; i++) yield Buffer.alloc(mib);
  }
  const disk = freeBytes === undefined ? {} : { freeBytes: async () => freeBytes(taken) };
  try {
    for await (const chunk of leavingSpace(disk, '/data', chunks())) taken += chunk.length;
  } catch (error) {
    return { taken, error };
  }
  return { taken, error: undefined };
}

t.test('an endless snapshot leaves a share of the free space', async (t) => {
  const { taken, error } = await takenFrom(10_000, (taken) => 1000 * mib - taken);
  t.match(error, { name: 'DiskFullError' });
  const allowed = 1000 * mib * (1 - shareLeft);
  t.ok(taken >= allowed && taken <= allowed + recheckAfterBytes, `${taken / mib} MiB`);
});

t.test('a snapshot that fits is accepted, also when only its compressed size fits', async (t) => {
  t.same(await takenFrom(800, (taken) => 1000 * mib - taken), {
    taken: 800 * mib,
    error: undefined,
  });
  t.same(await takenFrom(3000, (taken) => 1000 * mib - taken / 10), {
    taken: 3000 * mib,
    error: undefined,
  });
});

t.test('every snapshot is accepted when the free space is unknown', async (t) => {
  t.equal((await takenFrom(100)).error, undefined);
});
