import t from 'tap';
import { loadNativeAddon } from '../../src/runtime/native/addon.ts';
import { durableInSteps, stepBytes } from '../../src/storage/disk/disk.ts';
import { NativeDisk } from '../../src/storage/disk/native-disk.ts';
import { NodeDisk } from '../../src/storage/disk/node-disk.ts';
import { DiskFullError } from '../../src/storage/errors.ts';
import {
  createLogConformance,
  diskConformance,
  realDirectory,
} from '../suites/conformance/disk.ts';
import { MemoryDisk } from './memory-disk.ts';

diskConformance(t, 'node:fs', async (t) => ({
  disk: new NodeDisk(),
  directory: await realDirectory(t),
  real: true,
}));

diskConformance(t, 'memory', async () => ({
  disk: new MemoryDisk(['/data']),
  directory: '/data',
  real: false,
}));

const { addon, reason } = loadNativeAddon();
const obstacle = addon === undefined ? reason : addon.ioUringObstacle();

for (const backend of ['io_uring', 'thread'] as const) {
  const ioUring = backend === 'io_uring';
  const absent = ioUring ? obstacle : reason;
  if (addon === undefined || absent) {
    t.test(`${backend}: not on this machine`, { skip: absent ?? 'not built' }, async () => {});
    continue;
  }
  diskConformance(t, backend, async (t) => {
    const disk = new NativeDisk(addon, ioUring);
    t.teardown(() => disk.close());
    return { disk, directory: await realDirectory(t), real: true };
  });
  t.test(`${backend}: createLog makes a file of zeros`, async (t) => {
    const disk = new NativeDisk(addon, ioUring);
    t.teardown(() => disk.close());
    await createLogConformance(t, disk);
  });
}

t.test('a large file becomes durable while it is written', async (t) => {
  let unsyncedBytes = 0;
  let maxBytes = 0;
  const file = durableInSteps({
    write: async ({ length }) => {
      unsyncedBytes += length;
      maxBytes = Math.max(maxBytes, unsyncedBytes);
    },
    sync: async () => {
      unsyncedBytes = 0;
    },
    truncate: async () => {},
    close: async () => {},
  });
  const part = Buffer.alloc(stepBytes / 4);
  for (let i = 0; i < 400; i++) await file.write(part, i * part.length);
  t.equal(maxBytes, stepBytes);
});

t.test('a write to a full device fails with a DiskFullError', async (t) => {
  const disk = new NodeDisk();
  const full = await disk.openForWriting('/dev/full');
  await t.rejects(full.write(Buffer.alloc(4096), 0), DiskFullError);
  await t.rejects(full.write(Buffer.alloc(4096), 0), { path: '/dev/full', code: 'DQL_NO_SPACE' });
  await full.close();
});
