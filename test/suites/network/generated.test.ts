// Plan: long, parts 4

// Operates a cluster under every pair of network conditions.
import t from 'tap';
import { isInThisPart, numberSetting, sampleOf, testSeed } from '../../support/settings.ts';
import { coveringPairs } from './pairs.ts';
import { hostNumbers, ipOf, needsSite, Site } from './site.ts';

t.setTimeout(4 * 3600_000);

const factors = {
  tls: [true, false],
  families: [[4], [6], [4, 6]],
  oneName: [true, false],
  dns: ['prompt', 'slow', 'stale', 'failing', 'silent'],
  firstAddress: ['refuses', 'silent'],
  bindsName: [true, false],
} as const;

/** A slow lookup takes longer than any attempt to connect between servers may. */
const faults = { slow: { delayMs: 3500 }, failing: { fails: true }, silent: { isSilent: true } };
/** These take over a second, after which no earlier answer of DNS counts as fresh. */
const writesPerStep = 25;

const all = coveringPairs(factors, testSeed - 1);
const count = numberSetting('NETWORK_COMBINATIONS', { short: 1, full: 1, nightly: all.length });
const first = numberSetting(
  'NETWORK_FIRST',
  count < all.length ? (testSeed - 1) % (all.length - count + 1) : 0,
);
const pausesMs: number[] = [];

for (const [index, row] of [...all.entries()].slice(first, first + count)) {
  if (!isInThisPart(index)) continue;
  t.test(`NETWORK_FIRST=${index}: ${JSON.stringify(row)}`, needsSite, async (t) => {
    const site = await Site.open(t, row);
    if (row.dns === 'slow') site.lengthenDnsTimeouts();
    const breakDns = () => site.setDns(faults[row.dns] ?? {});
    const register = () => (row.dns === 'stale' ? undefined : site.publish());
    // No server can find a new address without DNS, so outages end. Slowness does not.
    const repairDns = async () => {
      await site.publish();
      if (row.dns !== 'slow') await site.setDns({});
    };
    const hasTried = (n: number) => /waiting|stays out|^ready/m.test(site.log(n));
    const bringUp = async (n: number, what: string) => {
      const others = site.running;
      await register();
      await breakDns();
      site.start(n);
      await site.until(`db${n} to try`, () => hasTried(n));
      await site.work(writesPerStep);
      await site.untilWritable(others);
      await repairDns();
      await site.untilStarted();
      await site.untilWritable();
      await site.untilRedundant();
      t.comment(
        `${what}; longest pause so far ${(await site.application('load')).longestPauseMs} ms`,
      );
    };

    site.zone.dead = hostNumbers[row.firstAddress];
    await register();
    await breakDns();
    for (const n of [1, 2, 3]) site.start(n);
    await site.until('the servers to try', () => site.running.every(hasTried));
    await repairDns();
    await site.startLoad();
    await site.untilRedundant();
    // Only now, because founders must wait for an address that may be a server with data.
    site.zone.deadInShared = true;
    await site.publish();
    const { output } = await site.run(1, 'getent', 'ahosts', 'db2.test');
    t.equal(
      output.split(' ')[0],
      ipOf(row.families.at(-1), site.zone.dead),
      'the dead address is first',
    );
    await site.work(writesPerStep);

    await breakDns();
    await site.work(writesPerStep);
    const leader = await site.leader();
    const renumbered = (leader % 3) + 1;
    const emptied = (renumbered % 3) + 1;
    const steps = [
      async () => {
        await site.kill(leader);
        await site.untilWritable();
        await bringUp(leader, 'lost the leader');
      },
      async () => {
        await site.kill(renumbered);
        await site.renumber(renumbered);
        await bringUp(renumbered, 'renumbered a server');
      },
      async () => {
        await site.kill(emptied);
        site.loseDisk(emptied);
        await bringUp(emptied, 'replaced a disk');
      },
      async () => {
        site.zone.machines.push(4);
        await bringUp(4, 'added a server');
      },
    ];
    // Each step starts another server, so only the nightly run takes them.
    for (const step of sampleOf('NETWORK_STEPS', steps, 0)) await step();

    const { acknowledged, lost } = await site.audit();
    const { longestPauseMs } = await site.application('load');
    t.strictSame(
      lost,
      [],
      `${acknowledged} writes are kept; the longest pause was ${longestPauseMs} ms`,
    );
    pausesMs.push(longestPauseMs);
  });
}

t.test('summary', needsSite, async (t) => {
  t.ok(
    pausesMs.length,
    `${pausesMs.length} of ${all.length} combinations, longest pause ${Math.max(...pausesMs)} ms`,
  );
});
