import { fstatSync } from 'node:fs';
import t from 'tap';
import { logAccess, logChecks } from '../../src/storage/log/log-access.ts';
import { encodeBatch } from '../../src/storage/log/segment.ts';
import { entries, turn } from './traced-disk.ts';

function inodeOf(descriptor: number): number | undefined {
  try {
    return fstatSync(descriptor).ino;
  } catch {
    return undefined;
  }
}

t.test('a read in the background stops at the end of the file, which is then closed', async (t) => {
  const descriptor = logAccess.open(process.execPath);
  const { ino, size } = fstatSync(descriptor);
  t.equal(await logAccess.readLater(descriptor, Buffer.alloc(8), size - 3), 3);
  logAccess.close(descriptor);
  while (inodeOf(descriptor) === ino) await turn();
});

t.test('a read in the background reports its error', async (t) => {
  const descriptor = logAccess.open(process.cwd());
  t.teardown(() => logAccess.close(descriptor));
  await t.rejects(logAccess.readLater(descriptor, Buffer.alloc(8), 0), { code: 'EISDIR' });
});

t.test('a batch from a log file is verified with the given checksum', async (t) => {
  const batch = encodeBatch(entries(1, 2));
  t.equal(logAccess.isWholeBatch(batch), true);
  t.equal(logChecks(() => 0).isWholeBatch(batch), false);
});
