// Plan: long

import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { allIsWell, clusterText } from '../../src/cli/output/cluster-text.ts';
import { askControl } from '../../src/observe/control.ts';
import {
  createAuthority,
  publicKeyOf,
  signCertificate,
} from '../../src/security/certificates/authority.ts';
import { breakArchive } from '../archive/break-archive.ts';
import { dqlited } from '../support/command-line.ts';
import { startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { followAdvice, runAsPrinted } from '../support/follow-advice.ts';
import { replaceFile } from '../support/replace-file.ts';
import { nightlyOnly } from '../support/settings.ts';
import { fill, smallFileSystem } from '../support/small-file-system.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';

t.setTimeout(240_000);

interface Observed {
  readonly address: string;
  readonly directory: string;
}

const metricsOf = async ({ address }: Observed) =>
  (await fetch(`http://${address}/metrics`)).text();

/**
 * Waits until the metric reports exactly these conditions, and checks that the status and the
 * console's API agree.
 */
async function shows(t: Test, server: Observed, names: readonly string[]): Promise<string> {
  let raised: string[] = [];
  await until(
    async () => {
      const found = (await metricsOf(server)).matchAll(/^dqlited_condition\{name="(\w+)"\} 1$/gm);
      raised = [...found].map(([, name]) => name ?? '').sort();
      return raised.join() === names.toSorted().join();
    },
    () => `the conditions are ${names}, not ${raised}`,
  );
  const overview = await askControl(server.directory, 'overview', 30_000);
  const forConsole = await (await fetch(`http://${server.address}/api/overview`)).text();
  const text = clusterText(overview);
  for (const name of names) {
    t.match(text, new RegExp(`^(CRITICAL|WARNING) ${name}( on \\S+)?: \\S`, 'm'));
    t.match(forConsole, `"${name}"`);
    t.ok(overview.conditions?.find((one) => one.name === name)?.next, `${name} has a next step`);
  }
  if (names.length > 0) t.notMatch(text, allIsWell);
  return text;
}

t.test('members that differ, a lost voter, and a lost majority', async (t) => {
  const cluster = await TestCluster.of(t, 3);
  const [first, second, third] = cluster.nodes;
  await until(
    async () =>
      clusterText(await askControl(first.directory, 'overview', 30_000)).includes('all is well'),
    () => 'all is well',
  );
  await shows(t, first, []);
  const leader = await cluster.leader();
  t.match(await cluster.status(leader === first ? second : first), {
    role: 'voter',
    state: 'follower',
    leader: { address: leader.address },
    servers: { length: 3 },
  });
  await third.process.kill();
  await shows(t, first, ['no_spare_voter']);
  const flags = ['--engine', 'wa-sqlite', '--moves', 'auto'];
  await cluster.start(third, ['--backup-to', await temporaryDirectory(t), ...flags]);
  const differing = await shows(t, second, ['settings_differ']);
  t.match(differing, /--engine is sqlite-wasm on .*; wa-sqlite on/);
  t.match(differing, /--moves auto is not set on .*; set on/);
  t.match(
    differing,
    `--backup-to is not set on ${first.address}, ${second.address}; set on ${third.address}`,
  );
  await Promise.all([second.process.kill(), third.process.kill()]);
  t.match(await shows(t, first, ['no_leader']), /^next: nothing can be written: start /m);
  const cause = 'an election needs 2 of 3 voters, and this server reaches 1: start ';
  await until(
    async () => (await cluster.status(first)).noLeaderBecause?.includes(cause) === true,
    () => cause,
  );
  const { code, out } = await dqlited(['status', '--json', '--data-dir', first.directory]);
  t.equal(code, 0);
  t.match(JSON.parse(out).conditions, [{ name: 'no_leader', severity: 'critical' }]);

  await t.test('the lost voters come back empty', nightlyOnly, async () => {
    // These have begun to join, as servers do that come back before the leader is missed.
    const joining = [second, third].map(({ directory, process }) => {
      const place = { directory: `${directory}-new`, id: 'generated', port: process.port };
      const { ready, server } = cluster.launch(place, ['--join', first.address]);
      ready.catch(() => {});
      return server;
    });
    await until(
      async () =>
        /have lost their data/.test(
          clusterText(await askControl(first.directory, 'overview', 30_000)),
        ),
      () => 'the status says that the joining servers are empty',
    );
    await Promise.all(joining.map((server) => server.kill()));

    for (const { directory, id, process } of [second, third]) {
      rmSync(directory, { recursive: true });
      const place = { directory, id, port: process.port };
      cluster.launch(place, ['--cluster', cluster.addresses.join()]).ready.catch(() => {});
    }
    await followAdvice('no_leader', 'recover', first, async (run) => {
      const [example] = (await run()).match(/dqlited recover \/var\/lib\/dqlited$/m);
      await first.process.kill();
      await runAsPrinted(example.replace('/var/lib/dqlited', first.directory));
      await cluster.start(first);
    });
  });
});

t.test('old servers that come back after a recovery', nightlyOnly, async (t) => {
  const cluster = await TestCluster.of(t, 3);
  const [recovered, ...old] = cluster.nodes;
  await recovered.process.kill();
  t.match(await dqlited(['recover', recovered.directory]), { code: 0 });
  await cluster.start(recovered);
  for (const node of old) {
    const text = await shows(t, node, ['cluster_split', 'no_spare_voter']);
    t.match(text, new RegExp(`${recovered.address} +voter +OTHER CLUSTER`));
    t.match(text, 'survives no loss of a voter');
    t.notMatch(text, /check the network|start it/);
  }
  await followAdvice('cluster_split', 'cluster remove', old[0]);
  await recovered.process.kill();

  await t.test('a removed server joins again as a new one', async (t) => {
    // The leader of two members makes itself the only voter, which cannot be removed.
    const kept = await cluster.leader();
    const removed = old.find((node) => node !== kept);
    const statusOf = async ({ directory }) =>
      (await dqlited(['status', '--data-dir', directory])).out;
    const remove = ['cluster', 'remove', removed.address, '--force', '-s', kept.address];
    const { code, err } = await dqlited(remove);
    t.equal(code, 0, err);
    await until(
      async () => /^next: this server was removed.* stop it/m.test(await statusOf(removed)),
      () => 'the server says that it was removed',
    );
    t.notMatch(await statusOf(removed), /cluster add/);

    await removed.process.kill();
    const added = { ...removed, id: 9, directory: `${removed.directory}-new` };
    await cluster.start(added, ['--no-bootstrap']);
    t.teardown(() => added.process.kill());
    const [add] = (await statusOf(added)).match(/dqlited cluster add [^`]+/);
    await runAsPrinted(add, { variables: [`DQLITED_DATA_DIR=${kept.directory}`] });
    await until(
      async () => (await cluster.status(added)).noLeaderBecause === undefined,
      () => 'the new server follows the leader',
    );
  });
});

t.test('standalone servers that are later given the same list', nightlyOnly, async (t) => {
  const clusters = [await TestCluster.of(t, 1), await TestCluster.of(t, 1)];
  const nodes = clusters.map(({ nodes }) => nodes[0]);
  const list = ['--cluster', nodes.map(({ address }) => address).join()];
  for (const [at, node] of nodes.entries()) {
    await node.process.kill();
    await clusters[at].start(node, list);
  }
  for (const [node, other] of [nodes, nodes.toReversed()]) {
    t.match(await shows(t, node, ['cluster_split']), `--cluster lists ${other.address}, where`);
  }
});

t.test(
  'a new server whose disk fills before it learns that it is a member',
  nightlyOnly,
  async (t) => {
    const place = await smallFileSystem(t, 40);
    if (place === undefined) return;
    const cluster = await TestCluster.of(t, 1);
    const url = `http://${cluster.addresses[0]}/app`;
    const body = 'CREATE TABLE IF NOT EXISTS t (v); INSERT INTO t VALUES (randomblob(4000000))';
    for (let i = 0; i < 14; i++) await fetch(url, { method: 'POST', body });
    const joining = await cluster.add(2, [], join(place, 'data'));
    const text = await shows(t, joining, ['disk_full', 'no_spare_voter']);
    t.match(text, new RegExp(`^2 +${joining.address} `, 'm'));
  },
);

t.test('a disk that fills up', nightlyOnly, async (t) => {
  const place = await smallFileSystem(t, 64);
  if (place === undefined) return;
  const directory = join(place, 'data');
  const daemon = await startDaemon({ directory });
  t.teardown(() => daemon.kill());
  const server = { address: daemon.address, directory };
  const post = (body: string) => fetch(`http://${daemon.address}/app`, { method: 'POST', body });
  await post('CREATE TABLE t (a)');
  await until(
    async () => /^dqlited_disk_free_bytes 49\d{6}$/m.test(await metricsOf(server)),
    () => 'the spare segments exist',
  );
  fill(join(place, 'filler'));
  await shows(t, server, ['disk_nearly_full']);
  while ((await post('INSERT INTO t VALUES (randomblob(300000))')).ok);
  t.match(
    await shows(t, server, ['disk_full']),
    /writes are not possible now[\s\S]*^next: free space/m,
  );
  rmSync(join(place, 'filler'));
  await shows(t, server, []);
});

t.test('certificates that expire, and an archive that fails', nightlyOnly, async (t) => {
  const dir = await temporaryDirectory(t);
  const [certificates, tlsDir] = [join(dir, 'dqlited-certs'), join(dir, 'tls')];
  await dqlited(['cert', 'init', '127.0.0.1', '--dir', certificates]);
  const issued = join(certificates, '127.0.0.1');
  cpSync(issued, tlsDir, { recursive: true });
  const setDays = (days: number) => writeFileSync(join(dir, 'days'), String(days));
  setDays(0);
  const archive = join(dir, "bob's archive");
  mkdirSync(archive);
  const directory = join(dir, 'data');
  const daemon = await startDaemon({
    directory,
    flags: ['--tls-dir', tlsDir, '--tls', 'optional', '--backup-to', archive],
    preload: join(import.meta.dirname, 'shifted-date.mjs'),
  });
  t.teardown(() => daemon.kill());
  const server = { address: daemon.address, directory };
  const ends = /^dqlited_certificate_expiry_timestamp_seconds\{certificate="server"\} (\d+)$/m;
  const endsInDays = (Number(ends.exec(await metricsOf(server))?.[1]) - Date.now() / 1000) / 86_400;
  t.equal(Math.round(endsInDays), 824);
  setDays(800);
  await shows(t, server, ['certificate_expiring']);
  setDays(3640);
  await shows(t, server, ['certificate_expired', 'ca_expiring']);
  setDays(3660);
  const expired = await shows(t, server, ['certificate_expired', 'ca_expired']);
  t.match(expired, /^next: .*cert rotate/m);
  t.notMatch(expired, /cert renew/);
  setDays(0);

  const handOut = () => {
    for (const name of ['ca.crt', 'tls.crt'])
      replaceFile(join(tlsDir, name), readFileSync(join(issued, name), 'utf8'));
    process.kill(daemon.processId, 'SIGHUP');
  };
  const runAndHandOut = async (run) => {
    t.match(await run({ cwd: dir }), 'Copy each tls.crt and ca.crt');
    handOut();
  };
  const storeAuthority = ({ certificate, key }) => {
    writeFileSync(join(certificates, 'ca.crt'), certificate);
    writeFileSync(join(certificates, 'ca.key'), key);
  };
  /** Gives the server a new CA and a new certificate, which are valid for so many days. */
  const install = async (caDays: number, days: number) => {
    const authority = await createAuthority(caDays);
    const holder = { name: 'server', hosts: ['127.0.0.1'], isServer: true };
    const key = publicKeyOf(readFileSync(join(issued, 'tls.key'), 'utf8'));
    storeAuthority(authority);
    writeFileSync(join(issued, 'ca.crt'), authority.certificate);
    writeFileSync(join(issued, 'tls.crt'), await signCertificate(authority, holder, key, days));
    handOut();
    await shows(t, server, [caDays < days ? 'ca_expiring' : 'certificate_expiring']);
  };
  await install(3650, 10);
  await followAdvice('certificate_expiring', 'cert renew', server, runAndHandOut);
  await install(10, 825);
  await followAdvice('ca_expiring', 'cert rotate', server, async (run) => {
    for (let i = 0; i < 3; i++) await runAndHandOut(run);
  });
  await t.test('the advice also works after the expiry', async () => {
    await install(3650, 10);
    setDays(20);
    await followAdvice('certificate_expired', 'cert renew', server, runAndHandOut);
    setDays(0);
    await install(10, 825);
    setDays(20);
    // The command runs on the real date, so it needs a CA that has really expired.
    storeAuthority(await createAuthority(0.5));
    await followAdvice('ca_expired', 'cert rotate', server, runAndHandOut);
    setDays(0);
  });
  await shows(t, server, []);

  await breakArchive(archive);
  // An idle server would notice only after its rest.
  await fetch(`http://${server.address}/app`, { method: 'POST', body: 'CREATE TABLE t (v)' });
  await shows(t, server, ['archive_failing']);
  process.kill(daemon.processId, 'SIGUSR2');
  await shows(t, server, ['archive_failing', 'archive_lagging']);
  const findsFault = (run) => t.rejects(run(), { stderr: /bob's archive cannot keep an archive/ });
  await followAdvice('archive_lagging', 'check backup', server, async (run) => {
    await findsFault(run);
    await followAdvice('archive_failing', 'check backup', server, async (run) => {
      await findsFault(run);
      rmSync(archive);
      await run();
    });
  });
});

t.test('a server that stays close to its memory limit', nightlyOnly, async (t) => {
  const directory = join(await temporaryDirectory(t), 'data');
  const daemon = await startDaemon({
    directory,
    flags: ['--memory-limit', '320MiB'],
    preload: join(import.meta.dirname, 'ballast-on-signal.mjs'),
  });
  t.teardown(() => daemon.kill());
  const server = { address: daemon.address, directory };
  await shows(t, server, []);
  process.kill(daemon.processId, 'SIGUSR2');
  t.match(await shows(t, server, ['memory_exhausted']), /^next: .*--memory-limit/m);
  process.kill(daemon.processId, 'SIGUSR2');
  await shows(t, server, []);
});
