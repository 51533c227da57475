// Plan: long

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { numberSetting } from '../support/settings.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { opener, promises } from './promises.ts';

const rounds = numberSetting('KILLED_LEADERS', { short: 1, full: 1, nightly: 10 });
/**
 * The number of steps that each workload must complete after one server kill and before the next,
 * to show that it still works.
 */
const stepCount = 3;
/** The pause between a workload's steps, so that read-only workloads do not starve the others. */
const pauseMs = numberSetting('STEP_PAUSE_MS', { short: 50, full: 50, nightly: 5 });

t.setTimeout(60_000 + rounds * 20_000);

t.test('the documentation still makes these promises', async (t) => {
  const pages = ['client.md', 'drizzle.md'].map((name) =>
    readFileSync(join(import.meta.dirname, '../../docs/guides', name), 'utf8'),
  );
  const text = pages.join('').replace(/\s+/g, ' ');
  for (const sentence of Object.keys(promises)) t.ok(text.includes(sentence), sentence);
});

t.test('they hold while leaders are killed', async (t) => {
  const cluster = await TestCluster.of(t, 3);
  const open = opener(cluster.addresses, (close) => t.teardown(close));
  const observer = await open();
  let told = (await cluster.leader()).address;
  observer.on('leader', (address) => {
    told = address;
  });
  const works = await Promise.all(
    Object.entries(promises).map(async ([sentence, begin]) => ({
      sentence,
      ...(await begin(open)),
    })),
  );
  let isOver = false;
  const steps = works.map(() => 0);
  const running = works.map(async ({ step }, at) => {
    for (; !isOver; steps[at] = (steps[at] ?? 0) + 1) {
      await step();
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
  });
  // Suppress unhandled rejections for now. Failures are reported at the end of the test.
  for (const one of running) one.catch(() => {});

  const goOn = async (round: number) => {
    const before = [...steps];
    await until(
      () => steps.every((count, at) => count >= (before[at] ?? 0) + stepCount),
      () => `every program goes on after ${round} deaths: ${before} to ${steps}`,
    );
  };
  await goOn(0);
  for (let round = 1; round <= rounds; round++) {
    const leader = await cluster.leader();
    // Every fifth round kills all servers at once.
    const killed = round % 5 === 0 ? cluster.nodes : [leader];
    await Promise.all(killed.map((node) => node.process.kill()));
    await Promise.all([goOn(round), ...killed.map((node) => cluster.start(node))]);
  }
  isOver = true;
  await Promise.all(running);

  for (const { done, mistakes, sentence } of works) {
    t.comment(`${done()}: ${sentence}`);
    t.strictSame((await mistakes()).slice(0, 5), [], sentence);
  }
  await observer.query('SELECT 1').value();
  t.equal(told, (await cluster.leader()).address, 'the event names the leader');
});
