import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import t from 'tap';
import { planted } from '../sim/plant.ts';
import { ciOnly } from '../support/settings.ts';
import { archiveBugs } from './planted-bugs.ts';

t.setTimeout(900_000);

t.test('the source still holds the text that each planted bug replaces', (t) => {
  for (const bug of Object.values(archiveBugs)) planted(bug);
  t.end();
});

t.test('tests with the simulated bucket find the planted bugs', ciOnly, async (t) => {
  for (const [name, { seed }] of Object.entries(archiveBugs)) {
    const script = join(import.meta.dirname, 'planted-entry.ts');
    const child = spawn(process.execPath, ['--import=tsx', script, name], {
      stdio: ['ignore', 'pipe', 'inherit'],
      // biome-ignore lint/style/noProcessEnv: the test in the new process reads its settings there
      env: { ...process.env, ARCHIVE_SEED: String(seed), ARCHIVE_SEEDS: '1' },
    });
    let report = '';
    child.stdout.on('data', (chunk) => {
      report += chunk;
    });
    await once(child, 'close');
    t.match(report, /^not ok/m, name);
  }
});
