/**
 * Reads the tag with which a test file says when and how it runs. The tag is one comment at the top
 * of the file, with clauses that are separated by commas:
 *
 *     // Plan: long 40s, nightly 3x200s, covers src/raft src/storage, alone
 *
 * A file without a tag is a short test. Times are rough, and are those of a CI run on two CPUs.
 *
 * | clause           | meaning                                                                    |
 * |------------------|----------------------------------------------------------------------------|
 * | `short 10s`      | Every run includes the file, also `npm test`.                              |
 * | `always 40s`     | Every CI run includes the file.                                            |
 * | `long 40s`       | CI includes the file if the change touches what it covers, and in turns.   |
 * | `nightly 200s`   | `.ci/nightly` runs the file, and CI does so in turns. Beside one of the    |
 * |                  | clauses above, this is the time that the file takes at its nightly size.   |
 * | `nightly 3x200s` | The same, in three parts (see `isInThisPart`).                             |
 * | `no-turns`       | CI takes no turns at the nightly size, which is too large for its budget.  |
 * | `covers PATH...` | What the file tests, besides its own directory and that one's twin in src. |
 * | `alone`          | No other file runs in parallel, because this one waits for low-priority    |
 * |                  | work, which other tests would starve inside a cgroup.                      |
 * | `own-process`    | The file changes or measures its process (see `sharedDirectories`).        |
 * | `both-nodes`     | CI runs it on the oldest supported Node.js, and on the one that we ship.   |
 * | `real-clock`     | The file runs in real time instead of on the test clock.                   |
 * | `downloads`      | It may download packages, and so may need NODE_EXTRA_CA_CERTS.             |
 * | `may-skip "WHY"` | CI allows a skip for this reason. Any other skip fails the run.            |
 */
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';

const root = join(import.meta.dirname, '..');

const kinds = ['short', 'always', 'long'] as const;
const traits = [
  'alone',
  'own-process',
  'both-nodes',
  'real-clock',
  'downloads',
  'no-turns',
] as const;

/** When and how a test file runs. */
export interface Plan {
  /** The file's path from the repository root. */
  readonly file: string;
  readonly kind: (typeof kinds)[number] | 'nightly';
  /** The time that the file takes on one release of Node.js. */
  readonly seconds: number;
  /** The file's parts at its nightly size, and the time of each, if it has such a size. */
  readonly nightly: { readonly parts: number; readonly seconds: number } | undefined;
  /** The files and directories in which a change can break this test. */
  readonly covers: readonly string[];
  readonly traits: ReadonlySet<(typeof traits)[number]>;
  readonly allowedSkips: readonly string[];
}

/**
 * Directories whose short files run sequentially in a single process, so that modules are loaded
 * and SQLite is compiled only once.
 */
const sharedDirectories = [
  'test/gateway/',
  'test/storage/',
  'test/sql/',
  'test/sql-extensions/',
  'test/sqlite-bridge/server/',
  'test/statistics/',
  'test/replica/',
  'test/raft/',
  'test/vfs/',
  'test/changes/diff/',
  'test/cluster/',
  'test/base/',
  'test/protocol/',
];

/** The time of a file whose tag gives none. */
const defaultSeconds = 2;
/** How much longer a file is assumed to take at its nightly size, if its tag does not say. */
const nightlyFactor = 10;

/** The skip reason of a test that runs only in `.ci/nightly`. */
export const leftToNightly = 'runs in .ci/nightly';

/** Returns the plans of the test files under a directory, sorted by path. */
export function plansUnder(directory: string): Plan[] {
  return readdirSync(resolve(root, directory), { withFileTypes: true })
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .flatMap((entry) => {
      const path = join(directory, entry.name);
      if (!entry.isDirectory()) return path.endsWith('.test.ts') ? [planOf(path)] : [];
      // The packages and releases that tests install may contain tests of their own.
      return ['node_modules', 'bin'].includes(entry.name) ? [] : plansUnder(path);
    });
}

/**
 * Returns the plan of a test file.
 * @throws Error if its tag has a clause that is not understood
 */
export function planOf(file: string, text = readFileSync(resolve(root, file), 'utf8')): Plan {
  let kind: Plan['kind'] | undefined;
  let seconds = defaultSeconds;
  let nightly: Plan['nightly'];
  const covers = [dirname(file), `src/${file.split('/')[1]}`];
  const found = new Set<(typeof traits)[number]>();
  const allowedSkips: string[] = [];
  const tag = /^\/\/ Plan: (.*)$/m.exec(text)?.[1] ?? '';
  for (const clause of tag.match(/(?:"[^"]*"|[^,\s])(?:"[^"]*"|[^,])*/g) ?? []) {
    const [, word, rest = ''] = /^(\S+) ?(.*)$/.exec(clause) ?? [];
    const [, parts, time] = /^(?:([1-9]\d*)x)?(\d+)s$/.exec(rest) ?? [];
    const trait = traits.find((one) => one === clause);
    const named = kinds.find((one) => one === word);
    if (trait) found.add(trait);
    else if (named && time && !parts && !kind) [kind, seconds] = [named, Number(time)];
    else if (word === 'nightly' && time) nightly = { parts: Number(parts ?? 1), seconds: +time };
    else if (word === 'covers' && rest) covers.push(...rest.split(' '));
    else if (word === 'may-skip' && /^".+"$/.test(rest)) allowedSkips.push(rest.slice(1, -1));
    else throw new Error(`${file}: "${clause}" is not a valid clause of a tag (see test/plan.ts)`);
  }
  kind ??= nightly ? 'nightly' : 'short';
  // A nightly-only test or a nightly setting must have its turn, even if the tag omits it.
  if (/\bnightly(Only\b|: \w)/.test(text)) {
    nightly ??= { parts: 1, seconds: nightlyFactor * seconds };
  }
  return { file, kind, seconds, nightly, covers, traits: found, allowedSkips };
}

/** Whether a change to the file at `path` can break the test. */
export function isCovered({ covers }: Plan, path: string): boolean {
  return covers.some((one) => path === one || path.startsWith(`${one}/`));
}

/** Returns the directory whose files share a process with this one, if there is one. */
export function sharedDirectory({ file, kind, traits }: Plan): string | undefined {
  const needsProcess = kind !== 'short' || traits.size > 0;
  return needsProcess ? undefined : sharedDirectories.find((one) => file.startsWith(one));
}
