/** `npm run soak` runs a cluster under load and faults for hours. `--help` lists the options. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Command, InvalidArgumentError } from 'commander';
import { duration } from '../../../src/settings/setting-kinds.ts';
import { directoryUntilExit } from '../../support/daemon.ts';
import { lastingPort } from '../../support/ports.ts';
import { describeTrend, minutes, pageOf } from './report.ts';
import { trendsOf } from './resources.ts';
import { Servers } from './servers.ts';
import { Soak } from './soak.ts';

/** Growth fails only a run of this length. In a shorter one, the log and caches are still filling. */
const minJudgedMs = 60 * 60_000;

const program = new Command('npm run soak --')
  .description(
    'Runs three servers under a light load and repeated faults, checks every acknowledged write, ' +
      'and plots their resources. Exits with 1 if a check fails, or if a resource grows in the ' +
      'second half of a run of an hour or more.',
  )
  .argument('[duration]', 'how long the load runs, such as 10min (default: 2h)', timeOf)
  .option('--fault-every <time>', 'the pause between two faults (default: 3min)', timeOf)
  .option('--databases <n>', 'the number of small databases', wholeNumber, 1000)
  .option('--seed <n>', 'the seed of the faults and of the load', wholeNumber, 1)
  .option('--port <n>', 'the first of three ports on 127.0.0.1 (default: free ones)', wholeNumber)
  .option('--output <directory>', 'where the report and the logs go', 'bench/results/soak')
  .parse();
const { faultEvery = 180_000, databases, seed, port, output } = program.opts();
const durationMs = program.processedArgs[0] ?? 2 * 3_600_000;

mkdirSync(output, { recursive: true });
const base = directoryUntilExit();
const ports = [];
for (const index of [0, 1, 2]) ports.push(port === undefined ? await lastingPort() : port + index);
const servers = await Servers.start(base, ports, output).catch(({ message }) =>
  program.error(`error: ${message}`),
);
const sizes = { durationMs, faultIntervalMs: faultEvery, databaseCount: databases };
const soak = new Soak(servers, { ...sizes, seed, base, output, say });

// An interrupt, or a server that logs an internal error, ends the run with a report too.
const interrupted = new Promise<never>((_, reject) => {
  process.on('uncaughtException', reject);
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
    process.removeAllListeners(signal).on(signal, () => reject(new Error(`received ${signal}`)));
  }
});
say(`The servers are running. Their logs and the report go to ${resolve(output)}`);
const failure = await Promise.race([soak.run(), interrupted]).catch((error) => error);
await servers.close();

const { samples, marks, ledger, restoreCount, workload } = soak;
const trends = failure ? [] : trendsOf(samples, durationMs);
const growing = trends.filter(({ grows }) => grows);
const isJudged = durationMs >= minJudgedMs;
const failedCalls = [...workload.failures].map(([code, count]) => `${count} ${code}`).join(', ');
const { createdCount = 0, droppedCount = 0 } = workload.turnover ?? {};
const peaks = servers.all.map(
  ({ name }) => `${name} ${servers.peakMemory.get(name).toFixed()} MiB`,
);
const memoryTrends = trends.filter(({ resource, grows }) => resource === 'memory' && !grows);
const summary = [
  `A run of ${minutes(durationMs)} minutes, seed ${seed}, ${databases} small databases, ${marks.length} faults.`,
  `${ledger.acknowledgedCount} acknowledged writes, ${restoreCount} restores. Failed calls: ${failedCalls || 'none'}.`,
  `${createdCount} tenants with feeds were created, and ${droppedCount} dropped.`,
  `Peak memory: ${peaks.join(', ')}.`,
  ...memoryTrends.map((trend) => `Level: memory of ${trend.line}, ${describeTrend(trend)}.`),
  ...growing.map((trend) => `Grows: ${trend.resource} of ${trend.line}, ${describeTrend(trend)}.`),
  verdict(),
];
const page = resolve(join(output, 'report.html'));
writeFileSync(page, pageOf({ durationMs, summary, samples, marks, trends }));
writeFileSync(join(output, 'samples.json'), JSON.stringify({ samples, marks }));
for (const line of [`The plots are in ${page}`, ...summary]) say(line);
// After a failure, clients may still be waiting for the servers.
process.exit(failure || (isJudged && growing.length > 0) ? 1 : 0);

function verdict(): string {
  if (failure) return `FAILED: ${failure.message}`;
  if (!isJudged) return 'Passed: nothing was lost. Only a run of an hour or more can judge growth.';
  if (growing.length === 0) return 'Passed: nothing was lost, and no resource grows.';
  return 'FAILED: nothing was lost, but a resource grows in the second half.';
}

function timeOf(text: string): number {
  const reading = duration(5000, 7 * 86_400_000).read(text);
  if ('value' in reading) return reading.value;
  throw new InvalidArgumentError(`It must be ${reading.expected}.`);
}

function wholeNumber(text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new InvalidArgumentError('It must be a positive integer.');
  return Number(text);
}

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}
