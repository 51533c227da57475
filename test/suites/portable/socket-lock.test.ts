import { mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { isLockedBySocket, lockBySocket } from '../../../src/storage/directory/socket-lock.ts';
import { temporaryDirectory } from '../../support/daemon.ts';

t.test('of many contenders at most one gets the lock', async (t) => {
  const directory = await temporaryDirectory(t);
  for (let round = 0; round < 20; round++) {
    const all = await Promise.all(Array.from({ length: 5 }, () => lockBySocket(directory)));
    const holders = all.filter((release) => release !== undefined);
    t.ok(holders.length <= 1);
    await holders[0]?.();
  }
  t.strictSame(readdirSync(directory), []);
});

t.test('a directory whose path is too long for a socket can be locked', async (t) => {
  const directory = join(await temporaryDirectory(t), 'long'.repeat(40));
  mkdirSync(directory);
  const release = await lockBySocket(directory);
  t.equal(await isLockedBySocket(directory), true);
  t.equal(await lockBySocket(directory), undefined);
  await release();
  t.equal(await isLockedBySocket(directory), false);
  t.strictSame(readdirSync(directory), []);
});
