/**
 * Chooses the test files for `--changed`. Imports say exactly which tests load a file, but not which
 * tests reach it through a server or a command, so those are chosen by their directory and by the
 * commands that they name. Only a run of all files is complete.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const root = join(import.meta.dirname, '../..');

/** These notice faults anywhere: the rules for the code, the judge and a sample of the simulator. */
const always = [
  'test/tidy.test.ts',
  'test/suites/judge/judge.test.ts',
  'test/suites/sim/sim.test.ts',
];

/** The files that every test depends on without importing them. */
const foundations =
  /^(package(-lock)?\.json|tsconfig\.json|\.ci\/run|(bin|native-aio|sqlite-full)\/(?!.*\.md$).*|scripts\/(build\/.*|(addon|build|setup|sqlite|test)\.mjs|runner\/.*\.mjs)|test\/support\/machine-clock\/.*)$/;

/** These load every command or every module, so a change does not spread through them. */
const wiring = /^src\/(server\/|cli\/program\.ts$)/;

const maxTestsOfCommand = 15;

/** The suites that test the code under each path through real servers. */
const suitesOf: Record<string, string> = {
  'packages/client/': 'docs',
  'src/client/': 'docs',
  'src/cluster/': 'failover membership mixed network recovery',
  'src/frontends/dqlite/': 'compat hostile',
  'src/frontends/relay/': 'relay',
  'src/gateway/': 'compat conformance hostile interop lifetimes pragmas programs serializability',
  'src/server/': 'docs failover lifetimes membership portable recovery',
  'src/sql-loader/': 'extensions',
  'src/storage/': 'durability releases',
  'docs/': 'docs',
  'packaging/': 'packaging',
};

/**
 * Returns the files in which the working tree differs from a commit, including untracked ones.
 * @throws Error if there is no such commit
 */
export function changedFiles(commit: string): string[] {
  try {
    git('rev-parse', '--verify', '--end-of-options', `${commit}^{commit}`);
  } catch {
    throw new Error(`--changed takes a commit, and "${commit}" is none`);
  }
  const untracked = git('ls-files', '-z', '--others', '--exclude-standard');
  return [...git('diff', '-z', '--name-only', '--no-renames', commit, '--'), ...untracked];
}

/** Returns the text of every module in the working tree, by its path. */
export function readModules(): Map<string, string> {
  const paths = git('ls-files', '-z', '--cached', '--others', '--exclude-standard').filter(
    (path) => isModule(path) && existsSync(join(root, path)),
  );
  return new Map(paths.map((path) => [path, readFileSync(join(root, path), 'utf8')]));
}

/** Returns the test files among `modules` that a change of the given files can affect. */
export function affectedTests(
  changed: readonly string[],
  modules: ReadonlyMap<string, string>,
): Set<string> {
  const tests = [...modules.keys()].filter((path) => path.endsWith('.test.ts'));
  if (changed.some((path) => foundations.test(path))) return new Set(tests);
  const users = usersByPath(modules);
  const reached = new Set(changed);
  const directories = new Set<string | undefined>();
  const nearestTests = (path: string): string | undefined =>
    parentsOf(path).find((one) => tests.some((test) => test.startsWith(`${one}/`)));
  // Iterating over a set also visits what is added meanwhile.
  for (const path of reached) {
    // Programs in other languages, fixtures and pages are often named by their directory.
    const isImported = /\.tsx?$/.test(path);
    for (const name of isImported ? [path] : [path, ...parentsOf(path)]) {
      for (const user of users.get(name) ?? []) {
        if (!wiring.test(user) || wiring.test(path)) reached.add(user);
      }
    }
    const command = /^src\/cli\/(?:commands\/|(?=access\.ts))([a-z]+)/.exec(path)?.[1];
    if (command !== undefined) {
      for (const test of testsOfCommand(command, tests, modules)) reached.add(test);
    } else if (/^(src|packages)\/(?!cli\/)/.test(path)) {
      directories.add(nearestTests(path.replace(/^\w+/, 'test')));
    } else if (path.startsWith('test/') && !isImported) {
      directories.add(nearestTests(path));
    }
    for (const [prefix, suites] of Object.entries(suitesOf)) {
      if (!path.startsWith(prefix)) continue;
      for (const suite of suites.split(' ')) directories.add(`test/suites/${suite}`);
    }
  }
  const isAffected = (test: string): boolean =>
    always.includes(test) ||
    reached.has(test) ||
    parentsOf(test).some((one) => directories.has(one));
  return new Set(tests.filter(isAffected));
}

/** Returns the test files that name a command most often. Many more use it to set something up. */
function testsOfCommand(
  name: string,
  tests: readonly string[],
  modules: ReadonlyMap<string, string>,
): string[] {
  const call = new RegExp(`[[(,]\\s*'${name}'[,)\\]]|dqlited ${name}\\b`, 'g');
  const weightOf = (test: string): number =>
    (modules.get(test)?.match(call)?.length ?? 0) + (test.includes(`cli/${name}`) ? 1000 : 0);
  return tests
    .map((test) => ({ test, weight: weightOf(test) }))
    .filter(({ weight }) => weight > 0)
    .sort((a, b) => b.weight - a.weight)
    .slice(0, maxTestsOfCommand)
    .map(({ test }) => test);
}

/** Maps each path to the modules that import it, or name it in a string. Types do not count. */
function usersByPath(modules: ReadonlyMap<string, string>): Map<string, Set<string>> {
  const users = new Map<string, Set<string>>();
  for (const [user, text] of modules) {
    const code = text.replace(/^(import|export) type [^;]*;/gm, '');
    for (const [, name = ''] of code.matchAll(/['`]([\w./-]+?)\/?(?=['`]|\$\{)/g)) {
      const beside = join(dirname(user), name);
      for (const path of /^(src|packages)\//.test(user) ? [beside] : [beside, name]) {
        const isOwnDirectory = user.startsWith(`${path}/`);
        if (!isOwnDirectory) users.set(path, (users.get(path) ?? new Set<string>()).add(user));
      }
    }
  }
  return users;
}

function isModule(path: string): boolean {
  return /^(src|packages|scripts|test|bench)\/.*\.(tsx?|[cm]js)$/.test(path);
}

/** Returns the directories that contain a path, the innermost first, as far as they have one subject. */
function parentsOf(path: string): string[] {
  const parent = dirname(path);
  return /^(\.|src|packages|scripts|test|test\/suites)$/.test(parent)
    ? []
    : [parent, ...parentsOf(parent)];
}

function git(...args: string[]): string[] {
  const output = execFileSync('git', args, { cwd: root, encoding: 'utf8', stdio: 'pipe' });
  return output.split('\0').filter(Boolean);
}
