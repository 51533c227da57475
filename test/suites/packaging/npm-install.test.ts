// Plan: nightly "builds the addon and its crates for the npm package", downloads

/**
 * Tests every installation method in docs/operations/install.md, with the real npm and outside the checkout.
 */

import { execFile } from 'node:child_process';
import {
  cpSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { packageVersion } from '../../../src/runtime/process/package-version.ts';
import { openDisk } from '../../../src/storage/disk/open-disk.ts';
import { daemonFor, directoryUntilExit, startDaemon } from '../../support/daemon.ts';
import { outside } from '../../support/outside.ts';
import { freePort, launchServer } from '../../support/server-process.ts';
import { removeTestTools } from '../../support/test-tools.ts';
import { until } from '../../support/until.ts';
import { shippedNode } from '../interop/tools.ts';

t.setTimeout(1_100_000);
const slow = { timeout: 600_000 };

const root = join(import.meta.dirname, '../../..');
const base = directoryUntilExit();
const version = packageVersion();
const source = join(base, 'source');
const gitUrl = `git+file://${source}`;
const release = join(base, 'release');
const tarball = (name) => join(release, `${name}-${version}.tgz`);

// biome-ignore lint/style/noProcessEnv: the test decides which programs npm finds
const path = process.env.PATH.split(':').filter((directory) => !directory.includes('node_modules'));
const cargo = path.map((directory) => join(directory, 'cargo')).find(existsSync);
const withoutCargo = path.filter((directory) => !existsSync(join(directory, 'cargo'))).join(':');
const withCargo = `${cargoWithCrates()}:${path.join(':')}`;
const needsCargo = { ...slow, skip: cargo === undefined && 'cargo is not installed' };

/**
 * The expected disk backend. It is io_uring, unless this machine forbids that or the checkout has
 * no addon.
 */
const { backend: bestDisk, disk } = openDisk();
disk.close?.();

t.test('one script makes the files of a release in a fresh clone', slow, async (t) => {
  await commitWorkingFiles();
  // Reuse the checkout's addon to avoid running cargo. The tests for git URLs build their own.
  for (const name of readdirSync(join(root, 'native-aio')).filter((one) =>
    /\.(node|so|bin)$/.test(one),
  )) {
    cpSync(join(root, 'native-aio', name), join(source, 'native-aio', name));
  }

  // Without cargo there is no Linux archive or Debian package, which have their own tests.
  const build = ['npm', 'run', 'package', '--', '--out', release];
  const earlierEngine = join(source, 'sqlite-full/sqlite-full.wasm');
  writeFileSync(earlierEngine, 'out of date');
  const { stderr } = await run(source, build, withoutCargo);
  t.match(stderr, 'the release has no engine sqlite-full, which needs cargo');
  const { stdout: files } = await run(release, ['tar', '-tf', tarball('dqlited')]);
  t.notMatch(files, 'sqlite-full.wasm');
  t.notMatch(files, /\.(node|so|bin)$/m, "binaries for this machine's glibc are left out");
  t.ok(existsSync(earlierEngine), 'the checkout keeps its own build');

  const { stdout } = await run(release, ['sha256sum', '--check', 'SHA256SUMS']);
  t.match(stdout.trim().split('\n'), [
    `dqlited-${version}.tgz: OK`,
    `dqlited-client-${version}.tgz: OK`,
    `dqlited-kysely-${version}.tgz: OK`,
  ]);

  // The other tests install the tarball from `npm pack`, which has the checkout's addon.
  await run(source, ['npm', 'pack', '--pack-destination', release], withoutCargo);
});

t.test('the tarball, globally', slow, async (t) => {
  const prefix = directory('tarball-global');
  await install(t, base, ['--global', '--prefix', prefix, tarball('dqlited')], withoutCargo);
  t.match(await serves(t, join(prefix, 'bin/dqlited')), { disk: bestDisk });
  const { address } = await daemonFor(t);
  const launcher = [join(prefix, 'bin/dqlited'), 'run', '-s', address, '--map=app.db=app', '--'];
  const script = "new sqlite.DatabaseSync('app.db').prepare('PRAGMA page_size').get().page_size";
  const program = [shippedNode().command, '-p', `const sqlite = require('node:sqlite'); ${script}`];
  t.equal(
    (await run(prefix, [...launcher, ...program])).stdout,
    '4096\n',
    'the hooks are included',
  );
  const options = ['env', 'NODE_OPTIONS=--require=/only/for/the/program.cjs'];
  const { stdout } = await run(prefix, [...options, ...launcher, 'printenv', 'NODE_OPTIONS']);
  t.match(stdout, '/only/for/the/program.cjs', 'the launcher does not obey NODE_OPTIONS');
});

t.test('the tarball as a dependency of the guest book', slow, async (t) => {
  const app = copyOfExample('guestbook');
  await install(t, app, [tarball('dqlited')], withoutCargo);
  t.match(await serves(t, join(app, 'node_modules/.bin/dqlited')), { disk: bestDisk });
  await showsGuestBook(t, app);
});

t.test('the guest book in a checkout', slow, async (t) => {
  const app = join(source, 'examples/guestbook');
  await install(t, app, [], withoutCargo);
  await showsGuestBook(t, app);
});

t.test('the notes with their servers', slow, async (t) => {
  const app = copyOfExample('notes');
  await install(t, app, [tarball('dqlited')], withoutCargo);
  const addresses = [await freePort(), await freePort()].map((port) => `127.0.0.1:${port}`);
  const environment = {
    SERVERS: addresses.join(),
    PATH: `${app}/node_modules/.bin:${withoutCargo}`,
  };
  // The servers are in their parent's process group, and are killed with it.
  const args = ['-C', app, 'setsid', process.execPath, 'servers.js'];
  const ready = addresses[0];
  const started = launchServer({ command: 'env', args, port: 0, ready, environment });
  t.teardown(() => process.kill(-started.server.processId, 'SIGKILL'));
  await started.ready;
  t.match(await pageOf(t, app, ['app.js'], environment), /<form/);
});

t.test('the client and the dialect', slow, async (t) => {
  const app = project('dialect');
  await install(t, app, ['kysely@0.28', tarball('dqlited-client'), tarball('dqlited-kysely')]);
  const server = await daemonFor(t);
  const program = `
    import { connect } from '@dqlited/client';
    import { DqliteDialect } from '@dqlited/kysely';
    import { Kysely } from 'kysely';
    const dialect = new DqliteDialect(() => connect('dqlite://${server.address}/app'));
    const database = new Kysely({ dialect });
    await database.schema.createTable('t').addColumn('answer', 'integer').execute();
    await database.insertInto('t').values({ answer: 42 }).execute();
    console.log(await database.selectFrom('t').selectAll().execute());
    await database.destroy();`;
  const { stdout } = await run(app, [process.execPath, '--input-type=module', '--eval', program]);
  t.equal(stdout, '[ { answer: 42 } ]\n');
});

t.test('a git URL as a dependency', needsCargo, async (t) => {
  const app = project('git-dependency');
  await install(t, app, [gitUrl], withCargo);
  t.match(await serves(t, join(app, 'node_modules/.bin/dqlited')), { disk: bestDisk });
  const program = "import 'dqlited'; import 'dqlited/server'; import 'dqlited/testing';";
  await run(app, [process.execPath, '--input-type=module', '--eval', program]);
  t.ok(existsSync(join(app, 'node_modules/dqlited/dist/types/server.d.ts')));
  t.notOk(existsSync(join(app, 'node_modules/dqlited/sqlite-full')), 'SQLite is not compiled');
});

t.test('a git URL, globally, first without cargo', needsCargo, async (t) => {
  const prefix = directory('git-global');
  const installed = join(prefix, 'lib/node_modules/dqlited');
  await install(t, base, ['--global', '--prefix', prefix, gitUrl], withoutCargo);
  t.ok(lstatSync(installed).isDirectory(), 'no link to the clone of npm');
  const builder = join(installed, 'native-aio/build.mjs');
  t.match(await serves(t, join(prefix, 'bin/dqlited')), {
    disk: 'node',
    diskReason: `the addon for io_uring is not built: run "node ${builder}", which needs cargo, and start the server again`,
  });

  // The `diskReason` above tells the user to run the addon's build script. `npm rebuild` runs that
  // same script, as npm also does when it installs a tarball that has no addon.
  await run(base, ['npm', 'rebuild', '--global', '--prefix', prefix, 'dqlited'], withCargo);
  t.match(await serves(t, join(prefix, 'bin/dqlited')), { disk: bestDisk });
});

/**
 * Creates a repository from this checkout's files, including uncommitted changes, but without the
 * tests and their tools.
 */
async function commitWorkingFiles() {
  const list = ['git', 'ls-files', '-z', '--cached', '--others', '--exclude-standard'];
  for (const name of (await run(root, list)).stdout.split('\0').filter(Boolean)) {
    const isNeeded = !name.startsWith('test/') && existsSync(join(root, name));
    if (isNeeded) cpSync(join(root, name), join(source, name));
  }
  removeTestTools(source);
  const git = ['git', '-c', 'user.name=test', '-c', 'user.email=test@example.invalid'];
  for (const args of ['init --quiet', 'add --all', 'commit --quiet --no-gpg-sign -m all']) {
    await run(source, [...git, ...args.split(' ')]);
  }
}

/**
 * Returns a directory with a cargo wrapper that reuses the checkout's compiled crates, so that only
 * the addon itself is recompiled, and without optimization.
 */
function cargoWithCrates() {
  const tools = directory('tools');
  const target = join(root, 'native-aio/target');
  const flags = '--config profile.release.package.native-aio.opt-level=0';
  const script = `#!/bin/sh\nmkdir -p '${target}' && ln -sfn '${target}' target && exec '${cargo}' "$@" ${flags}\n`;
  writeFileSync(join(tools, 'cargo'), script, { mode: 0o755 });
  return tools;
}

function run(cwd, command, programs = path.join(':')) {
  const options = { cwd, maxBuffer: 64 << 20 };
  const variables = [`PATH=${programs}`, 'npm_config_prefer_offline=true'];
  return promisify(execFile)(...outside('env', [...variables, ...command]), options);
}

async function install(t, cwd, args, programs) {
  const command = ['npm', 'install', '--no-audit', '--no-fund', '--loglevel=warn', ...args];
  const { stderr } = await run(cwd, command, programs);
  t.notMatch(stderr, /EBADENGINE/);
}

function directory(name) {
  mkdirSync(join(base, name));
  return join(base, name);
}

function project(name) {
  const made = directory(name);
  writeFileSync(join(made, 'package.json'), '{}');
  return made;
}

function copyOfExample(name) {
  const copy = join(directory(name), 'apps', name);
  cpSync(join(source, 'examples', name), copy, { recursive: true });
  return copy;
}

/**
 * Checks that the program starts a server that writes, reads and serves its console. Returns that
 * server's status.
 */
async function serves(t, command) {
  const directory = mkdtempSync(join(base, 'data-'));
  const server = await startDaemon({ command, directory });
  try {
    const sql = 'CREATE TABLE t AS SELECT 42 AS answer; SELECT answer FROM t';
    const rows = await run(base, [
      command,
      'sql',
      '-s',
      server.address,
      '--format=csv',
      'app',
      sql,
    ]);
    t.match(rows.stdout, /answer\s+42/);
    const url = `http://${server.address}/`;
    const page = await (await fetch(url, { headers: { accept: 'text/html' } })).text();
    const [, script] = /<script[^>]* src="([^"]+)"/.exec(page) ?? [];
    t.equal((await fetch(new URL(script, url))).status, 200, 'the console has its script');
    const { stdout } = await run(base, [command, 'status', '--data-dir', directory, '--json']);
    const status = JSON.parse(stdout);
    t.equal(status.version, version);
    return status;
  } finally {
    await server.kill();
  }
}

async function showsGuestBook(t, app) {
  const address = `127.0.0.1:${await freePort()}`;
  const environment = { CLUSTER: address, DATA: mkdtempSync(join(base, 'data-')) };
  t.match(await pageOf(t, app, ['app.js', '1'], environment), `${address} leads`);
}

/** Starts an example, and returns its page. */
async function pageOf(t, app, [file, ...args], variables) {
  const port = await freePort();
  const { server } = launchServer({
    command: process.execPath,
    args: [join(app, file), ...args],
    port,
    ready: '',
    environment: { ...variables, PORT: String(port) },
  });
  t.teardown(() => server.kill());
  const get = () => fetch(`http://127.0.0.1:${port}/`).catch(() => undefined);
  await until(
    async () => (await get())?.ok === true,
    () => `${server.ending}: ${server.log()}`,
  );
  return (await get()).text();
}
