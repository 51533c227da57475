/** Finds out from git what "the change" is, for the selection of mutants. */
import { spawnSync } from 'node:child_process';

/** The differences between a base commit and the working tree. */
export interface Change {
  /** Says what the base is, such as `since 6974d6b0, where this branch left origin/main`. */
  readonly description: string;
  /** The numbers of the added and modified lines of each file that differs. */
  readonly lines: ReadonlyMap<string, readonly number[]>;
}

/** Without a base, the change consists of the commits in this many hours before HEAD. */
const recentHours = 24;

/**
 * Returns the change since `base`. The default is the commit at which this branch left its upstream
 * branch. On that branch itself, where nothing says which commits are new, it is a day ago.
 * @throws Error if `base` is not an ancestor or a relative of HEAD
 */
export function changeIn(root: string, base?: string): Change {
  const git = (...args: string[]): string => {
    const options = { cwd: root, encoding: 'utf8', maxBuffer: 1 << 30 } as const;
    const { status, stdout } = spawnSync('git', ['-c', 'core.quotePath=off', ...args], options);
    return status === 0 ? stdout.trim() : '';
  };
  const since = (commit: string, why: string): Change => ({
    description: `since ${commit.slice(0, 8)}, ${why}`,
    lines: changedLines(
      git('diff', '--unified=0', '--no-color', '--no-prefix', '-M', commit, '--'),
    ),
  });

  if (base) {
    const commit = git('merge-base', base, 'HEAD');
    if (!commit) throw new Error(`the base "${base}" is not a commit of this history`);
    return since(commit, 'the given base');
  }
  const head = git('rev-parse', 'HEAD');
  if (!head) return { description: 'unknown outside a git repository', lines: new Map() };
  for (const upstream of ['@{upstream}', 'origin/HEAD']) {
    const commit = git('merge-base', upstream, 'HEAD');
    if (!commit || commit === head) continue;
    return since(commit, `where this branch left ${git('rev-parse', '--abbrev-ref', upstream)}`);
  }
  // Count from the time of HEAD, so that a commit always gets the same selection.
  const start = Number(git('log', '-1', '--format=%ct')) - recentHours * 3600;
  const before = git('rev-list', '-1', '--first-parent', `--min-age=${start}`, 'HEAD');
  if (before) return since(before, `${recentHours} hours before HEAD`);
  return since(git('rev-list', '-1', '--max-parents=0', 'HEAD'), 'the first commit');
}

function changedLines(diff: string): Map<string, number[]> {
  const files = new Map<string, number[]>();
  for (const section of diff.split(/^diff --git /m).slice(1)) {
    const [header = '', ...hunks] = section.split(/^@@ /m);
    const lines = hunks.flatMap((hunk) => {
      const [, first, count = 1] = /\+(\d+)(?:,(\d+))?/.exec(hunk) ?? [];
      return Array.from({ length: Number(count) }, (_, index) => Number(first) + index);
    });
    const [, from, to] = /^rename from (.*)\nrename to (.*)$/m.exec(header) ?? [];
    // Unless the file was renamed, the first line has its path twice.
    const paths = header.slice(0, header.indexOf('\n'));
    if (from !== undefined) files.set(from, []);
    files.set(to ?? paths.slice(0, (paths.length - 1) / 2), lines);
  }
  return files;
}
