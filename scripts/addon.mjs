/**
 * Gets the addon of a checkout or of an installed package (native-aio/): takes a prebuilt addon of the right version, or builds the addon with cargo. A server
 * works without the addon, and is slower.
 *
 * Usage as a program: node scripts/addon.mjs FOLDER. It builds the addon in FOLDER at the lowest priority.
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
import { lock, tryToLock } from './lock.mjs';

const program = fileURLToPath(import.meta.url);

/** What the addon is built from. */
const sources = ['Cargo.toml', 'Cargo.lock', 'build.rs', 'build.mjs', 'src'];
/** The digest of the sources that were built last, and what came of it. Stays when target/ is removed to save space. */
const stampName = '.addon-stamp';
const lockName = '.addon-lock';
const logName = 'build.log';

/** Builds the addon in `folder` when that is necessary, and waits for it. `say` gets the news; a failure is not thrown. */
export function buildAddon(folder, say) {
  if (stateOf(folder, say) !== 'missing') return;
  const { release } = tryToLock(join(folder, lockName)) ?? waitForLock(folder, say);
  try {
    // Another process may have built the addon while this process waited for the lock.
    if (stateOf(folder, say) !== 'missing') return;
    say('building the addon (cargo)');
    if (!build(folder, 2)) say('the addon cannot be built, see above: servers run without it');
  } finally {
    release();
  }
}

function waitForLock(folder, say) {
  say('waiting for the addon, which is built in the background');
  return lock(join(folder, lockName));
}

/** Builds the addon when that is necessary, in a process of its own that goes on when this process ends. */
export function buildAddonLater(folder, say) {
  try {
    const state = stateOf(folder, say);
    if (state === 'failed') {
      const retry = `remove ${join(folder, stampName)} to try again`;
      say(`the addon could not be built: see ${join(folder, logName)}, and ${retry}`);
    }
    if (state !== 'missing') return;
    say(
      'the addon is built in the background: this server runs without it, the next start uses it',
    );
    const held = tryToLock(join(folder, lockName));
    if (held === undefined) return;
    // Another process may have built the addon before this process got the lock.
    if (stateOf(folder, say) === 'missing') startBuilder(folder, held.file);
    held.release();
  } catch (error) {
    say(`the addon cannot be built: ${error.message}`);
  }
}

/** The builder inherits the file of the lock, and with it the lock. */
function startBuilder(folder, lockFile) {
  // This server must not load an addon of other sources.
  for (const name of readdirSync(folder)) {
    if (name.endsWith('.node')) rmSync(join(folder, name));
  }
  const log = openSync(join(folder, logName), 'w');
  const stdio = ['ignore', log, log, lockFile];
  spawn(process.execPath, [program, folder], { detached: true, stdio }).unref();
  closeSync(log);
}

/**
 * The state of the addon for the sources in `folder`: `there`, `missing`, `failed` when cargo could not build it, `impossible`
 * without Linux, sources or cargo.
 */
function stateOf(folder, say) {
  if (process.platform !== 'linux' || !existsSync(join(folder, 'build.mjs'))) return 'impossible';
  const [digest, state] = (read(join(folder, stampName)) ?? '').split(' ');
  const current = digestOf(folder);
  if (digest === current && (state === 'failed' || (state === 'there' && hasFile(folder)))) {
    return state;
  }
  // An addon of the right version is a prebuilt one, unless it was built here from other sources.
  const isPrebuilt = digest === '' || !hasCargo();
  if (isPrebuilt && isInstalled(folder)) return remember(folder, current, 'there');
  if (hasCargo()) return 'missing';
  if (digest !== current)
    say('no cargo here: servers run without the addon, and are slower until you install cargo');
  return remember(folder, current, 'impossible');
}

/** @returns whether there is an addon now */
function build(folder, output) {
  const digest = digestOf(folder);
  const stdio = ['ignore', output, output];
  // biome-ignore lint/style/noProcessEnv: build.mjs looks for the result in target/, wherever the user's cargo builds otherwise
  const env = { ...process.env, CARGO_TARGET_DIR: join(folder, 'target') };
  const { status } = spawnSync(process.execPath, ['build.mjs'], { cwd: folder, env, stdio });
  remember(folder, digest, status === 0 ? 'there' : 'failed');
  return status === 0;
}

function remember(folder, digest, state) {
  writeFileSync(join(folder, stampName), `${digest} ${state}`);
  return state;
}

function hasFile(folder) {
  return readdirSync(folder).some((name) => name.endsWith('.node')) || isInstalled(folder);
}

function isInstalled(folder) {
  const { addon } = createRequire(program)(join(folder, 'index.js'));
  return addon !== undefined;
}

function hasCargo() {
  // biome-ignore lint/style/noProcessEnv: where programs are looked for is known nowhere else
  return (process.env.PATH ?? '').split(':').some((path) => existsSync(join(path, 'cargo')));
}

/** Of names and contents: build.mjs changes the times of the sources. */
function digestOf(folder) {
  const hash = createHash('sha256');
  const add = (name) => {
    const path = join(folder, name);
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

/** Lets all other processes of this machine go first. */
function stepBack() {
  setPriority(constants.priority.PRIORITY_LOW);
  try {
    // Linux may share the processors between sessions. Then the priority of a process counts only within its session.
    writeFileSync('/proc/self/autogroup', String(constants.priority.PRIORITY_LOW));
  } catch {}
}

if (process.argv[1] === program) {
  stepBack();
  build(process.argv[2], 1);
}
