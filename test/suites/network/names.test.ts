// Plan: long

import t from 'tap';
import { program } from '../../support/daemon.ts';
import { hostNumbers, ipOf, library, needsSite, nightlySite, Site } from './site.ts';

t.setTimeout(1800_000);

const next = (n: number) => (n % 3) + 1;

t.test(
  'servers and clients with TLS survive an IPv6 record on which nobody listens',
  nightlySite,
  async (t) => {
    const site = await Site.open(t, { tls: true, families: [4, 6] });
    site.zone.families = [4];
    await site.form();
    site.zone.families = [4, 6];
    await site.publish();
    await site.work(25);
    await site.kill(await site.leader());
    await site.untilWritable();
    t.strictSame((await site.audit()).lost, []);
  },
);

t.test('a server waits for its own name, up to a limit', nightlySite, async (t) => {
  const site = await Site.open(t, { oneName: true });
  site.start(1);
  site.start(2);
  site.start(3, ['--cluster', 'db.test:9001']);
  await site.until('the warnings', () =>
    site.running.every((n) =>
      /waiting for this server's name.*--resolve-timeout/.test(site.log(n)),
    ),
  );
  for (const n of [1, 3]) {
    t.match(await site.run(n, program, 'status', '--data-dir', site.dataDir(n)), {
      code: 1,
      output: /is waiting for the lookup of its name: .*db1?\.test/,
    });
  }
  const flags = [
    '--data-dir',
    site.dataDir(4),
    '--address',
    'db4.test:9001',
    '--resolve-timeout',
    '500',
  ];
  t.match(await site.run(4, program, 'start', ...flags), {
    code: 1,
    output: /^dqlited: .*db4\.test:9001: the name does not resolve.*--resolve-timeout/m,
  });
  await site.publish();
  await site.startLoad();
  await site.untilWritable();
});

t.test(
  'a server whose name is loopback names the flag, and stays on loopback',
  nightlySite,
  async (t) => {
    const site = await Site.open(t, { bindsName: true });
    await site.publish();
    for (const n of [1, 2, 3]) site.writeEtc(n, 'hosts', `127.0.1.1 db${n}.test`);
    site.start(1);
    const advice =
      /db1\.test resolves to the loopback address 127\.0\.1\.1.*--listen 0\.0\.0\.0:9001/;
    await site.until(
      'the warning',
      () => advice.test(site.log(1)) && /must respond/.test(site.log(1)),
    );
    t.match((await site.run(1, program, 'status', '--data-dir', site.dataDir(1))).output, advice);
    t.strictSame((await site.run(1, 'ss', '-ltnH')).output.match(/\S+:9001/g), ['127.0.1.1:9001']);
    await site.kill(1);
    for (const n of [1, 2, 3])
      site.start(n, ['--cluster', site.list.join(), '--listen', '0.0.0.0:9001']);
    await site.startLoad();
    await site.untilWritable();
    t.notMatch(site.log(1), advice);
  },
);

t.test('names that DNS never answers hold up nothing', needsSite, async (t) => {
  const site = await Site.open(t);
  await site.form();
  site.lengthenDnsTimeouts();
  const leader = await site.leader();
  const dead = next(leader);
  await site.setDns({ isSilent: true, label: `db${dead}` });
  await site.kill(dead);
  await site.work(60);
  await site.kill(next(dead));
  site.start(next(dead));
  await t.resolves(site.untilWritable(), 'two servers form a quorum');

  // The last name needs the search domain.
  const servers = [
    ...[...'abcde'].map((zone) => `db${dead}.${zone}.test:9001`),
    `db${leader}:9001`,
  ];
  const sql = [program, 'sql', '--servers', servers.join(), 'app', 'SELECT 6 * 7'];
  const timedOut = ['sql', '--servers', servers[0], '--timeout', '1s', 'app', 'SELECT 1'];
  t.match((await site.run(0, program, ...timedOut)).output, /no response to the lookup/);
  for (const [name, command] of Object.entries({
    'a command': sql,
    'a command without the addon': ['env', 'NATIVE_AIO=off', ...sql],
  })) {
    t.match(
      await site.run(0, 'timeout', '60', ...command),
      { code: 0, output: /42/ },
      `${name} exits`,
    );
  }

  // Node.js cannot exit while `dns.lookup` hangs, so the application ends with a signal.
  const script = `const { connect } = await import('${library}');
    const database = await connect({ servers: ${JSON.stringify(servers)}, database: 'app' });
    const { lookup } = await import('node:dns/promises');
    console.log(await database.query('SELECT 6 * 7').value(), (await lookup('db${leader}')).address);
    process.kill(process.pid, 'SIGKILL');`;
  t.match(
    await site.run(0, 'timeout', '60', process.execPath, '--input-type=module', '--eval', script),
    { output: `42 ${ipOf(4, leader)}` },
    'an application connects, and can still look up names',
  );
});

t.test('one name stands for all servers', nightlySite, async (t) => {
  const site = await Site.open(t, { oneName: true, families: [4, 6] });
  await site.form();
  await site.kill(3);
  site.loseDisk(3);
  site.zone.machines.push(4);
  await site.publish();
  site.start(3);
  site.start(4, ['--address', 'db4.test:9001', '--join', 'db.test:9001']);
  await site.untilStarted();
  await site.untilWritable();
  await site.untilRedundant();
  const { output } = await site.run(0, program, 'health', '--servers', 'db.test:9001');
  t.strictSame(
    [...new Set(output.match(/(?<=db\.test:9001\/)\S+/g))],
    [1, 2, 3, 4].map((n) => ipOf(4, n)),
    'a command asks each server once',
  );
  const single = (await site.run(0, program, 'health', '--servers', 'db4.test:9001')).output;
  t.strictSame(single.match(/^\S+(?= +leader )/gm), ['db4.test:9001'], 'dual stack counts once');
  // The resolver puts a machine's own address first.
  site.signal(4, 'SIGSTOP');
  t.match(await site.run(4, program, 'sql', '--servers', 'db.test:9001', 'app', 'SELECT 6 * 7'), {
    code: 0,
    output: /42/,
  });
});

t.test(
  'followers and commands work while the first name server is down',
  nightlySite,
  async (t) => {
    const site = await Site.open(t, { bindsName: true });
    await site.form();
    await site.setDns({ isSilent: true, server: ipOf(4, hostNumbers.firstNameServer) });
    await site.work(25);
    await site.untilWritable();
    t.match(
      await site.run(0, program, 'sql', '--servers', site.list.join(), 'app', 'SELECT 6 * 7'),
      {
        code: 0,
        output: /42/,
      },
    );
  },
);

t.test(
  'followers elect a leader without DNS after one of them was renumbered',
  nightlySite,
  async (t) => {
    const site = await Site.open(t);
    await site.form();
    // Outlast the lookups that follow the founding.
    await site.work(220);
    const moved = next(await site.leader());
    await site.kill(moved);
    await site.renumber(moved);
    await site.publish();
    site.start(moved);
    await site.untilWritable();
    await site.work(60);
    await site.setDns({ isSilent: true });
    await site.kill(await site.leader());
    await t.resolves(site.untilWritable());
  },
);

t.test('a cluster forms from aliases that also have a dead address', nightlySite, async (t) => {
  const site = await Site.open(t);
  site.zone.dead = hostNumbers.refuses;
  await site.publish();
  for (const n of [1, 2, 3])
    site.start(n, ['--address', `${ipOf(4, n)}:9001`, '--cluster', site.list.join()]);
  await t.resolves(site.untilStarted());
});
