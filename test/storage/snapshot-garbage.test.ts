import { randomBytes } from 'node:crypto';
import t from 'tap';
import { CheckpointData } from '../../src/storage/checkpoint/checkpoint-data.ts';
import type { GenerationReader } from '../../src/storage/checkpoint/generation-reader.ts';
import { NodeDisk } from '../../src/storage/disk/node-disk.ts';
import { writeSnapshotData } from '../../src/storage/snapshot/snapshot-writer.ts';
import { realDirectory } from '../suites/conformance/disk.ts';

const mib = 1024 ** 2;

t.test('writing a checkpoint out as a snapshot reuses its buffers', async (t) => {
  const noise = randomBytes(mib);
  const reader = {
    databases: [{ name: 'app', pageCount: 2048 }],
    readPages: async (_database: unknown, _first: number, target: Buffer) => noise.copy(target),
  } as unknown as GenerationReader;
  const data = new CheckpointData({
    path: '',
    reader,
    hold: () => () => {},
    failed: async () => {},
  });
  const path = `${await realDirectory(t)}/snapshot`;
  const spies = (['alloc', 'allocUnsafe', 'allocUnsafeSlow', 'concat', 'from'] as const).map(
    (name) => t.capture(Buffer, name, Buffer[name] as (...args: unknown[]) => Buffer),
  );
  t.equal(await writeSnapshotData(new NodeDisk(), path, data.transientChunks()), data.sizeBytes);
  const buffers = new Set(spies.flatMap((spy) => spy().map((call) => Object(call).returned)));
  const allocated = [...buffers].reduce((sum, { length }) => sum + length, 0);
  t.ok(
    allocated > 0 && allocated < data.sizeBytes / 2,
    `${allocated} bytes for a snapshot of 8 MiB`,
  );
});
