import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import t from 'tap';
import { NodeDisk } from '../../src/storage/disk/node-disk.ts';
import { temporaryDirectory } from '../support/daemon.ts';

t.test('on macOS, a durable write succeeds only if the fsync after it does', async (t) => {
  const path = join(await temporaryDirectory(t), 'log');
  fs.writeFileSync(path, '');
  const { platform } = process;
  const { fsync } = fs;
  t.teardown(() => {
    Object.defineProperty(process, 'platform', { value: platform });
    fs.fsync = fsync;
    syncBuiltinESMExports();
  });
  Object.defineProperty(process, 'platform', { value: 'darwin' });
  const log = await new NodeDisk().openLog(path);
  await log.writeDurably(Buffer.from('a'), 0);
  fs.fsync = (_, done) => done(new Error(`cannot flush ${fs.readFileSync(path)}`));
  syncBuiltinESMExports();
  await t.rejects(log.writeDurably(Buffer.from('b'), 1), /cannot flush ab/);
  await log.close();
});
