// Plan: long

import t from 'tap';
import { errorLines, program } from '../../support/daemon.ts';
import { numberSetting, testSeed, textSetting } from '../../support/settings.ts';
import { Clients } from './clients.ts';
import { Generator } from './generator.ts';
import { Site } from './site.ts';
import { Sweeper } from './sweeper.ts';
import { World } from './world.ts';

t.setTimeout(4 * 3_600_000);

const executable = textSetting('LIFETIME_PROGRAM', program);
const seeds = numberSetting('LIFETIME_SEEDS', { short: 1, full: 1, nightly: 5 });
const rounds = numberSetting('LIFETIME_ROUNDS', { short: 1, full: 1, nightly: 3 });
const sweeps = numberSetting('LIFETIME_SWEEPS', { short: 1, full: 1, nightly: 3 });

for (let seed = testSeed; seed < testSeed + seeds; seed++) {
  t.test(`no answer holds a predecessor's value or a deleted row, with seed ${seed}`, async (t) => {
    const world = new World(await Site.start(t, executable), seed);
    const clients = new Clients(world);
    const sweeper = new Sweeper(world);
    t.teardown(() => clients.close());
    await new Generator(world, clients, sweeper)
      .run(rounds, sweeps)
      .catch((error) => t.error(error));

    for (const [kind, places] of Object.entries(world.findings)) {
      for (const [place, example] of Object.entries(places))
        t.comment(`${kind}: ${place}: ${example}`);
    }
    t.strictSame(
      world.site.cluster.nodes.flatMap(({ process }) => errorLines(process)),
      [],
      'no server logs an error',
    );
    t.strictSame(Object.keys(world.findings), [], 'nothing is found');
    t.strictSame(
      [...sweeper.blindProbes, ...clients.silentRoutes],
      [],
      'the probes see live markers',
    );
    t.ok(clients.lateWriteCount > 0, 'sessions write to the successors of their databases');
    t.comment(`${sweeper.answerCount} answers to ${sweeper.probes.length} probes`);
    if (!t.passing())
      for (const [at, step] of world.steps.entries()) t.comment(`step ${at + 1}: ${step}`);
  });
}
