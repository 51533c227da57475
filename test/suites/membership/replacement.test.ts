// Plan: long

import t from 'tap';
import { allWell } from '../../support/acknowledgements.ts';
import { Listed, untilThreeVoters } from '../../support/listed.ts';
import { Load } from '../../support/load.ts';
import { numberSetting } from '../../support/settings.ts';

t.setTimeout(900_000);

const rounds = numberSetting('REPLACEMENTS', { short: 2, full: 2, nightly: 6 });

t.test('servers that lose their disks one after another lose no acknowledged write', async (t) => {
  const servers = await Listed.of(t, 3);
  await servers.startAll();
  const load = await Load.start(servers.addresses);
  t.teardown(() => load.close());

  const ids = new Set<bigint>();
  for (let round = 0; round < rounds; round++) {
    const at = round % 3;
    await servers.lose(at);
    await load.next();
    await servers.start(at);
    const { members } = await untilThreeVoters(servers);
    t.equal(members.length, 3);
    ids.add(members.find(({ address }) => address === servers.addresses[at])?.id ?? 0n);
    await load.next();
  }
  await load.stop();
  t.equal(ids.size, rounds, 'each replacement has an id of its own');
  t.strictSame(await load.check(), allWell, `${load.acknowledged.length} writes`);
});
