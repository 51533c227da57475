// Plan: long

import t from 'tap';
import { Database } from '../../../src/client/database.ts';
import { reportOf } from '../../../src/wire/queries/cluster.ts';
import { Listed, untilThreeVoters } from '../../support/listed.ts';
import { until } from '../../support/until.ts';

// Allow extra time, because this test takes several times as long on a busy machine.
t.setTimeout(240_000);

/** How long a client keeps trying to write. */
const tryMs = 4000;

/** The servers that are running when the first server returns without its data. */
const cases = {
  'while the others run': [1, 2],
  'while one of the others runs': [1],
  'while the others are down': [],
} as const;

const servers = await Listed.of(t, 3);
await servers.startAll();

for (const [when, running] of Object.entries(cases)) {
  t.test(`the first server loses its disk and starts as usual ${when}`, async (t) => {
    const before = await untilThreeVoters(servers);
    const [first = ''] = servers.addresses;
    const { cluster } = await reportOf(first);
    const database = new Database({ servers: servers.addresses, database: 'app' });
    t.teardown(() => database.close());
    await database.exec('DROP TABLE IF EXISTS notes; CREATE TABLE notes (text TEXT)');
    await database.exec("INSERT INTO notes VALUES ('before')");

    await servers.lose(0);
    const down = [1, 2].filter((at) => !(running as readonly number[]).includes(at));
    for (const at of down) await servers.kill(at);
    const returned = servers.launch(0);
    // Avoid an unhandled rejection if the test fails before it awaits this.
    returned.catch(() => {});
    if (down.length > 0) {
      await until(
        async () => (await reportOf(first).catch(() => undefined)) !== undefined,
        () => 'the first server answers',
      );
      await t.rejects(
        database.exec("INSERT INTO notes VALUES ('lost')", [], { timeoutMs: tryMs }),
        'no client can write into a second cluster',
      );
      const { cluster: found = cluster } = await reportOf(first);
      t.equal(found, cluster, 'it has no other cluster');
      await servers.startAll(down);
    }
    await returned;

    const { members } = await untilThreeVoters(servers);
    const idOf = (all: typeof members) => all.find(({ address }) => address === first)?.id;
    t.not(idOf(members), idOf(before.members), 'it votes under another id than before');
    t.equal(members.length, 3);
    t.equal((await reportOf(first)).cluster, cluster);
    await database.exec("INSERT INTO notes VALUES ('after')");
    const rows = await database.query('SELECT text FROM notes').all();
    t.strictSame(
      rows.map(({ text }) => text).filter((text) => text !== 'lost'),
      ['before', 'after'],
    );
  });
}
