/**
 * Reads the tag with which a test file says when and how it runs. The tag is one comment at the top
 * of the file, with clauses that are separated by commas:
 *
 *     // Plan: long, both-nodes, downloads
 *
 * A file that is neither `long` nor `nightly` is a short test, which every run includes.
 *
 * | clause           | meaning                                                                    |
 * |------------------|----------------------------------------------------------------------------|
 * | `long`           | `.ci/run` and `.ci/nightly` include the file, but `npm test` does not.     |
 * | `nightly "WHY"`  | Only `.ci/nightly` includes the file, because it needs a kubelet, QEMU, a  |
 * |                  | booted machine or a large third-party build.                               |
 * | `parts 3`        | `.ci/nightly` runs and records the file in parts (see `isInThisPart`).     |
 * | `alone`          | No other file runs in parallel, because this one waits for low-priority    |
 * |                  | work, which other tests would starve inside a cgroup.                      |
 * | `own-process`    | The file changes or measures its process (see `sharedDirectories`).        |
 * | `shared-servers` | The file shares a process, and so its servers, with the others of its      |
 * |                  | directory that have this clause (see test/support/shared-servers.ts).      |
 * | `both-nodes`     | CI runs it on the oldest supported Node.js and on the one that we ship. If |
 * |                  | the file is long, `.ci/run` omits the release that all other files run on. |
 * | `both-engines`   | CI runs it again on the engine `sqlite-full` (see `engineSuites`).         |
 * | `real-clock`     | The file runs in real time instead of on the test clock.                   |
 * | `downloads`      | It may download packages, and so may need NODE_EXTRA_CA_CERTS.             |
 * | `may-skip "WHY"` | CI allows a skip for this reason. Any other but `nightlyOnly` is a failure.|
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';

const root = join(import.meta.dirname, '..');

const traits = [
  'alone',
  'own-process',
  'shared-servers',
  'both-nodes',
  'both-engines',
  'real-clock',
  'downloads',
] as const;

/** When and how a test file runs. */
export interface Plan {
  /** The file's path from the repository root. */
  readonly file: string;
  readonly kind: 'short' | 'long' | 'nightly';
  /** Why `.ci/run` leaves the file to the nightly run, if it does. */
  readonly nightlyReason: string | undefined;
  /** The number of parts into which the nightly run splits the file. */
  readonly parts: number;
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
  'test/run/server/',
  'test/statistics/',
  'test/replica/',
  'test/raft/',
  'test/vfs/',
  'test/changes/diff/',
  'test/cluster/',
  'test/base/',
  'test/protocol/',
];

/** The nightly run treats every file in these directories as if its tag said `both-engines`. */
export const engineSuites = [
  'test/sql/',
  'test/sql-extensions/',
  'test/gateway/',
  'test/suites/hostile/',
];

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
  let kind: Plan['kind'] = 'short';
  let nightlyReason: string | undefined;
  let parts = 1;
  const found = new Set<(typeof traits)[number]>();
  const allowedSkips: string[] = [];
  const tag = /^\/\/ Plan: (.*)$/m.exec(text)?.[1] ?? '';
  for (const clause of tag.match(/(?:"[^"]*"|[^,\s])(?:"[^"]*"|[^,])*/g) ?? []) {
    const [, word, reason] = /^(\S+) "(.+)"$/.exec(clause) ?? [];
    const trait = traits.find((one) => one === clause);
    if (trait) found.add(trait);
    else if (clause === 'long' && kind === 'short') kind = 'long';
    else if (word === 'nightly' && kind === 'short') [kind, nightlyReason] = ['nightly', reason];
    else if (word === 'may-skip' && reason) allowedSkips.push(reason);
    else if (/^parts [1-9]\d*$/.test(clause)) parts = Number(clause.slice('parts '.length));
    else {
      throw new Error(
        `${file}: "${clause}" is not a valid clause of a tag. A tag names no times and no source ` +
          'files. Most tests need "// Plan: long" or no tag, and test/plan.ts lists the other clauses',
      );
    }
  }
  return { file, kind, nightlyReason, parts, traits: found, allowedSkips };
}

/** Returns the directory whose files share a process with this one, if there is one. */
export function sharedDirectory({ file, kind, traits }: Plan): string | undefined {
  if (traits.has('shared-servers')) return /^test\/(suites\/)?[^/]+\//.exec(file)?.[0];
  const needsProcess = kind !== 'short' || [...traits].some((one) => one !== 'both-engines');
  return needsProcess ? undefined : sharedDirectories.find((one) => file.startsWith(one));
}
