// Plan: long

import { cpSync, rmSync } from 'node:fs';
import t from 'tap';
import { readCluster, readIdentity } from '../../../src/storage/directory/app-files.ts';
import { readOriginal } from '../../../src/storage/directory/clone-marker.ts';
import { readCommitNote } from '../../../src/storage/directory/commit-note.ts';
import { program } from '../../support/daemon.ts';
import { readMilestones } from '../../support/milestones.ts';
import { numberSetting, testSeed } from '../../support/settings.ts';
import { until } from '../../support/until.ts';
import { coveringPairs } from './pairs.ts';
import { ipOf, needsSite, Site } from './site.ts';

t.setTimeout(1800_000);

const count = numberSetting('COPY_COMBINATIONS', { short: 1, full: 1, nightly: 99 });
const seed = testSeed - 1;
const next = (n: number) => (n % 3) + 1;
const idOf = async (site: Site, n: number) => String((await readIdentity(site.dataDir(n))).id);

function copy(site: Site, from: number, to: number): void {
  rmSync(site.dataDir(to), { recursive: true, force: true });
  const filter = (path: string) => !path.endsWith('.sock');
  cpSync(site.dataDir(from), site.dataDir(to), { recursive: true, filter });
}

/** Waits until every other server's disk says that the log of server `n` has grown. */
async function untilAllSeeProgress(site: Site, n: number): Promise<void> {
  await site.work(10);
  const [id, { index }] = [await idOf(site, n), readCommitNote(site.dataDir(await site.leader()))];
  for (const other of site.running.filter((one) => one !== n)) {
    await site.until(`db${other} to see db${n} pass entry ${index}`, async () => {
      const { members } = await readMilestones(site.dataDir(other), await idOf(site, other));
      return members[id]?.index > index;
    });
  }
}

t.test('an outdated copy stays out, whoever is down', needsSite, async (t) => {
  const site = await Site.open(t, { bindsName: true });
  await site.form();
  const factors = {
    down: ['two', 'the original', 'nobody'],
    name: ['new', 'same'],
    copied: ['live', 'stopped'],
    of: ['follower', 'leader'],
    list: ['production', 'itself'],
    starts: ['first', 'last'],
  };
  for (const row of coveringPairs(factors, seed).slice(0, count)) {
    await site.untilRedundant();
    const n = row.of === 'leader' ? await site.leader() : next(await site.leader());
    const [survivor, third] = [next(n), next(next(n))];
    await untilAllSeeProgress(site, n);
    if (row.copied === 'live') site.signal(n, 'SIGSTOP');
    else await site.kill(n);
    copy(site, n, 4);
    if (row.copied === 'live') site.signal(n, 'SIGCONT');
    else site.start(n);
    await untilAllSeeProgress(site, n);

    // The survivor misses writes, which it would lose for good if the copy voted for it.
    if (row.down === 'two') await site.kill(survivor);
    await site.work(10);
    const down = { two: [n, third], 'the original': [n], nobody: [] }[row.down];
    for (const one of row.starts === 'first' ? site.running : down) await site.kill(one);
    const startOthers = (except: number[]) => {
      for (const one of [1, 2, 3]) if (![...except, ...site.running].includes(one)) site.start(one);
    };
    if (row.starts === 'last') startOthers(down);
    await site.untilStarted();
    const name = row.name === 'same' ? `db${n}.test` : 'db4.test';
    site.zone.machines = [1, 2, 3, 4];
    await site.publish();
    site.writeEtc(4, 'hosts', `${ipOf(4, 4)} ${name}`);
    // With the members in its list and its original down, the copy would be admitted in its place.
    const mayList = row.name === 'same' || (row.down === 'nobody' && row.starts === 'last');
    const list = row.list === 'itself' || !mayList ? `${name}:9001` : site.list.join();
    // Without a confirmation, a copy with a new name would not even start.
    site.start(4, [
      '--address',
      `${name}:9001`,
      '--confirm-move',
      `${name}:9001`,
      '--cluster',
      list,
    ]);
    const untilCopySays = (pattern: RegExp) =>
      until(
        () => pattern.test(site.log(4)),
        () => `${JSON.stringify(row)}\n${site.log(4)}`,
      );
    await untilCopySays(/stays out|^ready/m);
    startOthers(down);
    if (row.name === 'new') await untilCopySays(/this server is a clone/);
    const sql = ['sql', '--servers', `${ipOf(4, 4)}:9001`, '--timeout', '2000', 'app'];
    t.not((await site.run(4, program, ...sql, 'DELETE FROM t')).code, 0, JSON.stringify(row));
    startOthers([]);
    await untilCopySays(/this server is a clone/);
    // With nobody to ask, a server that has kept its name must assume that all are restarting.
    if (row.name === 'new' || row.starts === 'last') t.notMatch(site.log(4), /^ready/m);
    await site.discard(4);
    await site.untilWritable();
    for (const one of [1, 2, 3]) t.equal(await readOriginal(site.dataDir(one)), undefined);
    t.strictSame((await site.audit()).lost, []);
  }
});

t.test('a complete copy has moved, even after a crash under load', needsSite, async (t) => {
  const site = await Site.open(t, { tls: true });
  await site.form();
  site.zone.machines = [1, 2, 3, 4];
  await site.publish();
  const factors = {
    another: ['is dead', 'runs'],
    of: ['leader', 'follower'],
    list: ['itself', 'the others'],
  };
  for (const row of coveringPairs(factors, seed).slice(0, count)) {
    await site.untilRedundant();
    const leader = await site.leader();
    const from = site.running.find((n) => (n === leader) === (row.of === 'leader'));
    const others = site.running.filter((n) => n !== from);
    const to = [1, 2, 3, 4].find((n) => !site.running.includes(n));
    const start = (n: number, list: number[]) =>
      site.start(n, [
        '--address',
        `db${n}.test:9001`,
        '--confirm-move',
        `db${n}.test:9001`,
        '--cluster',
        list.map((one) => `db${one}.test:9001`).join(),
      ]);
    await untilAllSeeProgress(site, from);
    await site.kill(from);
    await site.work(5);
    if (row.another === 'is dead') await site.kill(others[0]);
    copy(site, from, to);
    start(to, row.list === 'itself' ? [to] : [to, ...others]);
    await site.untilStarted();
    await site.untilWritable();
    const members = await readCluster(site.dataDir(others[1]));
    t.ok(
      members.some(({ address }) => address === `db${to}.test:9001`),
      JSON.stringify(row),
    );
    if (row.another === 'is dead') start(others[0], [to, ...others]);
  }
  t.strictSame((await site.audit()).lost, []);
});
