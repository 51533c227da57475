// Plan: long

/** Runs busy-run.ts on real servers. `UNDO_PROGRAM` selects another `dqlited` executable. */
import { execFile } from 'node:child_process';
import { findArchives } from '../../src/archive/format/find-archive.ts';
import { dqlited } from '../support/command-line.ts';
import { directoryUntilExit } from '../support/daemon.ts';
import { numberSetting, testSeed, textSetting } from '../support/settings.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { BusyRun } from './busy-run.ts';

const count = numberSetting('UNDO_RUNS', { short: 5, full: 5, nightly: 100 });
const serverCount = numberSetting('UNDO_SERVERS', 3);
const firstSeed = testSeed;
const otherProgram = textSetting('UNDO_PROGRAM', '') || undefined;
/** These run side by side. A snapshot follows, so that the next commands have less to replay. */
const batchSize = 5;

process.setMaxListeners(4 * batchSize);

const archive = directoryUntilExit();
const totals = {
  undone: 0,
  'partly undone': 0,
  refused: 0,
  wrong: 0,
  writes: 0,
  'rows recreated in one transaction': 0,
  'shared commits': 0,
};
const wrong = [];

function command(...args) {
  if (otherProgram === undefined) return dqlited(args);
  return new Promise((resolve) => {
    execFile(otherProgram, args, (error, out, err) =>
      resolve({ code: error?.code ?? 0, out, err }),
    );
  });
}

/** Waits until the archive has a write from after the time that this returns. */
async function archivedTime(servers) {
  const timeMs = Date.now();
  await until(
    () => Date.now() > timeMs + 1,
    () => 'the clock advances',
  );
  await dqlited(['sql', ...servers, 'clock', `PRAGMA user_version = ${timeMs % 1e9}`]);
  const hasWrite = async () => {
    const [found] = await findArchives({ to: archive, environment: {} });
    return found !== undefined && (await (await found.newestTimeline()).end()).timeMs > timeMs;
  };
  await until(hasWrite, () => 'the archive has every write');
  return new Date(timeMs).toISOString();
}

async function runBatch({ addresses }, runs) {
  const servers = ['--servers', addresses.join()];
  const since = new Date().toISOString();
  await Promise.all(runs.map((run) => run.write(addresses)));
  const period = ['--since', since, '--until', await archivedTime(servers)];
  const finish = async (run) => {
    const { out } = await command('history', run.name, '--from', archive, '--json', ...period);
    const commits = out
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
    const { err, problems, verdict } = await run.undo(commits, (range, flags) =>
      command('undo', run.name, range, '--from', archive, ...servers, '--yes', ...flags),
    );
    totals[problems.length > 0 ? 'wrong' : verdict]++;
    totals['rows recreated in one transaction'] += run.recreatedCount;
    totals.writes += run.events.length;
    totals['shared commits'] += commits.filter(({ transactions }) => transactions > 1).length;
    if (problems.length > 0) {
      wrong.push({ seed: run.seed, err, problem: problems[0] });
      process.stdout.write(`# wrong: ${JSON.stringify(wrong.at(-1))}\n`);
    }
    await run.own.exec('BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT');
    run.close();
  };
  await Promise.all(runs.map(finish));
  await command('backup', 'snapshot', ...servers);
}

const teardowns = [];
try {
  const flags = ['--backup-to', archive, '--backup-interval', '100', '--busy-timeout', '60000'];
  // A statement on an SQL thread never shares its commit, and a slow machine moves most of them there.
  flags.push('--sql-threads', '0');
  const cluster = await TestCluster.empty({ teardown: (step) => teardowns.unshift(step) }, flags);
  cluster.command = otherProgram;
  await cluster.populate(serverCount);
  for (let done = 0; done < count; done += batchSize) {
    const length = Math.min(batchSize, count - done);
    await runBatch(
      cluster,
      Array.from({ length }, (_, at) => new BusyRun(firstSeed + done + at)),
    );
    process.stdout.write(`# after ${done + length} runs: ${JSON.stringify(totals)}\n`);
  }
} finally {
  for (const step of teardowns) await step();
}

// Imported last, so that tap's timeout does not limit the size of the run.
const { default: t } = await import('tap');

t.test('an undo keeps every write outside the selected changes, or changes nothing', async (t) => {
  t.strictSame(wrong, []);
  t.ok(totals.undone > 0 && totals['shared commits'] > 0, JSON.stringify(totals));
});
