/**
 * Measures what a DNS outage adds to a failover, in pairs of runs on one cluster with TLS. As root:
 *
 *     node --import=tsx test/suites/network/outage-figures.ts
 */
import { numberSetting } from '../../support/settings.ts';
import { Site } from './site.ts';

const pairs = numberSetting('OUTAGE_PAIRS', 8);
const teardowns: (() => unknown)[] = [];

/** Kills the leader. Returns the client's pause, and the time until both survivors take writes. */
async function failOver(site: Site, isSilent: boolean) {
  await site.setDns({ isSilent });
  await site.work(30);
  const leader = await site.leader();
  await site.application('resetPause');
  const killedAt = performance.now();
  await site.kill(leader);
  await site.untilWritable();
  const everywhereMs = Math.round(performance.now() - killedAt);
  const { longestPauseMs: clientMs } = await site.application('load');
  await site.setDns({});
  site.start(leader);
  await site.untilWritable();
  await site.untilRedundant();
  // The lookups of an outage end with the resolver's next try, after 5 s.
  await site.work(isSilent ? 100 : 30);
  return { clientMs, everywhereMs };
}

function summary(values: number[]): string {
  const sorted = values.toSorted((a, b) => a - b);
  const median = (sorted[(sorted.length - 1) >> 1] + sorted[sorted.length >> 1]) / 2;
  return `${median} (${sorted[0]} to ${sorted.at(-1)})`;
}

try {
  const site = await Site.open({ teardown: (run) => teardowns.push(run) }, { tls: true });
  await site.form();
  await site.work(30);
  const runs = [];
  while (runs.length < pairs) runs.push([await failOver(site, false), await failOver(site, true)]);
  process.stdout.write(`median (range) of ${pairs} pairs, in ms\n`);
  for (const [key, name] of [
    ['clientMs', "the client's pause"],
    ['everywhereMs', 'until every server takes writes'],
  ]) {
    const [prompt, silent] = [0, 1].map((at) => summary(runs.map((pair) => pair[at][key])));
    const added = summary(runs.map(([control, outage]) => outage[key] - control[key]));
    process.stdout.write(`${name}: prompt DNS ${prompt}, silent DNS ${silent}, added ${added}\n`);
  }
} finally {
  for (const run of teardowns) await run();
}
