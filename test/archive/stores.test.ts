import { chownSync, mkdirSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { openLocation } from '../../src/archive/format/archive-location.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { checkStore } from './check-store.ts';
import { directoryPlace } from './restored.ts';

t.test('a directory keeps objects', async (t) => {
  await checkStore(t, await openLocation(directoryPlace(await temporaryDirectory(t))));
});

t.test(
  'what root writes into a directory belongs to the owner of that directory',
  { skip: process.getuid?.() === 0 ? false : 'only root can give files away' },
  async (t) => {
    const root = await temporaryDirectory(t);
    const [uid, gid] = [65_534, 65_533];
    mkdirSync(join(root, 'cluster'));
    chownSync(join(root, 'cluster'), uid, gid);
    const store = await openLocation(directoryPlace(root));
    await store.put('cluster/timelines/2/erased/1', Buffer.from('erasure'));
    await store.replace('cluster/writer', Buffer.from('lease'), undefined);
    const owners = readdirSync(root, { recursive: true, encoding: 'utf8' })
      .map((name) => statSync(join(root, name)))
      .map((stats) => [stats.uid, stats.gid]);
    t.strictSame(owners, Array(6).fill([uid, gid]));
  },
);
