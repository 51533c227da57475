import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { outside } from '../../../support/outside.ts';
import { isInThisPart, numberSetting, testSeed, textSetting } from '../../../support/settings.ts';
import { checkOutTests, testedReleases } from './checkout.ts';
import { supersededFiles } from './repairs.ts';

/** Assigns a file to the first area that matches its path under `test/`. */
const areas = {
  import: /^cli\/.*(import|export|dump|moving-data)/,
  cli: /^cli\//,
  client: /^client\//,
  http: /^frontends\/http\/|^(server|sessions|cluster|(suites\/)?multi-server|frontends\/forwarding)\/(http|libsql|websocket)/,
};

/**
 * A black-box test starts a server, runs a command or uses the client. Any other test would only
 * exercise the release's own code.
 */
const usesProduct =
  /\b(daemonFor|startDaemon|TestCluster)\b|\bprogram\b.*\/daemon\.ts'|\/(command-line|built-program|sql-command|importer|cli\/main|cli\/program|client\/src\/index)\.ts'/;

/** These test how a checkout is built and laid out, which is not part of what a release offers. */
const testsOfTheBuild = /^cli\/(setup|packages|programs|upgrade-in-place)\./;

/** Restricts a run to the files whose version and path match, as in `OLD_TESTS='0.2.0 cli/dump'`. */
const selection = new RegExp(textSetting('OLD_TESTS', ''));

const releaseCount = numberSetting('OLD_RELEASES', {
  short: 1,
  full: 1,
  nightly: testedReleases.length,
});
/** The number of files to run of each area and release, unless `OLD_TESTS` selects them. */
const fileCount = numberSetting('OLD_FILES', { short: 1, full: 1, nightly: 1000 });

/** Runs one area's black-box tests of the last two releases against today's build. */
export function runOldTests(t, area) {
  t.setTimeout(1_800_000);
  for (const [index, release] of testedReleases.slice(-releaseCount).entries()) {
    if (!isInThisPart(index)) continue;
    t.test(`the ${area} tests of ${release.version}`, { timeout: 1_800_000 }, async (t) => {
      const { directory, files, compile } = checkOutTests(t, release);
      const chosen = files.filter(
        ({ name, source }) =>
          Object.keys(areas).find((key) => areas[key].test(name)) === area &&
          usesProduct.test(source) &&
          !testsOfTheBuild.test(name) &&
          !supersededFiles[release.version]?.includes(name),
      );
      t.ok(chosen.length > 0, `the release has ${chosen.length} such files`);
      const selected = chosen.filter(({ name }) => selection.test(`${release.version} ${name}`));
      const count = selected.length < chosen.length ? selected.length : fileCount;
      for (let at = 0; at < Math.min(count, selected.length); at++) {
        const { name } = selected[(testSeed - 1 + at) % selected.length];
        await runFile(t, name, await compile(name), directory);
      }
    });
  }
}

async function runFile(t, name, script, cwd) {
  // Without CI, randomized tests run their smallest number of rounds.
  const command = ['CI=', 'TEST_SEED=', process.execPath, '--enable-source-maps', script];
  const child = spawn(...outside('env', command), { cwd, stdio: ['ignore', 'pipe', 'pipe'] });
  const [[code], out, err] = await Promise.all([
    once(child, 'exit'),
    text(child.stdout),
    text(child.stderr),
  ]);
  const passed = Number(/^# \{.* pass: (\d+)/m.exec(out)?.[1] ?? 0);
  const report = `${out.replace(/^\s*(ok \d(?!.*# SKIP)|1\.\.|# Subtest).*\n/gm, '')}${err}`;
  const hasSkips = /^# \{.* skip: /m.test(out);
  t.ok(code === 0 && passed > 0 && !hasSkips, `${name}: ${passed} assertions hold`, { report });
}
