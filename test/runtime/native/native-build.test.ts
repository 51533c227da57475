// Plan: nightly "builds the crates of the addon from scratch", may-skip "no io_uring here", may-skip "no direct I/O here"

import { spawnSync } from 'node:child_process';
import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { loadNativeAddon } from '../../../src/runtime/native/addon.ts';
import { ciOnly } from '../../support/settings.ts';

const directory = join(import.meta.dirname, '../../../native-aio');
const noCargo = spawnSync('cargo', ['--version']).status === 0 ? false : 'cargo is not installed';

t.setTimeout(900_000);

const checks: readonly [fact: string, command: string, ...args: string[]][] = [
  ['the Rust code is formatted', 'cargo', 'fmt', '--all', '--check'],
  [
    ...(['clippy finds nothing', 'cargo', 'clippy', '--release', '--locked', '--quiet'] as const),
    ...['--all-targets', '--', '-D', 'warnings'],
  ],
  ['addon.d.ts matches the Rust code', process.execPath, 'build.mjs', '--check'],
];

t.test('the addon', { skip: noCargo || ciOnly.skip }, async (t) => {
  for (const [fact, command, ...args] of checks) {
    const { status, stderr, stdout } = spawnSync(command, args, {
      cwd: directory,
      encoding: 'utf8',
    });
    t.equal(status, 0, status === 0 ? fact : `${fact}: ${stdout}${stderr}`);
  }
});

t.test('the tests in Rust pass', { skip: noCargo || ciOnly.skip }, async (t) => {
  const args = ['test', '--release', '--locked', '--no-fail-fast'];
  const { stderr, stdout } = spawnSync('cargo', args, { cwd: directory, encoding: 'utf8' });
  const count = (pattern: RegExp) => stdout.match(pattern)?.length ?? 0;
  const results = [...stdout.matchAll(/^test (.+) \.\.\. (\w+)/gm)];
  t.ok(results.length > 0, 'they compile', { stderr });
  t.equal(count(/^test result:/gm), count(/^running \d+ test/gm), 'none crashes', { stderr });
  for (const [, name, result] of results) {
    const output = stdout.split('\n---- ').find((section) => section.startsWith(`${name} `)) ?? '';
    // Rust cannot skip a test at run time. See `require` in native-aio/src/testing.rs.
    t.equal(result, 'ok', name, { output, skip: /^no .+ here(?=:)/m.exec(output)?.[0] });
  }
});

t.test('each platform has an npm package with the version of the addon', (t) => {
  const main = json('package.json');
  const { targets } = main.napi as { targets: string[] };
  const platforms = targets.map((target) => {
    const [cpu, , , libc] = target.split('-');
    return `linux-${cpu === 'aarch64' ? 'arm64' : 'x64'}-${libc}`;
  });
  t.same(readdirSync(join(directory, 'npm')).sort(), platforms.sort());
  for (const platform of platforms) {
    t.match(json(join('npm', platform, 'package.json')), {
      name: `${main.name}-${platform}`,
      version: main.version,
      main: `native-aio.${platform}.node`,
    });
  }
  const cargo = readFileSync(join(directory, 'Cargo.toml'), 'utf8');
  t.match(cargo, `version = "${main.version}"`);
  t.end();
});

const { addon } = loadNativeAddon();

t.test(
  'a prebuilt addon in npm/ is loaded where none was built, unless it has another version',
  { skip: addon === undefined && 'there is no addon here' },
  (t) => {
    const name = readdirSync(directory).find((file) => file.endsWith('.node')) ?? '';
    const platform = name.split('.')[1] ?? '';
    const copy = t.testdir({ npm: { [platform]: {} } });
    for (const file of ['index.js', 'package.json'])
      cpSync(join(directory, file), join(copy, file));
    cpSync(join(directory, name), join(copy, 'npm', platform, name));
    const script = `process.stdout.write(String(require('${copy}').reason))`;
    const load = () => spawnSync(process.execPath, ['-e', script], { encoding: 'utf8' }).stdout;
    t.equal(load(), 'undefined');
    writeFileSync(
      join(copy, 'package.json'),
      JSON.stringify({ ...json('package.json'), version: '9.9.9' }),
    );
    t.match(load(), /npm\/.* is version [\d.]+, not 9\.9\.9/);
    t.end();
  },
);

function json(path: string): Record<string, unknown> {
  return JSON.parse(readFileSync(join(directory, path), 'utf8')) as Record<string, unknown>;
}
