/** Records which complete test runs a commit has passed, so that a release can require them. */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** @typedef {'run' | 'nightly'} Run the name of a script in .ci/ */

/**
 * @param {string} root
 * @returns {string | undefined} the hash of HEAD, or undefined outside a git repository
 */
export function headCommit(root) {
  return git(root, 'rev-parse', 'HEAD');
}

/**
 * @param {string} root
 * @returns {string | undefined} the hash of HEAD, unless there are uncommitted changes
 */
export function cleanCommit(root) {
  return git(root, 'status', '--porcelain') === '' ? headCommit(root) : undefined;
}

/**
 * Records the outcome of a complete run. A failure cancels an earlier pass.
 * @param {string} root
 * @param {string} commit
 * @param {Run} run
 * @param {boolean} isPass
 */
export function recordRun(root, commit, run, isPass) {
  const path = recordPath(root, commit, run);
  mkdirSync(dirname(path), { recursive: true });
  if (isPass) writeFileSync(path, '');
  else rmSync(path, { force: true });
}

/**
 * @param {string} root
 * @returns {string | undefined} why the checkout may not be released, or undefined if it may
 */
export function releaseObstacle(root) {
  const commit = cleanCommit(root);
  if (commit === undefined) return 'a release is a commit: commit the changes first';
  const missing = ['run', 'nightly'].filter((run) => !existsSync(recordPath(root, commit, run)));
  if (missing.length === 0) return undefined;
  const scripts = missing.map((run) => `.ci/${run}`).join(' and ');
  return `commit ${commit.slice(0, 8)} must first pass ${scripts} in this checkout`;
}

/** @type {(root: string, commit: string, run: string) => string} */
function recordPath(root, commit, run) {
  // Unlike node_modules, git's directory survives `npm ci`.
  return join(
    git(root, 'rev-parse', '--absolute-git-dir') ?? root,
    'passed-runs',
    `${commit}-${run}`,
  );
}

/** @type {(cwd: string, ...args: string[]) => string | undefined} */
function git(cwd, ...args) {
  const { status, stdout } = spawnSync('git', args, { cwd, encoding: 'utf8' });
  return status === 0 ? stdout.trim() : undefined;
}
