/**
 * Records which test files have passed, so that a run can continue where it stopped, and a release
 * can require that all have passed. A checkout keeps the latest record of each kind of run.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** @typedef {'run' | 'nightly'} Run the name of a script in .ci/ */

/**
 * @typedef {object} RunRecord
 * @property {string} commit the commit on which the run last started or continued
 * @property {number} seed the run's TEST_SEED
 * @property {Record<string, string>} passed the commit on which each job has passed, by its name
 * @property {Record<string, import('./times.ts').Time>} [times] how long each of those jobs took
 * @property {boolean} isComplete whether every job and every check has passed
 */

/** Takes the place of a commit's hash when the working tree differs from HEAD. */
export const uncommitted = 'uncommitted';

/**
 * @param {string} root
 * @returns {string} the hash of HEAD, or `uncommitted`
 */
export function testedCommit(root) {
  const isClean = git(root, 'status', '--porcelain') === '';
  return (isClean && git(root, 'rev-parse', 'HEAD')) || uncommitted;
}

/**
 * @param {string} root
 * @param {Run} run
 * @returns {RunRecord | undefined}
 */
export function readRecord(root, run) {
  const path = recordPath(root, run);
  return existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : undefined;
}

/**
 * Replaces the record atomically, because a run may be killed at any moment.
 * @param {string} root
 * @param {Run} run
 * @param {RunRecord} record
 */
export function writeRecord(root, run, record) {
  const path = recordPath(root, run);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(`${path}.${process.pid}`, `${JSON.stringify(record, undefined, 2)}\n`);
  renameSync(`${path}.${process.pid}`, path);
}

/**
 * @param {string} root
 * @param {readonly Run[]} runs
 * @returns {string | undefined} why the checkout may not be released, or undefined if it may
 */
export function releaseObstacle(root, runs = ['run', 'nightly']) {
  const commit = testedCommit(root);
  if (commit === uncommitted) return 'a release is a commit: commit the changes first';
  const missing = runs.filter((run) => !hasPassed(root, run, commit));
  if (missing.length === 0) return undefined;
  const scripts = missing.map((run) => `.ci/${run}`).join(' and ');
  return `commit ${commit.slice(0, 8)} must first pass ${scripts} in this checkout`;
}

/**
 * Every file of `.ci/run` must have passed on the commit itself. The nightly run takes hours, so it
 * also counts if it began on an ancestor and was continued on the commit.
 * @type {(root: string, run: Run, commit: string) => boolean}
 */
function hasPassed(root, run, commit) {
  const record = readRecord(root, run);
  if (!record?.isComplete || record.commit !== commit) return false;
  const isAncestor = (one) => git(root, 'merge-base', '--is-ancestor', one, commit) !== undefined;
  const commits = [...new Set(Object.values(record.passed))];
  return commits.every((one) => one === commit || (run === 'nightly' && isAncestor(one)));
}

/** @type {(root: string, run: Run) => string} */
function recordPath(root, run) {
  // Unlike node_modules, git's directory survives `npm ci`.
  const directory = git(root, 'rev-parse', '--absolute-git-dir');
  return join(directory ?? join(root, 'node_modules/.cache'), 'passed-runs', `${run}.json`);
}

/** @type {(cwd: string, ...args: string[]) => string | undefined} */
function git(cwd, ...args) {
  const { status, stdout } = spawnSync('git', args, { cwd, encoding: 'utf8' });
  return status === 0 ? stdout.trim() : undefined;
}
