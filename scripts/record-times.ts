/**
 * `npm run record-times` rewrites .ci/times.tsv from the last `.ci/run` of all files. A file that
 * has not passed in that run keeps its entry, and a file that no longer exists loses it.
 */
import { join } from 'node:path';
import { plansUnder } from '../test/plan.ts';
import type { RunRecord } from './runner/jobs.ts';
import { byFile, readTimes, writeTimes } from './runner/times.ts';

const root = join(import.meta.dirname, '..');
const { readRecord } = (await import(join(root, 'scripts/runner/passed-runs.mjs'))) as {
  readRecord: (root: string, run: 'run') => RunRecord | undefined;
};

const measured = byFile(Object.values(readRecord(root, 'run')?.times ?? {}));
if (measured.size === 0) {
  process.stderr.write(
    'dqlited: this checkout has no times: run .ci/run without arguments first\n',
  );
  process.exit(1);
}
const listed = readTimes();
const times = plansUnder('test').flatMap(
  ({ file }) => measured.get(file) ?? listed.get(file) ?? [],
);
writeTimes(times);
process.stdout.write(
  `.ci/times.tsv lists ${times.length} files, ${measured.size} of them measured\n`,
);
