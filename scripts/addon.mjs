/**
 * Provides the native addon (native-aio/) for a checkout or an installed package, either by using a
 * prebuilt addon of the right version or by building it with cargo. A server works without the
 * addon, but is slower.
 *
 * Running `node scripts/addon.mjs DIRECTORY` builds the addon in DIRECTORY at the lowest CPU
 * priority.
 */
import { spawn, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  closeSync,
  existsSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { constants, setPriority } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { lock, tryToLock } from './build/lock.mjs';

const program = fileURLToPath(import.meta.url);

/** The source files and directories of the addon, and of the SQLite extension built with it. */
const sources = [
  'Cargo.toml',
  'Cargo.lock',
  'build.rs',
  'build.mjs',
  'build.notices.mjs',
  'src',
  'vfs',
];
/**
 * The name of the file that records which sources were last built (as a digest) and whether the
 * build succeeded. It is kept outside target/, which may be deleted to save space.
 */
const stampName = '.addon-stamp';
const lockName = '.addon-lock';
const logName = 'build.log';

/**
 * Builds the addon in `directory` if necessary, and waits for the build. Progress and build failures
 * are reported to `say` rather than thrown.
 */
export function buildAddon(directory, say) {
  if (stateOf(directory, say) !== 'missing') return;
  const { release } = tryToLock(join(directory, lockName)) ?? waitForLock(directory, say);
  try {
    // Another process may have built the addon while this process waited for the lock.
    if (stateOf(directory, say) !== 'missing') return;
    say('building the addon (cargo)');
    if (!build(directory, 2)) say('the addon cannot be built, see above: servers run without it');
  } finally {
    release();
  }
}

function waitForLock(directory, say) {
  say('waiting for the addon, which is being built in the background');
  return lock(join(directory, lockName));
}

/** Builds the addon if necessary, in a detached process that outlives this one. */
export function buildAddonLater(directory, say) {
  try {
    const state = stateOf(directory, say);
    if (state === 'failed') {
      const retry = `remove ${join(directory, stampName)} to try again`;
      say(`the addon could not be built: see ${join(directory, logName)}, and ${retry}`);
    }
    if (state !== 'missing') return;
    say(
      'building the addon in the background: this server runs without it, and the next start will use it',
    );
    // biome-ignore lint/style/noProcessEnv: tells native-aio/index.js, on every thread, why the addon is missing
    process.env.NATIVE_AIO ??= 'building';
    const held = tryToLock(join(directory, lockName));
    if (held === undefined) return;
    // Another process may have built the addon before this one acquired the lock.
    if (stateOf(directory, say) === 'missing') startBuilder(directory, held.file);
    held.release();
  } catch (error) {
    say(`the addon cannot be built: ${error.message}`);
  }
}

/**
 * Starts the background build. The child inherits the lock file's descriptor, and with it the lock.
 */
function startBuilder(directory, lockFile) {
  // Remove old builds first. A server may start while the new build is still running, and it must
  // not load an addon that was built from different sources.
  for (const name of readdirSync(directory)) {
    if (name.endsWith('.node')) rmSync(join(directory, name));
  }
  const log = openSync(join(directory, logName), 'w');
  const stdio = ['ignore', log, log, lockFile];
  spawn(process.execPath, [program, directory], { detached: true, stdio }).unref();
  closeSync(log);
}

/**
 * Returns the addon's state for the sources in `directory`: `there`, `missing`, `failed` if cargo
 * could not build it, or `impossible` if the platform is not Linux or the sources or cargo are
 * missing.
 */
function stateOf(directory, say) {
  if (process.platform !== 'linux' || !existsSync(join(directory, 'build.mjs')))
    return 'impossible';
  const [digest, state] = (read(join(directory, stampName)) ?? '').split(' ');
  const current = digestOf(directory);
  if (digest === current && (state === 'failed' || (state === 'there' && hasFile(directory)))) {
    return state;
  }
  // An existing addon of the right version is accepted as prebuilt in two cases: no build has been
  // recorded here (`digest` is empty), or cargo is not available to rebuild it. Otherwise it was
  // built here from older sources, and must be rebuilt.
  const isPrebuilt = digest === '' || !hasCargo();
  if (isPrebuilt && isInstalled(directory)) return remember(directory, current, 'there');
  if (hasCargo()) return 'missing';
  if (digest !== current)
    say('cargo not found: servers run without the addon, and are slower until you install cargo');
  return remember(directory, current, 'impossible');
}

/** @returns whether the build succeeded */
function build(directory, output) {
  const digest = digestOf(directory);
  const stdio = ['ignore', output, output];
  // biome-ignore lint/style/noProcessEnv: build.mjs expects the output in target/, regardless of the user's cargo settings
  const env = { ...process.env, CARGO_TARGET_DIR: join(directory, 'target') };
  const { status } = spawnSync(process.execPath, ['build.mjs'], { cwd: directory, env, stdio });
  remember(directory, digest, status === 0 ? 'there' : 'failed');
  return status === 0;
}

function remember(directory, digest, state) {
  writeFileSync(join(directory, stampName), `${digest} ${state}`);
  return state;
}

function hasFile(directory) {
  return readdirSync(directory).some((name) => name.endsWith('.node')) || isInstalled(directory);
}

function isInstalled(directory) {
  const { addon } = createRequire(program)(join(directory, 'index.js'));
  return addon !== undefined;
}

function hasCargo() {
  // biome-ignore lint/style/noProcessEnv: PATH is available only from the environment
  return (process.env.PATH ?? '').split(':').some((path) => existsSync(join(path, 'cargo')));
}

/**
 * Hashes the names and contents of the addon's source files. Timestamps cannot be used to detect
 * changes, because build.mjs touches a source file on every build.
 */
function digestOf(directory) {
  const hash = createHash('sha256');
  const add = (name) => {
    const path = join(directory, name);
    const kind = statSync(path, { throwIfNoEntry: false });
    if (kind?.isFile()) hash.update(name).update('\0').update(readFileSync(path)).update('\0');
    if (kind?.isDirectory()) for (const inner of readdirSync(path).sort()) add(join(name, inner));
  };
  for (const name of sources) add(name);
  return hash.digest('hex');
}

function read(path) {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return undefined;
  }
}

/** Drops this process to the lowest scheduling priority. */
function lowerPriority() {
  setPriority(constants.priority.PRIORITY_LOW);
  try {
    // With autogrouping, Linux first divides CPU time between sessions, and a process's priority
    // applies only within its session. Lower the session's priority too.
    writeFileSync('/proc/self/autogroup', String(constants.priority.PRIORITY_LOW));
  } catch {}
}

if (process.argv[1] === program) {
  lowerPriority();
  build(process.argv[2], 1);
}
