// Plan: long, both-nodes, downloads

// Runs the same programs directly and under `dqlited run`. They may differ only as the reference says.
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual, promisify } from 'node:util';
import t from 'tap';
import { root } from '../suites/docs/page.ts';
import { daemonFor, program, temporaryDirectory } from '../support/daemon.ts';
import { outside } from '../support/outside.ts';
import { numberSetting, sampleOf, testSeed } from '../support/settings.ts';

t.setTimeout(3600_000);

/** Every run catches all signals. This limits the cases that each need a program of their own. */
const count = numberSetting('DIRECT_CASES', { short: 2, full: 2, nightly: 64 });
const seed = testSeed;
const { SIGINT, SIGSTOP, SIGTSTP } = constants.signals;
const generated = (make: (at: number) => number) =>
  Array.from({ length: count }, (_, at) => make(seed + at));
const plan = {
  signals: [...new Set([SIGINT, SIGSTOP, SIGTSTP, 33, ...generated((n) => ((n * 39) % 64) + 1)])],
  codes: [130, ...generated((n) => (n * 125) % 256)],
  seeds: generated((n) => n),
};

/**
 * Returns the topics of each row of the table. A row covers the signals and variables that its first
 * cell names as code, and otherwise for the text of that cell.
 */
function documentedDifferences(): string[][] {
  const page = readFileSync(join(root, 'docs/reference/run.md'), 'utf8');
  const [, table] = /^### Differences from a direct start\n.*?^\|-.*?\n(.*?)\n\n/ms.exec(page);
  const topicOf = ([, name]: string[]) => {
    const signal = constants.signals[name] ?? Number(name);
    return signal ? `signal ${signal}` : `variable ${name}`;
  };
  return table.split('\n').map((row) => {
    const cell = row.split('|')[1].trim();
    return cell.includes('`') ? [...cell.matchAll(/`(\w+)`/g)].map(topicOf) : [cell];
  });
}

async function observe(...prefix: string[]) {
  const cwd = await temporaryDirectory(t);
  const args = [join(import.meta.dirname, 'caller.py'), JSON.stringify(plan), ...prefix];
  const options = { cwd, maxBuffer: 2 ** 26 };
  return JSON.parse((await promisify(execFile)(...outside('python3', args), options)).stdout);
}

const { address } = await daemonFor(t);
const direct = await observe();

const kinds = { plain: [], leased: ['--exclusive', '--lease=1h'] };
for (const [name, flags] of sampleOf('RUN_KINDS', Object.entries(kinds), 1)) {
  await t.test(`a ${name} run differs from a direct one as documented`, async (t) => {
    const run = [program, 'run', '--servers', address, `--map=app.db=${name}{}`, ...flags, '--'];
    const launched = await observe(...run);
    const rows = documentedDifferences();
    const differs = (topic: string) => !isDeepStrictEqual(launched[topic], direct[topic]);
    for (const topic of Object.keys({ ...direct, ...launched })) {
      if (!rows.flat().includes(topic)) t.strictSame(launched[topic], direct[topic], topic);
    }
    for (const topics of rows) t.ok(topics.some(differs), `the row "${topics[0]}" is still true`);
  });
}
