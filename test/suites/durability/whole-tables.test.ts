// Plan: long

import { join } from 'node:path';
import t from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';
import { numberSetting, sampleOf, testSeed } from '../../support/settings.ts';
import { changeWholeTables } from './whole-tables.ts';

// This test runs statements that change whole tables, while it kills the server.
// `bench/whole-tables.ts` runs the same scenario at any database size, and prints each statement's
// resource usage.
const kills = numberSetting('WHOLE_KILLS', 1);
const megabytes = numberSetting('WHOLE_MEGABYTES', { short: 3, full: 3, nightly: 20 });
const seed = testSeed;
const statements = ['import', 'UPDATE', 'CREATE INDEX', 'VACUUM'];
// The import comes last, because large-import.test.ts interrupts one too.
const killed = sampleOf('WHOLE_KILLED', ['UPDATE', 'VACUUM', 'CREATE INDEX', 'import'], 1);

t.setTimeout(300_000);

t.test('an import, UPDATE, CREATE INDEX and VACUUM happen as a whole or not at all', async (t) => {
  t.comment(`TEST_SEED=${seed}`);
  const figures = await changeWholeTables({
    megabytes,
    // Make the database larger than the server's memory.
    memory: `${Math.floor(0.8 * megabytes)}MiB`,
    servers: 1,
    kills,
    spared: statements.filter((name) => !killed.includes(name)),
    seed,
    directory: join(await temporaryDirectory(t), 'run'),
    progress: (line) => t.comment(line),
  });
  t.same(
    figures.map(({ name, startMs }) => [name, startMs.length]),
    statements.map((name) => [name, killed.includes(name) ? kills : 0]),
  );
});
