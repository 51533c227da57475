import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { minLastTerm } from '../../../src/cluster/members/identity/divergence.ts';
import { finishAside, markAside } from '../../../src/storage/directory/set-aside.ts';
import { temporaryDirectory } from '../../support/daemon.ts';

t.test('only the history that a server follows now limits its vote', async (t) => {
  const path = await temporaryDirectory(t);
  const directory = { path, identity: async () => ({ id: 7n }), founding: async () => undefined };
  const setAside = async (day: number, term?: number) => {
    await writeFile(join(path, 'open-1'), 'entries');
    await markAside(path, { server: '7', at: `2026-12-${day}T10:00:00.000Z`, why: 'a test', term });
    await finishAside(path);
    return minLastTerm(directory);
  };
  t.equal(await minLastTerm(directory), undefined);
  t.equal(await setAside(10, 900), 900);
  t.equal(await setAside(11, 500), 500, 'although the abandoned history had a later term');
  t.equal(await setAside(12), 500, 'damage changes nothing');
});
